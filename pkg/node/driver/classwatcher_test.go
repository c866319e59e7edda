package driver

import (
	"reflect"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func classOf(name, resource string, created int64) *resourceapi.DeviceClass {
	class := &resourceapi.DeviceClass{Name: name, CreationTimestamp: metav1.Unix(created, 0)}
	if resource != "" {
		class.Spec.ExtendedResourceName = &resource
	}
	return class
}

func TestWhichClassesOfExtendedResourcesAreAProblem(t *testing.T) {
	const gpu, shared, ours = "nvidia.com/gpu", "nvidia.com/gpu.shared", "gpu.apportion.dev"
	type classes = []*resourceapi.DeviceClass
	for name, test := range map[string]struct {
		classes classes
		want    classProblems
	}{
		"not installed yet":       {classes{classOf("other", "", 1)}, classProblems{}},
		"the default":             {classes{classOf(ours, gpu, 1)}, classProblems{}},
		"a class of its own":      {classes{classOf("extended."+ours, gpu, 1), classOf(ours, "", 1)}, classProblems{}},
		"the field was dropped":   {classes{classOf("extended."+ours, "", 1), classOf(ours, "", 1)}, classProblems{unserved: true}},
		"installed after NVIDIA":  {classes{classOf(ours, gpu, 2), classOf("gpu.nvidia.com", gpu, 1)}, classProblems{contested: []contest{{gpu, ours, "gpu.nvidia.com"}}}},
		"installed before NVIDIA": {classes{classOf(ours, gpu, 1), classOf("gpu.nvidia.com", gpu, 2)}, classProblems{contested: []contest{{gpu, "gpu.nvidia.com", ours}}}},
		"replicas":                {classes{classOf("a", shared, 1), classOf("b", shared, 1), classOf(ours, gpu, 1)}, classProblems{contested: []contest{{shared, "a", "b"}}}},
		"no GPUs":                 {classes{classOf("a", "example.com/nic", 1), classOf("b", "example.com/nic", 1), classOf(ours, gpu, 1)}, classProblems{}},
	} {
		if got := (Config{DriverName: ours, ExtendedResource: gpu}).classProblems(test.classes); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestAnEventNamesASecondClassWithTheExtendedResource(t *testing.T) {
	r := newStoppedRig(t, nil, "t4")
	r.config.ExtendedResource = "nvidia.com/gpu"
	for _, class := range []*resourceapi.DeviceClass{classOf("gpu.apportion.dev", "nvidia.com/gpu", 1), classOf("gpu.nvidia.com", "nvidia.com/gpu", 2)} {
		if _, err := r.client.ResourceV1().DeviceClasses().Create(t.Context(), class, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	r.start()
	r.eventually("an Event names both", func() bool {
		return r.hasEvent("ExtendedResourceContested", "node-a", "DeviceClass gpu.nvidia.com on all nodes, and none of gpu.apportion.dev")
	})
}
