package main

import (
	"reflect"
	"slices"
	"testing"

	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/cmd/internal/servicetest"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/driver"
	"apportion.dev/apportion/pkg/node/gpunode"
)

// The driver silently does without a feature whose provider is nil.
func TestTheDriverGetsEveryProvider(t *testing.T) {
	o := defaultOptions()
	o.config.FindDriverRoot = true
	providers, _ := o.providers(&kubernetes.Clientset{}, gpunode.Client{}, driver.NewMetrics())

	for field, value := range reflect.ValueOf(providers).Fields() {
		if value.IsZero() && field.Name != "WriteSysfs" {
			t.Errorf("%s is not connected", field.Name)
		}
	}
	if library, ok := providers.Library.(*inventory.Library); !ok || library.Release == "" || !library.FindRoot {
		t.Error("the library does not follow releases of the NVIDIA driver, or does not search for it")
	}
}

func TestFlagsReachTheDeviceModel(t *testing.T) {
	o := defaultOptions()
	servicetest.Parse(t, o, []string{"--node-name=a", "--exclude-devices=NVIDIA T4", "--ignore-xids=48", "--health-effects=lost=NoExecute", "--sharing-replicas=4"}, nil)
	if err := o.Complete(t.Context()); err != nil {
		t.Fatal(err)
	}

	policy := o.config.Policy
	if !slices.Equal(policy.Exclude, []string{"NVIDIA T4"}) || !slices.Equal(policy.IgnoreXIDs, []int{48}) || policy.HealthEffects["lost"] != "NoExecute" || policy.Sharing.Replicas != 4 {
		t.Errorf("the policy is %+v", policy)
	}
}
