package prepare

import (
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
)

func TestOnlyAClaimThatToleratesAGPUsFaultGetsIt(t *testing.T) {
	const key = "gpu.apportion.dev/health"
	tolerates := func(key, value string) resourceapi.DeviceToleration {
		return resourceapi.DeviceToleration{Key: key, Operator: resourceapi.DeviceTolerationOpEqual, Value: value}
	}
	lost := health.Status{Action: health.Lost, Reason: "the GPU is lost", Unusable: true}
	for _, test := range []struct {
		name    string
		health  health.Status
		claim   []resourceapi.DeviceToleration
		refused bool
	}{
		{"no toleration", lost, nil, true},
		{"of something else", lost, []resourceapi.DeviceToleration{tolerates("example.com/maintenance", "lost"), tolerates(key, "reset")}, true},
		{"of this", lost, []resourceapi.DeviceToleration{tolerates(key, "lost")}, false},
		{"of everything", lost, []resourceapi.DeviceToleration{{Operator: resourceapi.DeviceTolerationOpExists}}, false},
		{"a GPU that works", health.Status{Action: health.DrainReset, Reason: "Xid 48"}, nil, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			n := newNode(t, t.TempDir())
			target := n.targets["gpu-a"]
			target.Health, target.Problem = test.health, test.health.Reason
			target.API.Taints = []resourceapi.DeviceTaint{{Key: key, Value: string(test.health.Action), Effect: resourceapi.DeviceTaintEffectNoSchedule}, {Key: key, Value: "reset"}}
			n.targets["gpu-a"] = target
			n.mustPrepare(t, claim("admin", asAdmin(result("gpu-a"))))
			c := claim("1", result("gpu-a"))
			c.Status.Allocation.Devices.Results[0].Tolerations = test.claim
			_, err := n.Prepare(t.Context(), c)
			if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), "delete the pod to get another one: the GPU is lost") {
				t.Errorf("prepare gave %v, want an error: %v", err, test.refused)
			}
		})
	}
}

// The driver repairs the claim when it starts, so the kubelet's call finds it prepared in this boot.
func TestAfterARebootAPreparedClaimDoesNotStartOnAGPUThatCannotWork(t *testing.T) {
	for _, test := range []struct {
		action  health.Action
		effect  resourceapi.DeviceTaintEffect
		refusal string
	}{
		{health.Replace, resourceapi.DeviceTaintEffectNoSchedule, "delete the pod to get another one"},
		{health.Fabric, resourceapi.DeviceTaintEffectNoSchedule, "cannot be used yet"},
		{health.Fabric, resourceapi.DeviceTaintEffectNone, ""},
	} {
		t.Run(string(test.action)+":"+string(test.effect), func(t *testing.T) {
			dir := t.TempDir()
			n, c := newNode(t, dir), claim("1", result("gpu-a"))
			if _, err := n.Prepare(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			well := n.targets["gpu-a"]
			sick := well
			sick.Health = health.Status{Action: test.action, Unusable: true}
			sick.API.Taints = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/health", Value: string(test.action), Effect: test.effect}, {Effect: resourceapi.DeviceTaintEffectNone}}
			n.targets["gpu-a"] = sick
			n.start(t, dir, "boot-2")
			if err := n.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			_, err := n.Prepare(t.Context(), c)
			if (err != nil) != (test.refusal != "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
				t.Errorf("prepare gave %v, want the refusal %q", err, test.refusal)
			}
			if record, err := n.Record(c.UID); record == nil || err != nil {
				t.Errorf("the claim has lost its device: %v", err)
			}
			n.targets["gpu-a"] = well
			if _, err := n.Prepare(t.Context(), c); err != nil {
				t.Errorf("on the healthy GPU: %v", err)
			}
		})
	}
}

func TestAPreparedClaimStartsNoPodWhileTheDriverChanges(t *testing.T) {
	n := newNode(t, t.TempDir())
	c := claim("1", result("gpu-a"))
	n.mustPrepare(t, c)
	n.change("gpu-a", func(d *devicemodel.Device) {
		d.Changing = true
		d.API.Taints = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/health"}}
	})

	_, err := n.Prepare(t.Context(), c)
	wantError(t, err, "cannot be used now")

	c.Status.Allocation.Devices.Results[0].Tolerations = []resourceapi.DeviceToleration{{Operator: resourceapi.DeviceTolerationOpExists}}
	n.mustPrepare(t, c)
}
