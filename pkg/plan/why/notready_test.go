package why_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/why"
)

// refusePartitions taints all published partitions.
func (c *cluster) refusePartitions() {
	for _, slice := range c.Slices {
		for i := range slice.Spec.Devices {
			if d := &slice.Spec.Devices[i]; *d.Attributes["type"].StringValue == "mig" {
				d.Taints = []resourceapi.DeviceTaint{{Key: driver + "/not-ready", Value: "PartitionsRefused", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
			}
		}
	}
}

func TestAnNVIDIADriverThatHangsOrRefusesIsNamedWithItsRemedy(t *testing.T) {
	const noEviction = "Neither moving nor evicting pods would help: it would not fit even on an empty node."
	for _, test := range []struct {
		name    string
		cluster func(c *cluster)
		want    []string
	}{
		{"a hang", func(c *cluster) {
			c.node("a", h100, "free whole")
			c.taint("a", 0, driver+"/not-ready", "NVMLNotAnswering")
			c.taint("a", 1, driver+"/not-ready", "NVMLNotAnswering")
			c.asks(whole(1))
		}, []string{
			"a has 2 GPUs, both with an NVIDIA driver that does not answer.",
			"Repair a: check `nvidia-smi` and the kernel log on the node, and reboot the node if they hang too.", noEviction,
		}},
		{"a pod without a claim", func(c *cluster) {
			c.node("a", h100, "free free")
			c.taint("a", 0, driver+"/device-plugin", "held")
			c.taint("a", 1, driver+"/device-plugin", "held")
			c.asks(whole(1))
		}, []string{
			"a has 2 GPUs, both used by a pod without a claim.",
			"Stop the pods that use GPUs without a claim, or recreate them with a GPU request: `apportion doctor a` names them.",
		}},
		{"a refusal", func(c *cluster) {
			c.node("a", h100, "free free")
			c.refusePartitions()
			c.asks(partitions(1, "1g.10gb"))
		}, []string{
			"a has 2 GPUs, both with an NVIDIA driver that refuses to create partitions.",
			"Repair a: stop DCGM, NVSM or other monitors that hold the GPU, turn off the memory mode CDMM on GH200, GB200 and GB300, or set `partitions.enabled: false` for such nodes.", noEviction,
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t)
			test.cluster(c)
			c.urgent.Spec.Priority = new(int32(10))
			text := c.explain(why.Options{}).Text()
			if diff := cmp.Diff(test.want, append(textsOf(text.Obstacles), textsOf(text.Help)...)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestAGPUThatRefusesPartitionsStillFitsOtherPods(t *testing.T) {
	for name, request := range map[string]resourceapi.DeviceRequest{"whole": whole(1), "share": share("10Gi")} {
		c := newCluster(t)
		c.node("a", h100, "free")
		c.refusePartitions()
		c.asks(request)
		if a := c.explain(why.Options{}); len(a.Nodes.Fit) != 1 {
			t.Errorf("%s: %s", name, a.Line())
		}
	}
}

func TestNobodyIsEvictedForAPartitionThatWouldBeRefused(t *testing.T) {
	c := newCluster(t)
	c.node("a", h100, "whole")
	var gpu string
	for _, slice := range c.Slices {
		for _, device := range slice.Spec.Devices {
			gpu = *device.Attributes["uuid"].StringValue
		}
	}

	c = newCluster(t)
	c.policy.PartitionsRefused = []string{gpu}
	c.node("a", h100, "whole")
	c.asks(partitions(1, "4g.40gb"))
	c.urgent.Spec.Priority = new(int32(10))
	help := c.explain(why.Options{}).Text().Help
	if slices.ContainsFunc(help, func(s why.Sentence) bool { return s.Kind == why.HelpEvict }) {
		t.Errorf("the help is %q", textsOf(help))
	}
}
