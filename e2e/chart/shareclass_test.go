package chart

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/cel"
)

const shareClassForKarpenter = "{driverName: gpu.nvidia.com, deviceClasses: {share: {enabled: true, karpenter: true}}}"

func TestTheShareClassForKarpenterMatchesNoGPUThatIsGivenWhole(t *testing.T) {
	classes := every[*resourceapi.DeviceClass](decode(t, mustRender(t, release, shareClassForKarpenter)))
	i := slices.IndexFunc(classes, func(class *resourceapi.DeviceClass) bool { return class.Name == "share.gpu.nvidia.com" })
	if i < 0 {
		t.Fatal("there is no share class")
	}
	// Kueue compiles selectors without any feature.
	selector := cel.GetCompiler(cel.Features{}).CompileCELExpression(classes[i].Spec.Selectors[0].CEL.Expression, cel.Options{})
	if selector.Error != nil {
		t.Fatal(selector.Error)
	}

	for _, test := range []struct {
		name, shares string
		multiple     *bool
		replicas     int64
		want         bool
	}{
		{name: "Karpenter's model of a shared GPU", multiple: new(true), want: true},
		{name: "Karpenter's model of an unshared GPU", multiple: new(false)},
		{name: "an unshared GPU of either driver"},
		{name: "a shared GPU", multiple: new(true), shares: "1000", want: true},
		{name: "a shared GPU, for a reader that passes only attributes and capacities", shares: "1000", want: true},
		{name: "one share at most", multiple: new(true), shares: "1"},
		{name: "replicas", multiple: new(true), shares: "4", replicas: 4},
	} {
		device := cel.Device{
			Driver: "gpu.nvidia.com", AllowMultipleAllocations: test.multiple,
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"type": {StringValue: new("gpu")}},
			Capacity:   map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"memory": {Value: resource.MustParse("23034Mi")}},
		}
		if test.shares != "" {
			device.Capacity["shares"] = resourceapi.DeviceCapacity{Value: resource.MustParse(test.shares)}
		}
		if test.replicas > 0 {
			device.Attributes["replicas"] = resourceapi.DeviceAttribute{IntValue: &test.replicas}
		}

		if got, _, err := selector.DeviceMatches(t.Context(), device); got != test.want || err != nil {
			t.Errorf("%s: matches is %t (%v), want %t", test.name, got, err, test.want)
		}
	}
}

func TestOlderKubernetesGetsNoSelectorThatItRejects(t *testing.T) {
	for _, test := range []struct {
		values, version, refusal string
		wantsField               bool
	}{
		{shareClassForKarpenter, "v1.35.9", "set deviceClasses.share.karpenter=false", false},
		{shareClassForKarpenter, "v1.36.0-eks-1", "", true},
		{"deviceClasses: {share: {enabled: true}}", "v1.37.2", "", false},
	} {
		r := release
		r.KubeVersion = test.version
		manifests, err := Render(chartDir, r, loadValues(t, test.values))
		if (err != nil) != (test.refusal != "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("%+v: %v", test, err)
		}
		if got := strings.Contains(string(manifests), "device.allowMultipleAllocations"); got != test.wantsField {
			t.Errorf("%+v: the selector reads the field: %t", test, got)
		}
	}
}
