package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
)

// asMember forbids all lists outside the context's namespace, except those of some resources.
func asMember(c *clients, except ...string) *clients {
	c.namespace = "team-a"
	c.typed.(*fake.Clientset).PrependReactor("list", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		name := a.GetResource().Resource
		return a.GetNamespace() != c.namespace && !slices.Contains(except, name), nil, forbidden(name)
	})
	return c
}

// teamAtItsQuota has a stalled rolling update, beside a free L4.
func teamAtItsQuota(t *testing.T) *clients {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 2})
	revision := func(pod *corev1.Pod) {
		pod.Labels = map[string]string{"pod-template-hash": strings.TrimPrefix(pod.Name, "serve-")}
	}
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "serve-old", Node: "a", Wants: plantest.Share("19Gi"), Edit: revision})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "serve-new", Wants: plantest.Share("19Gi"), Edit: revision})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "large", Wants: plantest.Share("24Gi")})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "three", ExtendedGPUs: 3})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "two", ExtendedGPUs: 2})

	in := c.Input()
	in.Pods[1].Status.ResourceClaimStatuses = nil
	quota := &corev1.ResourceQuota{Namespace: "team-a", Name: "gpus"}
	quota.Spec.Hard = corev1.ResourceList{memoryquota.Key: resource.MustParse("50Gi")}
	quota.Status.Used = corev1.ResourceList{memoryquota.Key: resource.MustParse("43Gi")}
	event := &corev1.Event{ObjectMeta: quota.ObjectMeta, Reason: "FailedResourceClaimCreation", Message: "an earlier refusal"}
	for _, class := range in.Classes {
		if class.Name == plantest.Driver {
			class.Annotations = map[string]string{"apportion.dev/requests": `{"largestGPU": "24Gi"}`}
		}
	}
	return fakeCluster(t, slices.Concat([]runtime.Object{quota, event, in.Claims[0], in.Claims[2], in.Nodes[0]},
		asObjects(in.Pods), asObjects(in.ClaimTemplates), asObjects(in.Slices), asObjects(in.Classes))...)
}

func asObjects[T runtime.Object](typed []T) (all []runtime.Object) {
	for _, object := range typed {
		all = append(all, object)
	}
	return all
}

const stalledUpdate = `=19Gi, used: 43Gi, limited: 50Gi; largest holders: pod large \(24Gi, pending\), pod serve-old \(19Gi\).*maxSurge: 0.*serve-old holds the quota`

func wantExplanation(t *testing.T, c *clients, args, want, unwanted string) {
	t.Helper()
	stdout, stderr, err := planCommand(t, c, strings.Fields("explain "+args)...)
	text := strings.Join(strings.Fields(stderr+stdout), " ")
	if !errors.Is(err, errNotPlaced) || !regexp.MustCompile(want).MatchString(text) || regexp.MustCompile(unwanted).MatchString(text) {
		t.Errorf("explain %s: want %s without %s, got %v:\n%s%s", args, want, unwanted, err, stderr, stdout)
	}
}

func TestAStalledUpdateLearnsWhoHoldsTheQuota(t *testing.T) {
	wantExplanation(t, teamAtItsQuota(t), "serve-new -n team-a --instance-types g6.xlarge", stalledUpdate, "Not checked")
}

func TestAMemberLearnsWhatTheNamespaceShows(t *testing.T) {
	viewer := asMember(teamAtItsQuota(t))
	wantExplanation(t, viewer, "serve-new", "namespace team-a alone.*"+stalledUpdate+".*Not checked: - Which GPUs are free", "earlier refusal")
	wantExplanation(t, viewer, "large", "24Gi of memory.*scheduler last said.*Whether any GPU is large enough", "too large|not exist|earlier refusal")
	wantExplanation(t, viewer, "large -o json", `"notChecked": \[`, `"fits"`)
	forbid(viewer, "list", "resourceclaims")
	forbid(viewer, "list", "resourceclaimtemplates")
	wantExplanation(t, viewer, "large", "may not list ResourceClaims", "not exist")
	wantExplanation(t, viewer, "serve-new", "43Gi of 50Gi.*an earlier refusal", "not exist")

	reader := asMember(teamAtItsQuota(t), "resourceslices", "deviceclasses")
	wantExplanation(t, reader, "serve-new", stalledUpdate, "too large|large enough")
	wantExplanation(t, reader, "large", "too large for every GPU.* has 22.4Gi", "fits")
	wantExplanation(t, reader, "three", "too large for every node.* has 2 GPUs", "fits")
	wantExplanation(t, reader, "two", "nvidia.com/gpu: 2", "fits|too large")
}

func TestOwnersUsesAMembersNamespace(t *testing.T) {
	c := asMember(teamAtItsQuota(t))
	if stdout, stderr := printed(t, around(c)); !strings.Contains(stdout, "serve-old") || !strings.Contains(stderr, "namespace team-a alone") {
		t.Errorf("%s%s", stderr, stdout)
	}
	if _, _, err := planCommand(t, c, "owners", "-A"); err == nil {
		t.Error("-A showed only one namespace")
	}
}

func TestAPodFromAFileIsToldOfTheQuota(t *testing.T) {
	_, stderr, err := planCommand(t, teamAtItsQuota(t), strings.Fields("explain train -n team-a -f ../../demo/try/pods.yaml --instance-types g6.xlarge")...)
	if !strings.Contains(stderr, "team-a/gpus limits GPU memory to 50Gi, but pods from files are not checked") {
		t.Errorf("%v: %s", err, stderr)
	}
}

func TestExplainNamesTheOneMissingPermission(t *testing.T) {
	c := teamAtItsQuota(t)
	forbid(c, "list", "resourceclaimtemplates")
	wantExplanation(t, c, "large -n team-a", "may not list resourceclaimtemplates.resource.k8s.io in all namespaces", "list all nodes|list ResourceClaims")
}

func TestAMemberIsToldThatThePodWaitsForItsQuota(t *testing.T) {
	wantExplanation(t, asMember(teamAtItsQuota(t)), "serve-new", "is held back by its quota", "waits for a node")
}

func TestEverybodySeesWhyABoundPodCannotStart(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
	for _, name := range []string{"bound", "pulls"} {
		c.AddPod(plantest.Pod{Namespace: "team-a", Name: name, Node: "a", Wants: plantest.GPUs(1)})
	}
	event := warningAbout("Pod", c.Input().Pods[0], "FailedPrepareDynamicResources", "the device is in use", time.Minute)
	event.Source.Component = "kubelet"
	objects := append(c.Objects(), event)
	for _, object := range objects {
		if pod, is := object.(*corev1.Pod); is {
			pod.Status.Phase = corev1.PodPending
		}
	}

	for _, cluster := range []*clients{fakeCluster(t, objects...), asMember(fakeCluster(t, objects...))} {
		wantExplanation(t, cluster, "bound -n team-a", "cannot start. The Event FailedPrepareDynamicResources.*says: the device is in use", "Nothing is known")
		if out, _, err := planCommand(t, cluster, "explain", "pulls", "-n", "team-a"); err != nil {
			t.Errorf("a pod that is being created gives %q, %v", out, err)
		}
	}
}
