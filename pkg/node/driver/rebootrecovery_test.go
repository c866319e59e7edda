package driver

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
)

// Kubernetes deletes all pods of a device that is gone, so any one of them can forbid that.
func TestOnePodThatMustStayKeepsAllPodsOfAReplacedGPU(t *testing.T) {
	successor := devicemodel.Device{GPUUUID: "GPU-new", PCIBusID: "slot", API: resourceapi.Device{Name: "new"}}
	now := time.Unix(1e9, 0)

	// The change is made to the second of three pods, each of which has a claim on the GPU.
	for name, test := range map[string]struct {
		change   func(*corev1.Pod, *resourceapi.ResourceClaim)
		notAsked bool
		evicted  bool
	}{
		"all are replaced":     {evicted: true},
		"it has no controller": {change: func(pod *corev1.Pod, _ *resourceapi.ResourceClaim) { pod.OwnerReferences = nil }},
		"its claim is a group's": {change: func(_ *corev1.Pod, claim *resourceapi.ResourceClaim) {
			claim.Status.ReservedFor[0] = resourceapi.ResourceClaimConsumerReference{APIGroup: "scheduling.k8s.io", Resource: "podgroups"}
		}},
		"the kubelet has not asked for its claim": {notAsked: true},
	} {
		t.Run(name, func(t *testing.T) {
			var pods []*corev1.Pod
			var records []*prepare.Record
			r := &rebootRecovery{
				view:     current.New(follow.View{Model: &devicemodel.Model{Devices: []devicemodel.Device{successor}}}),
				pods:     func() ([]*corev1.Pod, string) { return pods, "" },
				refusals: &refusals{},
				now:      func() time.Time { return now },
			}

			for _, uid := range []types.UID{"1", "2", "3"} {
				pod := &corev1.Pod{UID: uid, OwnerReferences: []metav1.OwnerReference{{Controller: new(true)}}}
				claim := &resourceapi.ResourceClaim{UID: uid, Status: resourceapi.ResourceClaimStatus{
					Allocation:  &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{Device: "old"}}}},
					ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", UID: uid}},
				}}
				if uid == "2" && test.change != nil {
					test.change(pod, claim)
				}
				if uid != "2" || !test.notAsked {
					r.refusals.note(claim, prepare.Reschedule(errors.New("gone")), now)
				}
				pods = append(pods, pod)
				records = append(records, &prepare.Record{Claim: prepare.ClaimRef{UID: uid}, Devices: []prepare.Device{{Device: "old", GPU: "GPU-old", Slot: "slot"}}})
			}

			got := r.findGone(records, map[string]time.Time{"old": now.Add(-goneAfter)})
			if (got.evict["old"] == "new") != test.evicted {
				t.Errorf("got %+v, want the pods evicted: %t", got, test.evicted)
			}
		})
	}
}
