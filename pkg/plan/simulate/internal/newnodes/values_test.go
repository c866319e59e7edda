package newnodes

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

func TestALongListOfValuesIsTriedOnce(t *testing.T) {
	var many []string
	for i := range 5000 {
		many = append(many, fmt.Sprint("rack-", i))
	}
	got := ValuesFor("rack", []corev1.NodeSelectorRequirement{
		{Key: "rack", Operator: corev1.NodeSelectorOpNotIn, Values: many},
		{Key: "rack", Operator: corev1.NodeSelectorOpIn, Values: []string{"rack-7", "3", "12"}},
		{Key: "rack", Operator: corev1.NodeSelectorOpGt, Values: []string{"10"}},
	})
	// In the first list, in both, in the second below and above the bound, in none, and above the bound.
	if diff := cmp.Diff([]string{"rack-0", "rack-7", "3", "12", "true", "11"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
