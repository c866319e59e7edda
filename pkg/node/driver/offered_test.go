package driver

import (
	"slices"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"apportion.dev/apportion/pkg/node/follow"
)

func TestNoNewPartitionsOnADriverThatHangs(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "h100-sxm5-80gb", "h100-sxm5-80gb")
	r.must(r.machine.SetDriverVersion("570.133.20"))
	r.config.Policy.PartitionsOnHangingDrivers = true
	r.start()
	allocated := r.claimOf("allocated", r.published(52)[0].Name, "1Gi")
	r.stop()

	r.config.Policy.PartitionsOnHangingDrivers = false
	r.start()
	r.published(2)
	if why := meta.FindStatusCondition(r.active().reporter.status().Conditions, "Partitions"); why == nil || !strings.Contains(why.Message, "570.124.06") {
		t.Errorf("the GPUNode says %v", why)
	}

	r.mustPrepare(allocated)
	r.published(3)
}

func TestAGPUOutOfService(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "h100-sxm5-80gb", "t4")
	r.config.Policy.Profiles = []string{"7g.80gb"}
	r.start()
	devices := r.published(3)
	gpu := devices[slices.IndexFunc(devices, func(d resourceapi.Device) bool { return strings.HasPrefix(devices[0].Name, d.Name+"-mig") })]
	allocated := r.claimOf("allocated", gpu.Name, "1Gi")
	annotate := func(value string) {
		r.updateNode(func(n *corev1.Node) { n.Annotations = map[string]string{"apportion.dev/out-of-service": value} })
	}

	const out = "gpu.apportion.dev/out-of-service:NoSchedule"
	for _, name := range []string{gpu.Name, devices[0].Name, *gpu.Attributes["resource.kubernetes.io/pciBusID"].StringValue, *gpu.Attributes["uuid"].StringValue} {
		annotate("")
		r.wantTaints("", "", "")
		annotate(name + ", gpu-0")
		r.wantTaints(out, out, "")
	}
	r.eventually("the unknown name has an Event", func() bool { return r.hasEvent("OutOfServiceUnknown", "node-a", `"gpu-0"`) })

	r.stop()
	r.client.ClearActions()
	r.start()
	r.mustPrepare(allocated)
	r.wantTaints(out, "")
	if written := r.everWritten(); len(written) > 0 && written[0] != out {
		t.Errorf("the restart has published the taints %q", written)
	}
}

func TestAProblemOfAGPUOutOfServiceBlocksNothing(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "l4", "l4")
	r.config.Probe = true
	r.start()
	gpus := r.published(2)
	blockedBy := func(want string) func() bool {
		return func() bool { return r.active().reporter.status().BlockedBy == want }
	}
	annotate := func(gpu resourceapi.Device) {
		r.updateNode(func(n *corev1.Node) { n.Annotations = map[string]string{"apportion.dev/out-of-service": gpu.Name} })
	}

	r.active().toLoop <- follow.Problem{Reason: "CleanupFailed", GPUs: []string{*gpus[0].Attributes["uuid"].StringValue}}
	r.eventually("the node is blocked", blockedBy("CleanupFailed"))
	annotate(gpus[0])
	r.eventually("the node is ready", blockedBy(""))
	annotate(gpus[1])
	r.eventually("another GPU's entry does not help", blockedBy("CleanupFailed"))
}

func TestAGPUOutOfServiceFailsNoProbe(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "l4", "l4")
	r.inMode(nvml.COMPUTEMODE_PROHIBITED)
	r.config.Probe = true
	r.start()
	r.wantTaints("gpu.apportion.dev/not-ready=ComputeProhibited:NoSchedule", "")

	gpu := r.devices()[0].Name
	r.updateNode(func(n *corev1.Node) { n.Annotations = map[string]string{"apportion.dev/out-of-service": gpu} })
	r.eventually("the node is ready", func() bool {
		r.active().prober.wake()
		return r.active().reporter.status().BlockedBy == ""
	})
}
