package provision_test

import "testing"

func TestAPodIsToldInItsOwnWordsWhyItGetsNoNode(t *testing.T) {
	c := newCloud(t, ec2Class, aws+"family In g5")
	c.addPod("nodeSelector: {nvidia.com/gpu.product: NVIDIA-L4}")
	c.plan()
	for _, want := range []string{"It asks for one whole GPU.", "do not match its node selector or affinity", "will be NVIDIA-A10G"} {
		if !c.told("NoNodePlanned p0", want) {
			t.Errorf("want %q in %q", want, c.events)
		}
	}
}
