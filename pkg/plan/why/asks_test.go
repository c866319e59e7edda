package why_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

func TestWhatAPodAsksFor(t *testing.T) {
	const isH100, isL4 = `gpu.productName.startsWith("NVIDIA H100")`, `gpu.productName == "NVIDIA L4"`
	for _, test := range []struct {
		want string
		pod  func(c *cluster)
	}{
		{"one whole GPU", func(c *cluster) { c.asks(whole(1)) }},
		{"12 whole GPUs", func(c *cluster) { c.asks(whole(12)) }},
		{"one 10Gi share of a GPU", func(c *cluster) { c.asks(share("10Gi")) }},
		{"one 10Gi share of a GPU with 30% of its compute", func(c *cluster) {
			r := share("10Gi")
			r.Exactly.Capacity.Requests["computePercent"] = resource.MustParse("30")
			c.asks(r)
		}},
		// No node publishes such a partition now.
		{"two 3g.40gb partitions", func(c *cluster) { c.asks(partitions(2, "3g.40gb")) }},
		{"one partition", func(c *cluster) { c.asks(devices("mig.apportion.dev", 1)) }},
		{"one partition (3g.40gb or 4g.40gb)", func(c *cluster) { c.asks(devices("mig.apportion.dev", 1, `gpu.profile.endsWith(".40gb")`)) }},
		{"two 1g.10gb partitions on one GPU", func(c *cluster) {
			c.asks(partitions(2, "1g.10gb"))
			c.matching(driver + "/parentUUID")
		}},
		{"one whole GPU (H100 80GB HBM3), or else two whole GPUs (L4)", func(c *cluster) {
			c.asks(plantest.FirstAvailable(plantest.Requests{whole(1, isH100)}, plantest.Requests{whole(2, isL4)})...)
		}},
		{"one whole GPU (A100)", func(c *cluster) {
			c.types("p4d.24xlarge", "p4de.24xlarge")
			c.asks(whole(1, `gpu.architecture == "Ampere"`))
		}},
		{"one whole GPU matching `device.attributes[\"gpu.apportion.dev\"].productName == \"H100\"`", func(c *cluster) { c.asks(whole(1, `gpu.productName == "H100"`)) }},
		// It selects one H100 and not the other.
		{"one whole GPU matching `device.attributes[\"gpu.apportion.dev\"].uuid.startsWith(\"GPU-00000001\")`", func(c *cluster) {
			c.asks(whole(1, `gpu.uuid.startsWith("GPU-00000001")`))
		}},
		{"all of a node's GPUs for admin access", func(c *cluster) {
			r := whole(0)
			r.Exactly.AllocationMode, r.Exactly.AdminAccess = resourceapi.DeviceAllocationModeAll, new(true)
			c.asks(r)
		}},
		{"one whole GPU (nvidia.com/gpu: 1)", func(c *cluster) { c.requests("nvidia.com/gpu", "1") }},
		{"three whole GPUs (nvidia.com/gpu: 3)", func(c *cluster) {
			c.requests("nvidia.com/gpu", "1")
			c.requests("nvidia.com/gpu", "2")
		}},
		{"one whole GPU and two devices of class nic, all under one PCIe root", func(c *cluster) {
			c.nics("node-a", 1)
			c.asks(whole(1), devices("nic", 2))
			c.matching("resource.kubernetes.io/pcieRoot")
		}},
		{"one whole GPU", func(c *cluster) {
			c.asks(whole(1))
			c.requests("cpu", "2")
		}},
		{"one whole GPU, and 32 CPUs", func(c *cluster) {
			c.asks(whole(1))
			c.requests("cpu", "32")
		}},
		{"1 example.com/fpga", func(c *cluster) { c.requests("example.com/fpga", "1") }},
	} {
		c := newCluster(t)
		c.node("node-a", h100, "whole whole")
		c.node("node-b", l4, "whole")
		test.pod(c)
		if got, want := c.diagnose().Text().Asks, "It asks for "+test.want+"."; got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
	}
}

func TestAnExtendedResourceIsAReplicaWhereTheNodesHaveThem(t *testing.T) {
	c := newCluster(t)
	c.policy.Sharing.Replicas = 2
	c.node("node-a", l4, "whole+whole")
	c.requests("nvidia.com/gpu", "1")
	checkText(t, c.diagnose(), "It asks for one replica of a GPU (nvidia.com/gpu: 1).", "node-a has 1 GPU, with all replicas taken.")

	c.policy.Sharing.Replicas = 0
	c.node("node-b", l4, "whole")
	if got, want := c.diagnose().Text().Asks, "It asks for one GPU, whole or as a replica (nvidia.com/gpu: 1)."; got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

func TestAPodThatFitsIsToldWhatItWouldGet(t *testing.T) {
	c := newCluster(t)
	c.node("a", l4, "free")
	c.asks(share("4Gi"))
	if got := c.diagnose().Text().Asks; !strings.Contains(got, "On a it would get one 4Gi share") {
		t.Errorf("got %q", got)
	}
}

func TestOnlyTheSharesOfOneRequestAreOfDifferentGPUs(t *testing.T) {
	both := share("12Gi")
	both.Exactly.Count = 2
	for want, requests := range map[string][]resourceapi.DeviceRequest{
		"It asks for two 12Gi shares of different GPUs.": {both},
		"It asks for three 12Gi shares of GPUs.":         {share("12Gi"), share("12Gi"), share("12Gi")},
	} {
		c := newCluster(t)
		c.node("a", l4, "free")
		c.asks(requests...)
		if got := c.diagnose().Text().Asks; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAPodThatNamesAModelIsToldOfTheOthers(t *testing.T) {
	for models, want := range map[string][]string{
		"H100":  {"one 10Gi share of a GPU (model H100).", "node-b has L4 GPUs, which are of another model", "!does not exist"},
		"H1000": {"(model H1000, which does not exist here; the models are H100 80GB HBM3 and L4)", "!productName", "!not shared"},
	} {
		c := newCluster(t)
		c.node("node-a", h100, "whole")
		c.node("node-b", l4, "free")
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main"}}}}
		pod.Annotations = map[string]string{"apportion.dev/gpu-model": models}
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"apportion.dev/gpu-memory": resource.MustParse("10Gi")}
		translated, err := gpurequest.Assumed(driver).Translate(pod, false)
		if err != nil {
			t.Fatal(err)
		}
		c.claim.Spec = translated.Template.Spec.Spec
		c.claim.Spec.Devices.Requests[0].Exactly.DeviceClassName = driver // This cluster has no class for shares.
		wantParts(t, c.diagnose().Line(), want...)
	}
}
