package driver

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/node/control"
	"apportion.dev/apportion/pkg/ownership"
)

// wantTaint waits until the only GPU has the health taint with this value, or none.
func (r *rig) wantTaint(value string) {
	r.t.Helper()
	var want []resourceapi.DeviceTaint
	if value != "" {
		want = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/health", Value: value, Effect: resourceapi.DeviceTaintEffectNoSchedule}}
	}
	r.eventually("the GPU has the taints "+value, func() bool {
		devices := r.devices()
		return len(devices) == 1 && slices.Equal(devices[0].Taints, want)
	})
}

// asks has the NVIDIA driver ask for a recovery action, and the source find that.
func (r *rig) asks(source *directedSource, action string) {
	r.t.Helper()
	if err := r.machine.UpdateCondition("0", func(c *fakegpu.Condition) { c.RecoveryAction = action }); err != nil {
		r.t.Fatal(err)
	}
	source.found <- source.read(r.t)
}

func TestAFaultIsToldToEverybodyConcernedAndEndsWithAReset(t *testing.T) {
	o := newOwnershipRig(t, nil, "a100-sxm4-40gb")
	gpu := o.published(1)[0]
	uuid := *gpu.Attributes["uuid"].StringValue
	claim, pod := o.claimOf("c1", gpu.Name, "10Gi"), started(newPod("pod", "claim-c1"))
	o.reserve(claim, pod)
	o.setPod(pod)
	o.prepare(claim)
	before := o.owners("claim-c1/gpu pod=Running(main)")
	source := o.direct()
	o.until("owners of the new process", "", func(s ownership.Snapshot) bool {
		return s.Instance != before.Instance && slices.Equal(describeOwners(s), describeOwners(before))
	})

	o.asks(source, "gpu-reset")
	o.wantTaint("reset")
	const reason = "the NVIDIA driver asks for a reset of the GPU (since "
	for _, object := range []string{"node-a", "pod"} {
		o.eventually("an Event about "+object, func() bool { return o.hasEvent("GPUProblem", object, reason) })
	}
	o.eventually("the Event of a fault", func() bool { return o.hasEvent("GPUUnhealthy", "pod", reason) })
	answer := httptest.NewRecorder()
	httpHandler(o.config, o.metrics).ServeHTTP(answer, httptest.NewRequest("GET", "/metrics", nil))
	if want := `apportion_device_health{action="reset",state="ResetRequired",uuid="` + uuid + `"} 1`; !strings.Contains(answer.Body.String(), want) {
		t.Errorf("metrics have no %s", want)
	}
	for _, device := range deviceHealth(o.config.NodeName, o.driver.view.Load().Model, before.Time).Devices {
		if device.Health != "Unhealthy" || !strings.Contains(device.Message, reason) {
			t.Errorf("the kubelet is told %+v", device)
		}
	}
	if e := o.prepare(o.claimOf("c2", gpu.Name, "10Gi"))["c2"].Error; !strings.Contains(e, "delete the pod to get another one") || !strings.Contains(e, reason) {
		t.Errorf("another claim gave %q", e)
	}

	// The new process knows what the last one knew.
	o.stop()
	o.start()
	admin := control.Client{Socket: o.config.controlSocket()}
	o.eventually("the driver answers", func() bool {
		records, err := admin.Health(t.Context())
		return err == nil && len(records) == 1 && records[0].GPU == uuid && records[0].Status().Action == health.Reset
	})
	o.asks(source, "")
	o.wantTaint("probation")
	if err := admin.Clear(t.Context(), "gpu-00000000"); err == nil || !strings.Contains(err.Error(), `no GPU "gpu-00000000"`) {
		t.Errorf("an unknown GPU is cleared: %v", err)
	}
	if err := admin.Clear(t.Context(), gpu.Name); err != nil {
		t.Fatal(err)
	}
	o.wantTaint("")
}

func TestTheNodesConditionSaysThatAGPUNeedsRepair(t *testing.T) {
	r := newRigConfigured(t, nil, func(c *Config) { c.NodeCondition = true }, "a100-sxm4-40gb")
	condition := func(status corev1.ConditionStatus, reason string) (found corev1.NodeCondition) {
		t.Helper()
		r.eventually("the condition is "+string(status)+" with the reason "+reason, func() bool {
			node, err := r.client.CoreV1().Nodes().Get(t.Context(), "node-a", metav1.GetOptions{})
			if err != nil || len(node.Status.Conditions) != 1 {
				return false
			}
			found = node.Status.Conditions[0]
			return found.Type == "AcceleratedHardwareReady" && found.Status == status && found.Reason == reason
		})
		return found
	}
	condition(corev1.ConditionTrue, "GPUsReady")
	source := r.direct()
	r.asks(source, "gpu-reset")
	before := condition(corev1.ConditionFalse, "ResetRequired")
	if !strings.Contains(before.Message, "asks for a reset") {
		t.Errorf("it says %q", before.Message)
	}
	// Tools that replace nodes count from the last transition.
	r.asks(source, "node-reboot")
	if after := condition(corev1.ConditionFalse, "RebootRequired"); !after.LastTransitionTime.Equal(&before.LastTransitionTime) {
		t.Errorf("false since %v, was since %v", after.LastTransitionTime, before.LastTransitionTime)
	}
}
