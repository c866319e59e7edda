package manifests

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestANamespaceFromAFileKeepsItsLabelsInTheCluster(t *testing.T) {
	team := func(labels map[string]string) []*corev1.Namespace {
		return []*corev1.Namespace{{Name: "team", Labels: labels}}
	}
	in := &simulate.Input{Namespaces: team(map[string]string{"apportion.dev/allow-claims": "true", "tier": "old"})}
	files := &Objects{}
	files.Namespaces = team(map[string]string{"tier": "new"})

	files.MergeInto(in)
	if got := in.Namespaces[0].Labels; !maps.Equal(got, map[string]string{"apportion.dev/allow-claims": "true", "tier": "new"}) {
		t.Errorf("got the labels %v", got)
	}
}
