package why_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/util/workload"
)

const needsLabel = " may use GPU shares, partitions by size and claims only if an administrator gives it the label apportion.dev/allow-claims=true"

func TestNothingIsPlannedForClaimsThatANamespaceMayNotUse(t *testing.T) {
	share := plantest.Pod{Wants: plantest.Share("20Gi")}
	for name, test := range map[string]struct {
		choice, namespace, label string
		pod                      plantest.Pod
		refused                  bool
	}{
		"a share":                {"labeled", "default", "", share, true},
		"with the label":         {"labeled", "default", "true", share, false},
		"a count":                {"labeled", "default", "", plantest.Pod{ExtendedGPUs: 1}, false},
		"all namespaces":         {"all", "default", "", share, false},
		"the labels are unknown": {"labeled", "other", "", share, false},
	} {
		holder := test.pod
		holder.Name = "holder"
		holder.Node = "a"
		urgent := test.pod
		urgent.Name = "urgent"
		urgent.Priority = 100

		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 1})
		c.AddPod(holder)
		c.AddPod(urgent)
		in := c.Input()
		in.Namespaces = []*corev1.Namespace{{Name: test.namespace, Labels: map[string]string{"apportion.dev/allow-claims": test.label}}}
		for _, class := range in.Classes {
			if class.Name == driver {
				metav1.SetMetaDataAnnotation(&class.ObjectMeta, "apportion.dev/claim-namespaces", test.choice)
			}
		}

		_, answer, err := why.Explain(t.Context(), in, why.Options{}, in.Pods[1])
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprint(answer.Text())
		evicts := answer.Room != nil && answer.Room.Evict != nil
		if evicts == test.refused || strings.Contains(text, "namespace default"+needsLabel) != test.refused {
			t.Errorf("%s: the answer is %s", name, text)
		}

		obstacle := simulate.NewEvictions(in).MoveObstacle(simulate.MoveRules{}, in.Pods[0], in.Nodes[0])
		if (obstacle.Kind == simulate.ObstacleNamespace) != test.refused {
			t.Errorf("%s: the obstacle to a move is %v", name, obstacle)
		}

		in.Pods = in.Pods[:1]
		plan, err := simulate.Make(t.Context(), in, simulate.Options{Drain: []string{"a"}})
		if err != nil || strings.Contains(fmt.Sprint(plan.NotPlaced), needsLabel) != test.refused {
			t.Errorf("%s: after a drain, the plan is %+v, %v", name, plan, err)
		}
	}
}

func TestWhatTheSchedulerHasDoneDecidesAboutAClaim(t *testing.T) {
	refusedOnce := func(c *cluster) {
		c.asks(devices("other", 1))
		c.urgent.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: forbidden + needsLabel}}
	}

	for name, test := range map[string]struct {
		change  func(*cluster)
		refused bool
	}{
		"a claim from before the rule": {func(*cluster) {}, true},
		"a claim that is reserved": {func(c *cluster) {
			c.claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{UID: c.urgent.UID}}
		}, false},
		"a class that hides its driver": {refusedOnce, true},
		"labeled since the refusal": {func(c *cluster) {
			refusedOnce(c)
			c.Namespaces[0].Labels = map[string]string{"apportion.dev/allow-claims": "true"}
		}, false},
	} {
		c := newCluster(t)
		c.node("a", l4, "free")
		c.asks(whole(1))
		c.Namespaces = []*corev1.Namespace{{Name: "ml"}}
		for _, class := range c.Classes {
			if class.Name == driver {
				metav1.SetMetaDataAnnotation(&class.ObjectMeta, "apportion.dev/claim-namespaces", "labeled")
			}
		}
		test.change(c)

		if got := c.diagnose().Problem; strings.Contains(got, needsLabel) != test.refused {
			t.Errorf("%s: the problem is %q", name, got)
		}
	}
}

// forbidden is what Kubernetes puts before the policy's sentence.
const forbidden = `create ResourceClaim web-7d9c5b6f4-x7k2p-gpu-: resourceclaims.resource.k8s.io "web-7d9c5b6f4-x7k2p-gpu-m4qzt" is forbidden: ` +
	"ValidatingAdmissionPolicy 'apportion-allowed-claims' with binding 'apportion-allowed-claims' denied request: namespace ml"

func TestAWorkloadQuotesTheWholeRefusalOfItsPods(t *testing.T) {
	now := metav1.Now()
	answer, troubled := why.AfterStart(why.History{
		Namespace: "ml", Now: now.Time, Input: &simulate.Input{}, Of: workload.Parse("job/web"),
		Events: []*corev1.Event{{InvolvedObject: corev1.ObjectReference{Kind: "Job", Name: "web"}, Reason: "FailedCreate", LastTimestamp: now, Message: "Error creating: " + forbidden + needsLabel}},
	})
	if !troubled || !strings.Contains(fmt.Sprint(answer.Text()), "namespace ml"+needsLabel) {
		t.Errorf("got %+v", answer)
	}
}

func TestAMemberReadsTheWholeRefusalOfClaims(t *testing.T) {
	c := newCluster(t)
	message := forbidden + needsLabel
	c.urgent.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: message}}
	c.urgent.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "other", ResourceClaimTemplateName: new("share")}}
	events := []*corev1.Event{{Namespace: "ml", Reason: "FailedResourceClaimCreation", Message: message}}

	answer, err := why.InNamespace(&why.Namespace{Input: c.Input, Driver: driver, Events: events}, c.urgent)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(textsOf(answer.Text().Obstacles), " "); strings.Count(got, "namespace ml"+needsLabel) != 2 {
		t.Errorf("got %q", got)
	}
}
