package manifests_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func TestAPodWhoseClaimTemplateChangesDoesNotRunAlready(t *testing.T) {
	pod := object("Pod", "train", "spec: {resourceClaims: [{name: gpu, resourceClaimTemplateName: gpus}], containers: [{name: main, resources: {claims: [{name: gpu}]}}]}")
	template := func(count int) string {
		return object("resource.k8s.io/v1 ResourceClaimTemplate", "gpus",
			fmt.Sprintf("spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %s, count: %d}}]}}}", plantest.Driver, count))
	}

	for count, runs := range map[int]bool{1: true, 2: false} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 2})
		in := c.Input()
		mustLoad(t, pod+template(1)).MergeInto(in)
		in.Pods[0].Spec.NodeName = "a"
		in.Pods[0].Status.Phase = corev1.PodRunning

		files := mustLoad(t, pod+template(count))
		files.MergeInto(in)
		if said := fmt.Sprint(files.Warnings()); strings.Contains(said, "stay, 0 go and 0 come") != runs {
			t.Errorf("with a template for %d GPUs, it says %s", count, said)
		}
	}
}
