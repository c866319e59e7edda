package driver

import (
	"slices"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestTheDeviceOfAForceDeletedPodsSuccessorIsWithheldWhileItRuns(t *testing.T) {
	t.Parallel()
	o := newOwnershipRig(t, nil, "t4", "t4")
	gpus := o.published(2)
	claim := o.claimOf("c1", gpus[0].Name, "15360Mi")
	current := started(newPod("old", claim.Name))
	o.reserve(claim, current)
	o.setPod(current)
	o.prepare(claim)

	// The kubelet does not ask for the claim again.
	succeed := func(name, device string) {
		claims := o.rig.client.ResourceV1().ResourceClaims("team")
		object, err := claims.Get(t.Context(), claim.Name, metav1.GetOptions{})
		if err == nil {
			object.Status.Allocation.Devices.Results[0].Device = device
			_, err = claims.Update(t.Context(), object, metav1.UpdateOptions{})
		}
		if err == nil {
			err = o.rig.client.Tracker().Delete(podResource, "team", current.Name)
		}
		if err != nil {
			t.Fatal(err)
		}
		current = started(newPod(name, claim.Name))
		o.reserve(claim, current)
		o.setPod(current)
		o.owners("claim-c1/gpu " + name + "=Running(main)")
	}
	taints := func() []resourceapi.DeviceTaint {
		now := o.devices()
		return slices.Concat(now[0].Taints, now[1].Taints)
	}

	succeed("same", gpus[0].Name)
	if problem := o.active().strays.latest.Load(); len(problem.Devices) > 0 {
		t.Fatalf("a successor on the same device has the problem %+v", problem)
	}

	succeed("other", gpus[1].Name)
	o.eventually("the old device is tainted", func() bool { return len(o.devices()[0].Taints) > 0 })
	if got := taints(); len(got) != 1 || got[0].Value != "UsedWithoutAllocation" || got[0].Effect != resourceapi.DeviceTaintEffectNoSchedule {
		t.Errorf("got the taints %+v", got)
	}

	if err := o.rig.client.Tracker().Delete(podResource, "team", current.Name); err != nil {
		t.Fatal(err)
	}
	o.eventually("the taint has ended", func() bool { return len(taints()) == 0 })
}
