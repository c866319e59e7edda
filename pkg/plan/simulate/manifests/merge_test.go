package manifests

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestAClassFromTheFilesServesAResourceAsIfItWereApplied(t *testing.T) {
	class := func(name string, created metav1.Time) *resourceapi.DeviceClass {
		return &resourceapi.DeviceClass{
			Name: name, CreationTimestamp: created, Spec: resourceapi.DeviceClassSpec{ExtendedResourceName: new("nvidia.com/gpu")},
		}
	}
	for applied, want := range map[string]string{"new": "new", "first": "second", "second": "second"} {
		in := &simulate.Input{Classes: []*resourceapi.DeviceClass{class("first", metav1.Unix(100, 0)), class("second", metav1.Unix(200, 0))}}
		var files Objects
		files.Classes = []*resourceapi.DeviceClass{class(applied, metav1.Time{})}
		files.MergeInto(in)
		scheduler := extendedresourcecache.NewExtendedResourceCache(klog.Logger{})
		for _, class := range in.Classes {
			scheduler.OnAdd(class, true)
		}
		if got := scheduler.GetDeviceClass("nvidia.com/gpu").Name; got != want {
			t.Errorf("after %s is applied, %s serves the resource, want %s", applied, got, want)
		}
	}
}
