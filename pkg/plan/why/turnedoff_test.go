package why_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

func TestAPodAsksForWhatIsTurnedOff(t *testing.T) {
	const noShares, noPartitions = "offers shares. The likely cause is the chart value sharing.enabled=false", "offers partitions. The likely cause is the chart value partitions.enabled=false"
	off := devicemodel.Policy{NoShares: true, NoPartitions: true}
	aShare := inLimits(t, gpurequest.ShareMemory, 10)
	aPartition := inLimits(t, gpurequest.PartitionMemory, 10)

	for name, test := range map[string]struct {
		request resourceapi.DeviceRequest
		product string
		// busy is what a second node has, which offers shares and partitions; empty for no such node.
		busy string
		want string
	}{
		"a share":                          {request: aShare, product: h100, want: noShares},
		"a partition by its size":          {request: aPartition, product: h100, want: noPartitions},
		"a partition by its profile":       {request: partitions(1, "1g.10gb"), product: h100, want: noPartitions},
		"a partition of a GPU without MIG": {request: aPartition, product: l4},
		"too many whole GPUs":              {request: whole(2), product: h100},
		"a share that a busy node offers":  {request: aShare, product: h100, busy: "whole"},
		"a partition of a busy node":       {request: aPartition, product: h100, busy: "whole"},
	} {
		c := newCluster(t)
		if test.busy != "" {
			c.node("busy", h100, test.busy)
		}
		c.policy = off
		c.node("a", test.product, "free")
		c.asks(test.request)

		help := textsOf(c.explain(why.Options{}).Text().Help)
		causes := slices.DeleteFunc(slices.Clone(help), func(text string) bool { return !strings.Contains(text, "likely cause") })
		if got := strings.Join(causes, ""); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: the advice is %q, want %q", name, help, test.want)
		}
	}
}

func TestTheDriverIsBlamedOnlyWhereTheNodeWithholdsPartitionsForIt(t *testing.T) {
	const hanging = "570.133.20"
	for name, test := range map[string]struct {
		node   plantest.Node
		blamed bool
	}{
		"two H100":                     {node: plantest.Node{GPUs: 2, DriverVersion: hanging}, blamed: true},
		"one H100":                     {node: plantest.Node{GPUs: 1, DriverVersion: hanging}},
		"another driver":               {node: plantest.Node{GPUs: 2}},
		"partitions that are off":      {node: plantest.Node{GPUs: 2, DriverVersion: hanging, Policy: devicemodel.Policy{NoPartitions: true}}},
		"partitions that are allowed":  {node: plantest.Node{GPUs: 2, DriverVersion: hanging, Policy: devicemodel.Policy{PartitionsOnHangingDrivers: true}}},
		"two A30 that lack MIG mode":   {node: plantest.Node{Product: plantest.A30, GPUs: 2, DriverVersion: hanging}},
		"two A30 that are in MIG mode": {node: plantest.Node{Product: plantest.A30, GPUs: 2, DriverVersion: hanging, MIGMode: true}},
	} {
		part := plantest.New(t)
		test.node.Name = "a"
		part.AddNode(test.node)
		c := newCluster(t)
		c.add(part)
		c.asks(inLimits(t, gpurequest.PartitionMemory, 10))

		help := strings.Join(textsOf(c.explain(why.Options{}).Text().Help), " ")
		if strings.Contains(help, "allowOnHangingDrivers") != test.blamed {
			t.Errorf("%s: the advice is %q; want the driver blamed: %t", name, help, test.blamed)
		}
	}
}

func TestAMisspelledCountGetsASuggestion(t *testing.T) {
	for name, suggested := range map[corev1.ResourceName]bool{"nvidia.com/gpus": true, "nvidia.com/hostdev": false} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1})
		pod := c.AddPod(plantest.Pod{Name: "typo", Edit: func(pod *corev1.Pod) {
			pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{name: resource.MustParse("1")}
		}})

		_, answer, err := why.Explain(t.Context(), c.Input(), why.Options{}, pod)
		if err != nil {
			t.Fatal(err)
		}
		if help := strings.Join(textsOf(answer.Text().Help), " "); strings.Contains(help, "request nvidia.com/gpu instead") != suggested {
			t.Errorf("for %s, the help is %q", name, help)
		}
	}
}
