package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestFlagsOfPreemption(t *testing.T) {
	const alone = "--manage-fleet=false --lease-namespace=a "
	for arguments, want := range map[string]string{
		alone + "--preemption":                      "",
		alone + "--preemption --preemption-dry-run": "",
		alone:                                 "needs --preemption",
		"--manage-fleet=false --preemption":   "--lease-namespace",
		"--preemption-dry-run":                "needs --preemption",
		"--preemption-evictions-per-minute=0": "give at least 1",
		"--preemption-delay=-1s":              "give 0s or more",
	} {
		o, flags := &options{}, pflag.NewFlagSet("", pflag.ContinueOnError)
		o.AddFlags(flags)
		if err := flags.Parse(strings.Fields(arguments)); err != nil {
			t.Fatal(err)
		}
		if err := o.Complete(t.Context()); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", arguments, err, want)
		}
	}
}

func TestPreemptionIsOffByDefault(t *testing.T) {
	o := &options{}
	o.AddFlags(pflag.NewFlagSet("", pflag.ContinueOnError))
	// It would panic if it used the manager.
	if err := o.preemption.addTo(nil); err != nil {
		t.Error(err)
	}
}
