package preflight

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestNodesWhereASidecarCanSeeAllGPUsAreNamed(t *testing.T) {
	snapshot, options := state{}.snapshot(t)
	for _, handler := range []string{"nvidia", "runc"} {
		var node corev1.Node
		node.Name = "with-" + handler
		node.Status.RuntimeHandlers = []corev1.NodeRuntimeHandler{{}, {Name: handler}}
		pruneNode(&node)
		snapshot.Nodes = append(snapshot.Nodes, node)
	}

	got := slices.DeleteFunc(Check(snapshot, options).Findings, func(f Finding) bool { return f.Check != "container-runtime" })
	if len(got) != 1 || got[0].Severity != Note || !slices.Equal(got[0].Objects, []string{"Node with-nvidia"}) || !strings.Contains(got[0].Remedy, "docs/platforms.md") {
		t.Errorf("the findings are %+v, want a note about one node", got)
	}
}
