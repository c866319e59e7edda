package manifests_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// withLivePods has one GPU, which "train" holds. "pretrain" and "share" are pending, and the latter was converted.
func withLivePods(t *testing.T) *simulate.Input {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	c.AddPod(plantest.Pod{Name: "train", Node: "a", ExtendedGPUs: 1, Owner: plantest.NoOwner})
	c.AddPod(plantest.Pod{Name: "pretrain", ExtendedGPUs: 16, Owner: plantest.NoOwner})
	in := c.Input()
	in.Classes = manifests.DriverClasses(plantest.Driver)

	files, err := load(t, object("Pod", "share", "spec: {containers: [{name: main, resources: {limits: {apportion.dev/gpu-memory: 8Gi}}}]}"), manifests.Options{Namespace: "default"})
	if err != nil {
		t.Fatal(err)
	}
	if err := files.Admit(in); err != nil {
		t.Fatal(err)
	}
	files.MergeInto(in)
	for _, pod := range in.Pods {
		pod.CreationTimestamp = metav1.Unix(1, 0)
	}
	return in
}

func TestAnEditedExportIsPlannedAsItWasWritten(t *testing.T) {
	const stays, waits = "1 stay, 0 go and 0 come", "still pending"
	for name, test := range map[string]struct {
		pod            int
		old, new, want string
	}{
		"a running pod":                         {0, "", "", stays + ".* train=a"},
		"its limit alone is raised":             {0, `"limits":{"nvidia.com/gpu":"1"}`, `"limits":{"nvidia.com/gpu":"8"}`, "^pod default/train: .*its limit is 8"},
		"it is renamed, with its UID":           {0, `"name":"train"`, `"name":"second"`, " train=a .*second= .*3 not placed"},
		"a pending pod":                         {1, "", "", waits},
		"it now requests a share":               {1, `"nvidia.com/gpu":"16"`, `"apportion.dev/gpu-memory":"19Gi"`, "0 stay, 1 go and 1 come.* 2 templates"},
		"a converted pod":                       {2, "", "", waits},
		"without its UID, its record is edited": {2, "8Gi", "200Gi", "^pod default/share: its annotation apportion.dev/requested does not match"},
		"without its UID, in another namespace": {2, `"namespace":"default"`, `"namespace":"other"`, "share= share= 3 not placed, 2 templates"},
		"its record is edited":                  {2, "8Gi", "200Gi", "^pod default/share: its annotation apportion.dev/requested does not match"},
	} {
		in := withLivePods(t)
		pod := in.Pods[test.pod].DeepCopy()
		if strings.HasPrefix(name, "without its UID") {
			pod.UID, pod.CreationTimestamp = "", metav1.Time{}
		}
		text := strings.ReplaceAll(exported(t, pod), test.old, test.new)
		files, err := load(t, text, manifests.Options{LivePods: in.Pods})
		if err != nil {
			t.Fatal(err)
		}

		err = files.Admit(in)
		said := fmt.Sprint(err)
		if err == nil {
			files.MergeInto(in)
			plan, err := simulate.Make(t.Context(), in, simulate.Options{})
			if err != nil {
				t.Fatal(err)
			}
			said = fmt.Sprint(files.Warnings())
			for _, pod := range in.Pods {
				said += fmt.Sprintf(" %s=%s", pod.Name, pod.Spec.NodeName)
			}
			said += fmt.Sprintf(" %d not placed, %d templates", len(plan.NotPlaced), len(in.ClaimTemplates))
		}
		if !regexp.MustCompile(test.want).MatchString(said) {
			t.Errorf("%s: it says %s", name, said)
		}
	}
}

func TestARemovedPriorityClassIsAChange(t *testing.T) {
	usual := &schedulingv1.PriorityClass{Name: "usual", GlobalDefault: true}
	for live, want := range map[string]string{"usual": "2 stay", "borrowed": "0 stay"} {
		in := serving(t, "ReplicaSet", "priorityClassName: "+live).Input()
		files, err := load(t, serve("Deployment", "serve", plainSpec, ""), manifests.Options{Namespace: "team-a", LivePods: in.Pods, PriorityClasses: []*schedulingv1.PriorityClass{usual}})
		if err != nil {
			t.Fatal(err)
		}
		if files.MergeInto(in); !strings.Contains(fmt.Sprint(files.Warnings()), want) {
			t.Errorf("beside pods of the class %s, it says %s", live, files.Warnings())
		}
	}
}

func TestThePodsOfAnAddedNodeKeepRunning(t *testing.T) {
	in := withLivePods(t)
	other := in.Pods[0].DeepCopy()
	other.Name, other.UID, other.Spec.NodeName = "other", "other", "b"
	files, err := load(t, object("v1 Node", "b", "")+"\n---\n"+exported(t, other), manifests.Options{LivePods: in.Pods})
	if err != nil {
		t.Fatal(err)
	}
	if got := files.Pods[0]; got.UID != other.UID || got.Status.Phase != corev1.PodRunning {
		t.Errorf("it has the UID %s, and is %s", got.UID, got.Status.Phase)
	}
}

func TestWhatAPlanCannotFollowIsNamed(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	c.AddPod(plantest.Pod{Name: "serve", Node: "a", Wants: plantest.Share("19Gi"), Owner: plantest.NoOwner})
	claim := c.Input().Claims[0].DeepCopy()
	claim.APIVersion, claim.Kind = "resource.k8s.io/v1", "ResourceClaim"
	text, err := json.Marshal(claim)
	if err != nil {
		t.Fatal(err)
	}

	const config = `spec: {spec: {devices: {config: [{opaque: {driver: %s, parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, shareing: {}}}}]}}}`
	const job = "spec: {%stemplate: {spec: {" + plainSpec + "}}}"
	for text, want := range map[string]string{
		string(text): "^$",
		strings.Replace(string(text), "19Gi", "70Gi", 1):                                                "ResourceClaim .* is allocated",
		object("batch/v1 Job", "train", fmt.Sprintf(job, "")):                                           "^$",
		object("batch/v1 Job", "train", fmt.Sprintf(job, "scheduling: {}, ")):                           "Job .*scheduling",
		object("resource.k8s.io/v1 ResourceClaimTemplate", "t", fmt.Sprintf(config, plantest.Driver)):   "would reject ResourceClaimTemplate.*shareing",
		object("resource.k8s.io/v1 ResourceClaimTemplate", "t", fmt.Sprintf(config, "nic.example.com")): "^$",
	} {
		in := c.Input()
		in.Classes = manifests.DriverClasses(plantest.Driver)
		files, err := load(t, text, manifests.Options{Namespace: "default", LivePods: in.Pods})
		if err != nil {
			t.Fatal(err)
		}

		var said string
		if err := files.Admit(in); err != nil {
			said = err.Error()
		}
		files.MergeInto(in)
		for _, unplanned := range files.Unplanned {
			said += unplanned.String()
		}
		if !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("it says %q, want %q, of %s", said, want, text)
		}
	}
}
