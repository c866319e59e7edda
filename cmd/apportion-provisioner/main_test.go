package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/cmd/internal/servicetest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestFlagsReachTheDevicesOfNewNodes(t *testing.T) {
	o := &options{}
	servicetest.Parse(t, o, []string{"--instance-types=", "--driver-version=580.95.5", "--sharing-replicas=7", "--no-partitions"}, nil)
	if err := o.Complete(t.Context()); err != nil {
		t.Fatal(err)
	}

	types := o.controller.InstanceTypes
	i := slices.IndexFunc(types, func(it *simulate.InstanceType) bool { return it.Name == "g6.xlarge" })
	if i < 0 {
		t.Fatal("the catalog is not used")
	}
	devices, err := json.Marshal(types[i].Templates)
	for _, want := range []string{`"580.95.5"`, `"replicas":{"int":7}`} {
		if !strings.Contains(string(devices), want) {
			t.Errorf("want %s in %s (%v)", want, devices, err)
		}
	}
}
