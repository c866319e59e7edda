package main

import (
	"testing"

	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/cmd/internal/servicetest"
)

func TestTheDaemonIsToldWhereTheDriverAndThePluginAre(t *testing.T) {
	root := t.TempDir()
	o := &options{driver: service.DefaultDriver()}
	servicetest.Parse(t, o, []string{"--pod-ip=192.0.2.1", "--container-driver-root=" + root, "--find-driver-root", "--kubelet-plugins-directory-path=/plugins"}, nil)
	if err := o.Complete(t.Context()); err != nil {
		t.Fatal(err)
	}

	if o.Driver.Dir != root || !o.Driver.Auto || o.DriverDir != "/plugins/gpu.apportion.dev" {
		t.Errorf("the options are %+v", o.Options)
	}
}
