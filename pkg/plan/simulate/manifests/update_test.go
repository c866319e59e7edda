package manifests_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

func TestASlipInAKindIsNamed(t *testing.T) {
	const deployment = "a Deployment has the apiVersion apps/v1"
	for kind, want := range map[string]string{
		"app/v1 Deployment":                 `"apiVersion: app/v1" is wrong: ` + deployment,
		"v1 Deployment":                     deployment,
		"extensions/v1beta1 Deployment":     deployment,
		"apps/v2 Deployment":                deployment,
		"apps/v1 deployment":                `"kind: deployment" is wrong: write Deployment, with the apiVersion apps/v1`,
		"apps/v1 Deploymnet":                "write Deployment",
		"v1 POD":                            "write Pod, with the apiVersion v1",
		"apps/v1 Job":                       "a Job has the apiVersion batch/v1",
		"resources.k8s.io/v1 ResourceClaim": "has the apiVersion resource.k8s.io/v1",
		"ray.io/v1 Rayjob":                  "write RayJob, with the apiVersion ray.io/v1",
		"apps.kruise.io/v1beta1 DaemonSet":  "",
		"kubeflow.org/v1 MXJob":             "",
		"longhorn.io/v1beta2 Node":          "",
		"v1 Service":                        "",
	} {
		_, err := manifests.Load(t.Context(), []string{"-"}, manifests.Options{Stdin: strings.NewReader(object(kind, "a", "spec: {}"))})
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s gives %v, want %q", kind, err, want)
		}
	}
}

// The node's two GPUs are held by the two pods of a workload named serve.
func TestAWorkloadIsPlannedAsItWillBeAfterItsUpdate(t *testing.T) {
	for _, test := range []struct {
		runs, given, spec string
		placed, notPlaced int
		says              string
	}{
		{"StatefulSet", "StatefulSet", "replicas: 2, template: GPU1", 0, 0, "stay, 0 go and 0 come"},
		{"ReplicaSet", "Deployment", "replicas: 2, template: GPU1", 0, 0, "stay, 0 go and 0 come"},
		{"ReplicaSet", "Deployment", "template: GPU1", 0, 0, "2 stay, 0 go and 0 come"},
		{"ReplicaSet", "Deployment", "replicas: 3, template: GPU1", 0, 1, "2 stay, 0 go and 1 come"},
		{"StatefulSet", "StatefulSet", "replicas: 2, template: GPU2", 1, 1, "0 stay, 2 go and 2 come"},
		{"StatefulSet", "StatefulSet", "replicas: 0, template: GPU1", 0, 0, "0 stay, 2 go and 0 come"},
		{"ReplicaSet", "Deployment", "replicas: 1, template: GPU2", 1, 0, "0 stay, 2 go and 1 come"},
		{"ReplicaSet", "Deployment", "replicas: 2, template: {spec: {tolerations: [{key: new}], containers: [{name: CONTAINER, resources: ASK1}]}}", 2, 0, "0 stay"},
		{"ReplicaSet", "Deployment", "replicas: 2, template: {spec: {nodeSelector: {pool: b}, containers: [{name: CONTAINER, resources: ASK1}]}}", 0, 2, "0 stay"},
		{"ReplicaSet", "Deployment", "replicas: 2, template: {spec: {containers: [{name: CONTAINER, resources: ASK1}]}}", 0, 0, "stay, 0 go and 0 come"},
		{"ReplicaSet", "Deployment", "template: GPU2", 0, 0, "set its number of replicas"},
		{"StatefulSet", "Deployment", "replicas: 2, template: GPU1", 0, 2, ""},
	} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 2})
		container := mustLoad(t, object("Deployment", "serve", "spec: {template: GPU1}")).Pods[0].Spec.Containers[0].Name
		for _, name := range []string{"serve-0", "serve-1"} {
			c.AddPod(plantest.Pod{Namespace: "team-a", Name: name, Node: "a", ExtendedGPUs: 1, Edit: func(pod *corev1.Pod) {
				owner := map[string]string{"StatefulSet": "serve", "ReplicaSet": "serve-5d8f7"}[test.runs]
				pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: test.runs, Name: owner, Controller: new(true)}}
				pod.Spec.Containers[0].Name = container
				pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "injected"})
			}})
		}

		in := c.Input()
		files := mustLoad(t, object(test.given, "serve", "spec: {"+strings.ReplaceAll(test.spec, "CONTAINER", container)+"}"))
		files.MergeInto(in)
		plan, err := simulate.Make(t.Context(), in, simulate.Options{})
		if err != nil {
			t.Fatal(err)
		}

		said := fmt.Sprint(files.Warnings(), files.Unplanned)
		if plan.Totals.Pods != test.placed+test.notPlaced || len(plan.NotPlaced) != test.notPlaced || !strings.Contains(said, test.says) {
			t.Errorf("%+v: %d of %d pods are not placed, and it says %s", test, len(plan.NotPlaced), plan.Totals.Pods, said)
		}
	}
}

func TestOnlyOnePodGetsAVolumeForOnePod(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
	in := c.Input()
	mustLoad(t, object("v1 PersistentVolumeClaim", "data", "spec: {accessModes: [ReadWriteOncePod]}")+
		object("Deployment", "d", "spec: {replicas: 2, template: {spec: {containers: [{name: c, resources: ASK1}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}}")).MergeInto(in)

	plan, err := simulate.Make(t.Context(), in, simulate.Options{})
	if err != nil || len(plan.NotPlaced) != 1 || !strings.Contains(plan.NotPlaced[0].Reason, "pod d-0 uses its PersistentVolumeClaim data") {
		t.Errorf("the plan is %+v, %v", plan, err)
	}
}

func TestATaintRuleOfKubernetes136IsRead(t *testing.T) {
	o := mustLoad(t, object("resource.k8s.io/v1beta2 DeviceTaintRule", "r", "spec: {deviceSelector: {pool: a}, taint: {key: k, effect: NoSchedule}}"))
	if !slices.Equal([]string{*o.TaintRules[0].Spec.DeviceSelector.Pool, o.TaintRules[0].Spec.Taint.Key}, []string{"a", "k"}) {
		t.Error(o.TaintRules)
	}
}
