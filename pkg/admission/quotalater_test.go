package admission

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// useDevices sets what Kubernetes has counted against a quota of two devices.
func (r team) useDevices(used int) {
	quota := fromYAML[corev1.ResourceQuota](r.T, "{metadata: {namespace: team, name: devices}, status: {hard: {%s: 2}, used: {%[1]s: %d}}}",
		"gpu.apportion.dev.deviceclass.resource.k8s.io/devices", used)
	if _, err := r.api.CoreV1().ResourceQuotas("team").Update(r.Context(), quota, metav1.UpdateOptions{}); err != nil {
		r.must(r.api.Tracker().Add(quota))
	}
}

func TestAFullQuotaOnDevicesDoesNotFillTheQuotaOnMemory(t *testing.T) {
	withTeam(t, func(r team) {
		r.useDevices(2)
		r.startWatching()
		for i := range 100 {
			name := fmt.Sprint("p", i)
			r.addPod(name, 5, 0)
			if got := r.review(r.Context(), claimOf(r.T, name, 5)); !got.Allowed {
				r.Fatalf("%s is refused for claims that Kubernetes will not store: %v", name, got)
			}
		}
		r.wantWoken(time.Hour, "")

		r.useDevices(1)
		r.wantWoken(soon, "p0 p1")
		r.review(r.Context(), claimOf(r.T, "p0", 5))
		r.review(r.Context(), claimOf(r.T, "p1", 5))
		if r.review(r.Context(), claimOf(r.T, "p2", 5)).Allowed {
			r.Error("claims that fit the quota on devices were not charged")
		}
	})
}

// refusedLater plays Kubernetes for one second: it reviews the claims of woken pods, and stores those
// that no later webhook refuses. It returns the pods that have started.
func (r team) refusedLater(sizes map[string]int, refused func(pod string) bool) (started []string) {
	for _, name := range r.wokenIn(time.Second) {
		if r.review(r.Context(), claimOf(r.T, name, sizes[name])).Allowed && !refused(name) {
			r.hold(name, sizes[name])
			r.must(r.api.CoreV1().Pods("team").Delete(r.Context(), name, metav1.DeleteOptions{})) // It is bound.
			started = append(started, name)
		}
	}
	return started
}

func TestLaterRefusalsExceedNoQuotaAndStrandNoPod(t *testing.T) {
	withTeam(t, func(r team) {
		numbers := rand.New(rand.NewPCG(105, 0))
		sizes := map[string]int{}
		var held []string
		free := 10
		second := func(refused func(string) bool) {
			for _, name := range r.refusedLater(sizes, refused) {
				free -= sizes[name]
				held = append(held, name)
			}
			if free < 0 {
				r.Fatalf("the quota is exceeded by %dGi", -free)
			}
		}
		r.startWatching()

		for i := range 600 {
			switch chance := numbers.IntN(20); {
			case chance == 0:
				name := fmt.Sprint("p", i)
				sizes[name] = 1 + numbers.IntN(12)
				r.addPod(name, sizes[name], numbers.IntN(3))
			case chance < 3 && len(held) > 0:
				r.end(held[0])
				free += sizes[held[0]]
				delete(sizes, held[0])
				held = held[1:]
			}
			second(func(string) bool { return numbers.IntN(3) > 0 })
		}

		// The longest pause between two wakes of a pod is 1,000 seconds.
		for range 1000 + 20 {
			second(func(string) bool { return false })
		}
		for name, size := range sizes {
			if size <= free && !slices.Contains(held, name) {
				r.Errorf("%s waits for %dGi, and %dGi are free", name, size, free)
			}
		}
	})
}

// The manual states this limit: each quota's worth of such pods takes two turns of ten seconds.
func TestPodsThatAnotherWebhookRefusesDelayANewPodOnlyForTheirTurns(t *testing.T) {
	withTeam(t, func(r team) {
		sizes := map[string]int{"valid": 1}
		for i := range 100 {
			name := fmt.Sprint("refused-", i)
			sizes[name] = 1
			r.addPod(name, 1, 0)
		}
		r.addPod("valid", 1, 0)
		r.startWatching()

		seconds := 0
		for len(r.refusedLater(sizes, func(pod string) bool { return pod != "valid" })) == 0 {
			if seconds++; seconds > 300 {
				r.Fatal("the valid pod still waits after five minutes")
			}
		}
		r.Logf("the valid pod waited for %d seconds", seconds)
	})
}
