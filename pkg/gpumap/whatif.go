package gpumap

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/report"
	"apportion.dev/apportion/pkg/plan/why"
)

// WhyOf formats an explanation as lines.
func WhyOf(e *simulate.Explanation) *Why {
	return &Why{Pod: e.Name, Summary: report.ExplanationSummary(e), Nodes: report.Reasons("", e.Nodes), InstanceTypes: report.Reasons("", e.InstanceTypes)}
}

// WhatIf is a plan, and how it shows on the map.
type WhatIf struct {
	// Plan is what "apportion simulate --cluster -o json" prints.
	Plan     *simulate.Plan `json:"plan"`
	Summary  string         `json:"summary"`
	Warnings []string       `json:"warnings,omitempty"`
	// Overall sums up the whole plan where Summary is only about the pasted pods. Pasted then says where those go,
	// as "NAMESPACE/POD on NODE" or "NAMESPACE/POD on a new INSTANCE-TYPE".
	Overall string   `json:"overall,omitempty"`
	Pasted  []string `json:"pasted,omitempty"`
	// Taken is what pods would get on existing GPUs, by "node/gpu".
	Taken map[string][]Hold `json:"taken"`
	// Answers say in the user's words why pods have no place, once for those that are alike.
	Answers []Answer `json:"answers,omitempty"`
	// Reasons has the details for each pod without a place, by "namespace/name".
	Reasons map[string][]string `json:"reasons"`
}

// Answer is what "apportion simulate" says of a pod without a place.
type Answer struct {
	PodName
	// Alike is how many other pods it applies to.
	Alike int      `json:"alike,omitempty"`
	Text  why.Text `json:"text"`
	// Pasted says that it applies to a pod of the manifests. Such answers come first.
	Pasted bool `json:"pasted,omitempty"`
}

// AddAnswers adds the first answers about the pods of an input that a viewer may see.
func (w *WhatIf) AddAnswers(in *simulate.Input, answers []*why.Answer, pasted []*corev1.Pod, sees Viewer) {
	names := map[PodName]bool{}
	for _, pod := range pasted {
		names[PodName{pod.Namespace, pod.Name}] = true
	}

	var own, others []*why.Answer
	for _, a := range answers {
		isPasted := func(name string) bool { return names[PodName{a.Namespace, name}] }
		if isPasted(a.Name) || slices.ContainsFunc(a.Alike, isPasted) {
			own = append(own, a)
		} else {
			others = append(others, a)
		}
	}

	namespaces := NamespacesOf(in)
	for i, a := range slices.Concat(own, others) {
		if sees(a.Namespace) && len(w.Answers) < maxAnswers {
			w.Answers = append(w.Answers, Answer{PodName{a.Namespace, a.Name}, len(a.Alike), namespaces.textFor(a, sees), i < len(own)})
		}
	}
}

// future is when planned claims are allocated: after all others.
var future = time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)

// WhatIfOf shows the plan of an input to a viewer. It takes ownership of the plan.
func WhatIfOf(driver string, in *simulate.Input, plan *simulate.Plan, sees Viewer) *WhatIf {
	w := &WhatIf{Plan: plan, Summary: report.PlanSummary(plan), Taken: map[string][]Hold{}, Reasons: map[string][]string{}}
	pools := poolsOf(driver, in)
	for _, n := range plan.Nodes {
		pools.addTaken(w.Taken, n.Name, n.Pods, sees)
	}
	if !sees("") {
		hideOthers(plan, NamespacesOf(in), sees)
	}
	limitReasons(plan.NotPlaced)
	for _, n := range plan.NotPlaced {
		if n.Like == "" {
			lines := report.Reasons(n.Reason, n.Candidates)
			if n.Omitted > 0 {
				lines = append(lines, fmt.Sprintf("%d more candidates are not listed", n.Omitted))
			}
			w.Reasons[n.Namespace+"/"+n.Name] = lines
		}
	}
	return w
}

// plannedClaims are allocated as a plan says, and named after their pods.
func plannedClaims(pods []simulate.Pod) (claims []*resourceapi.ResourceClaim) {
	for _, pod := range pods {
		for _, planned := range pod.Claims {
			c := &resourceapi.ResourceClaim{Namespace: pod.Namespace, Name: pod.Name, UID: types.UID(planned.Name)}
			c.Status.Allocation = &resourceapi.AllocationResult{AllocationTimestamp: &metav1.Time{Time: future}}
			for _, d := range planned.Devices {
				r := resourceapi.DeviceRequestAllocationResult{Request: d.Request, Driver: d.Driver, Pool: d.Pool, Device: d.Device, AdminAccess: &d.AdminAccess, ConsumedCapacity: d.Consumed}
				if d.Consumed != nil {
					r.ShareID = &c.UID
				}
				if !d.Template {
					c.Status.Allocation.Devices.Results = append(c.Status.Allocation.Devices.Results, r)
				}
			}
			claims = append(claims, c)
		}
	}
	return claims
}

// hideOthers takes other tenants' names out of a plan, and the labels that their pods select.
func hideOthers(plan *simulate.Plan, namespaces Namespaces, sees Viewer) {
	hide := func(pods []simulate.Pod) (hidden bool) {
		for i := range pods {
			if !sees(pods[i].Namespace) {
				pods[i], hidden = simulate.Pod{}, true
			}
		}
		return hidden
	}
	for _, n := range plan.Nodes {
		hide(n.Pods)
	}
	for i := range plan.NodeClaims {
		if n := &plan.NodeClaims[i]; hide(n.Pods) {
			n.Labels, n.RequiredLabels, n.Requests = nil, nil, nil
		}
	}
	plan.Warnings, plan.NotPlaced = nil, slices.DeleteFunc(plan.NotPlaced, func(n simulate.NotPlaced) bool { return !sees(n.Namespace) })
	for i := range plan.NotPlaced {
		n := &plan.NotPlaced[i]
		n.Candidates = slices.DeleteFunc(n.Candidates, func(c simulate.Candidate) bool { return c.Kind == simulate.KindNodeClaim })
		n.Reason, n.Candidates = namespaces.hide(n.Reason, sees), namespaces.hideIn(n.Candidates, sees)
	}
}
