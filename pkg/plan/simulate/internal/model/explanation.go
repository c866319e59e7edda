package model

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/diagnosis"
)

// Explanation says where one pod fits, where it does not, and why.
type Explanation struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Reason is set where the pod cannot go anywhere, whatever the candidate.
	Reason string `json:"reason,omitempty"`
	// Doubt says why kube-scheduler may not bind it where it fits: a quota, or what is only assumed.
	Doubt string `json:"doubt,omitempty"`
	// SchedulerMessage is what kube-scheduler said when it last failed to bind it.
	SchedulerMessage string `json:"schedulerMessage,omitempty"`
	// Nodes and InstanceTypes are all candidates: nodes by name, instance types with the
	// cheapest first.
	Nodes         []Candidate `json:"nodes"`
	InstanceTypes []Candidate `json:"instanceTypes"`
	Warnings      []string    `json:"warnings,omitempty"`
	// Diagnosis is for package why, if [Options.Diagnose] is set and Reason is not.
	Diagnosis *diagnosis.Pod `json:"-"`
}

// Fits says whether there is a place for the pod.
func (e *Explanation) Fits() bool {
	fits := func(c Candidate) bool { return c.Fits }
	return slices.ContainsFunc(e.Nodes, fits) || slices.ContainsFunc(e.InstanceTypes, fits)
}
