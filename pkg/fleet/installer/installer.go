// Package installer knows the tools that apply the chart: the Helm CLI, Flux and Argo CD.
package installer

import (
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Operator is the field manager of Apportion's operator, which applies some of the chart's objects too.
const Operator = "apportion-operator"

// Keep are the annotations that keep these tools from deleting an object which the chart no longer
// has. The chart gives them to the operator's DaemonSets.
func Keep() map[string]string {
	return map[string]string{
		"helm.sh/resource-policy":            "keep",
		"argocd.argoproj.io/sync-options":    "Prune=false",
		"argocd.argoproj.io/compare-options": "IgnoreExtraneous",
	}
}

// Of returns the field manager that has applied one of the chart's objects, such as helm,
// helm-controller or argocd-controller; empty if only the operator has. It is the one that owns the
// label with the release's name, which no edit by hand touches.
func Of(object metav1.Object) string {
	for _, entry := range object.GetManagedFields() {
		if entry.Manager != Operator && Owns(entry, "metadata", "labels", "app.kubernetes.io/instance") {
			return entry.Manager
		}
	}
	return ""
}

// Owns says whether an entry has the field at a path.
func Owns(entry metav1.ManagedFieldsEntry, path ...string) bool {
	if entry.FieldsV1 == nil {
		return false
	}
	value := json.RawMessage(entry.FieldsV1.GetRawBytes())
	for _, name := range path {
		var fields map[string]json.RawMessage
		if json.Unmarshal(value, &fields) != nil {
			return false
		}
		value = fields["f:"+name]
	}
	return value != nil
}
