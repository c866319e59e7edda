package launches

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// machine is a NodeClaim that was launched.
type machine struct {
	at time.Duration
	// handled says that the test has done to it what its case calls for.
	handled bool
}

// aDay lets 24 hours pass with pods that never bind, and counts the machines that Karpenter launches.
func aDay(r *rig) {
	if testing.Short() {
		r.Skip("takes minutes")
	}
	completed, job := r.NewSpace("completed"), r.NewSpace("job")
	wins, loses, four := r.badImage("karpenter-wins"), r.badImage("karpenter-loses"), r.badImage("four")
	completed.Create(tooLarge(completed, "pod"))
	nextPod := r.job(job)
	wins.Create(wins.Pod("pod", "one"))
	loses.Create(loses.Pod("pod", "one"))
	for i := range 4 {
		four.Create(four.Pod(fmt.Sprint("pod-", i), "three"))
	}
	nextPod()
	r.begin("hostname")

	machines, events := map[string]map[types.UID]*machine{}, map[string]float64{}
	countEvents := func() {
		for _, reason := range []string{"NodeNotReady", "NodeNotUsed", "LaunchFailed"} {
			events[reason] += r.metric(`events_total{reason="` + reason + `"}`)
		}
	}
	restarts, unused := []time.Duration{10 * time.Minute, 2 * time.Hour, 13 * time.Hour}, 0
	for r.ahead < 24*time.Hour {
		step := 15 * time.Minute
		for _, claim := range r.settledClaims(completed.Name, job.Name) {
			name := claim.Labels["case"]
			if machines[name] == nil {
				machines[name] = map[types.UID]*machine{}
			}
			if machines[name][claim.UID] == nil {
				machines[name][claim.UID] = &machine{at: r.ahead}
			}
			m := machines[name][claim.UID]
			step = 4 * time.Minute
			switch {
			case m.handled:
			case name == completed.Name:
				m.handled = true
				r.completePodOn(completed, claim.Status.NodeName)
			case name == wins.Name && r.ahead-m.at >= 12*time.Minute:
				m.handled = true
				r.runOut(claim)
			}
		}
		// The Job's pod is replaced after each machine that it did not use.
		if len(machines[job.Name]) > unused && len(r.NodeClaims("apportion.dev/reserved,case=job")) == 0 || r.ahead%time.Hour < step {
			unused = len(machines[job.Name])
			nextPod()
		}
		r.pass(step)
		if len(restarts) > 0 && r.ahead >= restarts[0] {
			restarts = restarts[1:]
			countEvents()
			r.restart()
		}
	}
	countEvents()

	// The bounds of the manual. The lower ones show that the day was played.
	r.mutex.Lock()
	defer r.mutex.Unlock()
	all := 0
	for name, want := range map[string][2]int{
		completed.Name: {7, 11}, job.Name: {7, 11}, wins.Name: {7, 11}, loses.Name: {7, 11}, four.Name: {10, 2*4 + 9}, "hostname": {0, 0},
	} {
		var times []time.Duration
		for _, m := range machines[name] {
			times = append(times, m.at)
		}
		slices.Sort(times)
		r.Logf("%s: %d NodeClaims and %d machines, at %v", name, r.created[name], len(times), times)
		all += len(times)
		// A NodeClaim that is created just as the clock jumps is overdue before it is seen launched.
		if len(times) < want[0] || len(times) > want[1] || r.created[name] > want[1]+want[1]/5 {
			r.Errorf("%s: want %d to %d machines", name, want[0], want[1])
		}
	}
	wins.Event("NodeNotReady", "was deleted before its node was ready")
	loses.Event("NodeNotReady", "is not ready after 15m0s")
	// A few machines are under way at the end, and a restart may fall between a failure and its count.
	if told := int(events["NodeNotReady"] + events["NodeNotUsed"]); told < all-10 {
		r.Errorf("%d machines, but too few Events", all)
	}
	r.Logf("Events: %v", events)
}

// settledClaims waits until Karpenter and the nodes have done all that takes real time, and returns the
// reserved NodeClaims. Those of the cases named get nodes.
func (r *rig) settledClaims(withNodes ...string) (claims []karpenterv1.NodeClaim) {
	r.Helper()
	r.Until("the NodeClaims have settled", func() (bool, any) {
		claims = r.NodeClaims("apportion.dev/reserved")
		return !slices.ContainsFunc(claims, func(c karpenterv1.NodeClaim) bool {
			return c.DeletionTimestamp != nil || !c.Is(karpenterv1.Launched) || slices.Contains(withNodes, c.Labels["case"]) && !c.Is(karpenterv1.Initialized)
		}), claims
	})
	return claims
}

// job returns a function that replaces the pod of a Job. Its own controller would wait ever longer, in real time.
func (r *rig) job(s kwok.Space) (nextPod func()) {
	template := corev1.PodTemplateSpec{Spec: tooLarge(s, "").Spec}
	template.Spec.RestartPolicy = corev1.RestartPolicyNever
	job, err := r.Client.BatchV1().Jobs(s.Name).Create(r.Context(), &batchv1.Job{Name: "job", Spec: batchv1.JobSpec{Template: template}}, metav1.CreateOptions{})
	r.Must(err)
	return func() {
		s.DeletePods()
		s.Create(&corev1.Pod{Spec: template.Spec,
			GenerateName: "job-", OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(job, batchv1.SchemeGroupVersion.WithKind("Job"))}})
		s.UntilPods(0)
	}
}

// completePodOn leaves a pod on a node as the GPU Operator's validator does.
func (r *rig) completePodOn(s kwok.Space, node string) {
	pod := s.Pod(fmt.Sprint("validator-", int(r.ahead.Minutes())), "")
	pod.Spec.NodeName = node
	s.Create(pod)
	_, err := r.Client.CoreV1().Pods(s.Name).Patch(r.Context(), pod.Name, types.MergePatchType, []byte(`{"status":{"phase":"Succeeded"}}`), metav1.PatchOptions{}, "status")
	r.Must(err)
}

// runOut makes Karpenter believe that a machine has had its 15 minutes to register, and waits until it
// has deleted the NodeClaim.
func (r *rig) runOut(claim karpenterv1.NodeClaim) {
	r.Helper()
	r.Until("Karpenter deletes NodeClaim "+claim.Name, func() (bool, any) {
		claims := r.NodeClaims("case=" + claim.Labels["case"])
		i := slices.IndexFunc(claims, func(c karpenterv1.NodeClaim) bool { return c.UID == claim.UID })
		if i < 0 {
			return true, nil
		}
		conditions := claims[i].Status.Conditions
		meta.FindStatusCondition(conditions, karpenterv1.Registered).LastTransitionTime = metav1.NewTime(claim.CreationTimestamp.Add(-time.Hour))
		patch, err := json.Marshal(map[string]any{"status": map[string]any{"conditions": conditions}})
		r.Must(err)
		return false, r.Client.Discovery().RESTClient().Patch(types.MergePatchType).AbsPath("/apis/karpenter.sh/v1/nodeclaims", claim.Name, "status").Body(patch).Do(r.Context()).Error()
	})
}
