package check

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

func TestTheOverrunsSharesReserveAllOfOneGPU(t *testing.T) {
	n := newNode(gpuNode("a"), daemonPods("a"), []resourceapi.ResourceSlice{sliceOf("a", h100(1), h100(2))})
	where := target{n, n.devices}
	pod := newPod(Overrun, where, "check", time.Minute)
	claim, err := newClaim(Overrun, where, pod)
	if err != nil {
		t.Fatal(err)
	}

	var memory, shares int64
	for _, request := range claim.Spec.Devices.Requests {
		amounts := request.Exactly.Capacity.Requests
		memory += new(amounts["memory"]).Value()
		shares += new(amounts["shares"]).Value()
	}
	if memory != 81559<<20 || shares != 48 {
		t.Errorf("the requests have %d MiB and %d shares, want 81559 and 48", memory>>20, shares)
	}
	if same := claim.Spec.Devices.Constraints; len(same) != 1 || *same[0].MatchAttribute != testDriver+"/uuid" {
		t.Errorf("the requests may get different GPUs: %v", same)
	}
	if used := pod.Spec.Containers[0].Resources.Claims[0].Request; used != claim.Spec.Devices.Requests[0].Name {
		t.Errorf("the container uses the request %q", used)
	}
}

func TestTheOverrunRowPassesOnlyForAKill(t *testing.T) {
	for name, test := range map[string]struct {
		phase  corev1.PodPhase
		reason string
		want   Status
	}{
		"killed":                    {corev1.PodFailed, "OverrunKilled", Pass},
		"only reported":             {corev1.PodRunning, "MemoryOverrun", Fail},
		"failed for another reason": {corev1.PodFailed, "MemoryOverrun", Fail},
		"survived":                  {corev1.PodRunning, "OverrunKilled", Fail},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig()
				unlimited := sliceOf("a", h100(1, with("memoryEnforcement", word("none"))))
				r.PrependReactor("list", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
					return true, &resourceapi.ResourceSliceList{Items: []resourceapi.ResourceSlice{unlimited}}, nil
				})
				r.PrependReactor("list", "events", func(clienttesting.Action) (bool, runtime.Object, error) {
					return true, &corev1.EventList{Items: []corev1.Event{{Reason: test.reason}}}, nil
				})
				r.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
					if pod := action.(clienttesting.CreateAction).GetObject().(*corev1.Pod); strings.Contains(pod.Name, "overrun") {
						pod.Status.Phase = test.phase
					}
					return false, nil, nil
				})

				result, err := r.run(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if row := result.Rows[3]; row.Feature != Overrun || row.Status != test.want {
					t.Errorf("want %s, got %+v", test.want, row)
				}
				r.wantNothingLeft(t)
			})
		})
	}
}
