package plantest_test

import (
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func published(c *plantest.Cluster) (names []string) {
	for _, slice := range c.Input().Slices {
		for _, d := range slice.Spec.Devices {
			names = append(names, d.Name)
		}
	}
	return names
}

func TestPodsGetTheFirstDevicesThatTheyMayHave(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 4})
	for _, test := range []struct {
		pod  plantest.Pod
		want []string
	}{
		{plantest.Pod{Name: "share", Wants: plantest.Share("10Gi"), OnGPUs: []int{1}}, []string{"gpu-00000001"}},
		{plantest.Pod{Name: "extended", ExtendedGPUs: 2}, []string{"gpu-00000000", "gpu-00000002"}},
		{plantest.Pod{Name: "admin", Wants: plantest.AdminAccess()}, []string{"gpu-00000000"}},
		{plantest.Pod{Name: "partition", Wants: plantest.Partition("1g.10gb"), AtSlice: new(2)}, []string{"gpu-00000003-mig-1g-10gb-2"}},
		{plantest.Pod{Name: "either", Wants: plantest.FirstAvailable(plantest.GPUs(1), plantest.Share("20Gi"))}, []string{"gpu-00000001"}},
	} {
		test.pod.Node = "a"
		c.AddPod(test.pod)
		if got := c.Devices(test.pod.Name); !slices.Equal(got, test.want) {
			t.Errorf("pod %s has %v, want %v", test.pod.Name, got, test.want)
		}
	}
}

func TestAGPUIsOfferedAgainAfterTheLastConsumerOfItsClaim(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	all := published(c)
	for _, name := range []string{"first", "second"} {
		c.AddPod(plantest.Pod{Name: name, Node: "a", SharedClaim: "both", Wants: plantest.GPUs(1)})
	}
	c.AddPod(plantest.Pod{Name: "waits", Wants: plantest.Partition("3g.40gb")})
	c.Remove("first")
	if got := published(c); !slices.Equal(got, []string{"gpu-00000000"}) || c.Bind("waits", "a", nil) {
		t.Errorf("with one consumer left the node publishes %v, want the whole GPU and no room", got)
	}
	c.Remove("second")
	if got := published(c); len(all) < 2 || !slices.Equal(got, all) || !c.Bind("waits", "a", nil) {
		t.Errorf("without consumers the node publishes %v, want %v and room", got, all)
	}
}
