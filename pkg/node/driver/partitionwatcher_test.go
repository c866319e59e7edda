package driver

import (
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/node/follow"
)

const partitionsRefused = "gpu.apportion.dev/not-ready=PartitionsRefused:NoSchedule"

// newRefusingRig has three GPUs that refuse partitions. Each publishes one partition, and then itself.
func newRefusingRig(t *testing.T) (r *rig, devices []resourceapi.Device) {
	t.Helper()
	r = newProbedRig(t, fakeroot.UVMLoaded, slices.Repeat([]string{"h100-sxm5-80gb"}, 3)...)
	r.config.Policy.Profiles = []string{"7g.80gb"}
	r.config.PublishUnavailablePartitions = true
	for _, gpu := range []string{"0", "1", "2"} {
		r.must(r.machine.Fail(gpu, "mig-create", "not-supported"))
	}
	r.start()
	return r, r.published(6)
}

// keepsAsking asks for a claim once a minute, as the kubelet does, and returns the last error.
func (r *rig) keepsAsking(claim *drapb.Claim, times int) (message string) {
	r.t.Helper()
	for range times {
		r.skipped.Add(int64(time.Minute))
		message = r.prepare(claim)[claim.Uid].Error
		if message == "" {
			r.t.Fatal("the claim was prepared")
		}
	}
	return message
}

func TestAGPUThatRefusesPartitionsStopsOfferingThem(t *testing.T) {
	t.Parallel()
	r, devices := newRefusingRig(t)
	claim := r.claimOf("c", devices[0].Name, "10Gi")
	object, err := r.client.ResourceV1().ResourceClaims("team").Get(t.Context(), claim.Name, metav1.GetOptions{})
	r.must(err)
	object.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "pod", UID: "pod"}}
	_, err = r.client.ResourceV1().ResourceClaims("team").UpdateStatus(t.Context(), object, metav1.UpdateOptions{})
	r.must(err)

	if got := r.keepsAsking(claim, 2); strings.Contains(got, "delete the pod") {
		t.Errorf("a new pod would get the same partition, but the advice is %q", got)
	}
	r.keepsAsking(claim, 1)
	r.wantTaints(partitionsRefused, untainted, untainted, untainted, untainted, untainted)
	r.wantLine("Probe 3 PartitionsRefused")
	r.eventually("an Event", func() bool { return r.hasEvent("PartitionsRefused", "node-a", "CDMM") })

	if got := r.keepsAsking(claim, 1); !strings.Contains(got, "delete the pod") || len(r.driver.Status().StuckPods) != 1 {
		t.Errorf("once its GPU is paused, the pod is told %q, and the stuck pods are %v", got, r.driver.Status().StuckPods)
	}

	r.keepsAsking(r.claimOf("second", devices[2].Name, "10Gi"), 3)
	r.wantTaints(partitionsRefused, untainted, partitionsRefused, untainted, partitionsRefused, untainted)
	r.mustPrepare(r.claimOf("share", devices[5].Name, "10Gi"))
}

func TestWhatEndsAPauseOfPartitions(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*rig, *drapb.Claim){
		"a partition is made": func(r *rig, claim *drapb.Claim) {
			r.must(r.machine.Heal("0", ""))
			r.mustPrepare(claim)
		},
		"a new NVIDIA driver": func(r *rig, _ *drapb.Claim) { r.must(r.machine.SetDriverVersion("590.48.01")) },
		"a restart": func(r *rig, _ *drapb.Claim) {
			r.stop()
			r.start()
		},
		"an hour": func(r *rig, _ *drapb.Claim) {
			// A timer does not follow the test's clock, so an event has the timer set for the last second.
			r.skipped.Add(int64(time.Hour - time.Second))
			send[follow.Event](r.t.Context(), r.active().toLoop, follow.Due{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, devices := newRefusingRig(t)
			claim := r.claimOf("c", devices[0].Name, "10Gi")
			r.keepsAsking(claim, 3)
			r.wantTaints(partitionsRefused, untainted, untainted, untainted, untainted, untainted)

			end(r, claim)
			r.wantTaints(slices.Repeat([]string{untainted}, 6)...)
			r.wantLine("Ready 3 ")
		})
	}
}

func TestAWholeGPUThatLeavesMIGModeSaysSo(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "h100-sxm5-80gb")
	r.must(r.machine.SetMIGMode("0", true))
	r.start()

	r.mustPrepare(r.claimOf("whole", r.published(devicesOfH100)[devicesOfH100-1].Name, "81559Mi"))
	r.eventually("an Event", func() bool { return r.hasEvent("MIGModeTurnedOff", "node-a", "") })
}
