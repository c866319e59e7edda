package why_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/protocol/memoryquota"
)

func TestANamespaceShowsOnlyTheObstaclesThatAreCertain(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*cluster)
		want   string
	}{
		"too much memory":   {func(*cluster) {}, "The request is too large for every GPU in the ResourceSlices: the largest has 22.4Gi."},
		"all of the memory": {func(c *cluster) { c.asks(share("23034Mi")) }, ""},
		"too many GPUs":     {func(c *cluster) { c.asks(whole(3)) }, "The request is too large for every node in the ResourceSlices: the largest has 2 GPUs."},
		"all of the GPUs":   {func(c *cluster) { c.asks(whole(2)) }, ""},
		"a missing class":   {func(c *cluster) { c.asks(devices("other", 1)) }, "Its DeviceClass other does not exist."},
		"a missing claim":   {func(c *cluster) { c.Claims = c.Claims[:0] }, "Its ResourceClaim CLAIM does not exist."},
		"a missing template": {func(c *cluster) {
			c.urgent.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "other", ResourceClaimTemplateName: new("typo")}}
			quota := &corev1.ResourceQuota{}
			quota.Name = "q"
			quota.Spec.Hard = corev1.ResourceList{memoryquota.Key: resource.MustParse("8Gi")}
			quota.Status.Used = corev1.ResourceList{memoryquota.Key: resource.MustParse("1Gi"), "pods": resource.MustParse("1")}
			c.Quotas = append(c.Quotas, quota)
		}, "Its ResourceClaimTemplate typo does not exist. Kubernetes has not created its ResourceClaim yet. " +
			"ResourceQuota q has 1Gi of 8Gi limits.apportion.dev/gpu-memory in use. The Event FailedResourceClaimCreation, from 0s ago, says: refused."},
		"forbidden claims":  {func(c *cluster) { c.Claims = nil }, ""},
		"forbidden classes": {func(c *cluster) { c.Classes = nil }, ""},
		"forbidden slices":  {func(c *cluster) { c.Slices = nil }, ""},
	} {
		c := newCluster(t)
		c.node("a", l4, "free free")
		c.Slices = slices.Insert(c.Slices, 0, &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: "network"}})
		c.urgent.Status.Conditions = nil
		c.asks(share("24Gi"))
		test.change(c)

		// This Event is out of date once the pod has its claim.
		events := []*corev1.Event{{Reason: "FailedResourceClaimCreation", Message: "refused"}}
		answer, err := why.InNamespace(&why.Namespace{Input: c.Input, Driver: driver, Events: events}, c.urgent)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(textsOf(answer.Text().Obstacles), " "); got != strings.ReplaceAll(test.want, "CLAIM", c.claim.Name) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestForbiddenTemplatesAloneAreReported(t *testing.T) {
	c := newCluster(t)
	c.ClaimTemplates = nil
	answer, err := why.InNamespace(&why.Namespace{Input: c.Input, Driver: driver}, c.urgent)
	if err != nil || !strings.Contains(strings.Join(answer.NotChecked, " "), "may not list ResourceClaimTemplates") {
		t.Errorf("got %+v and %v", answer, err)
	}
}

func TestAMemberLearnsWhatPreemptionHasLastDecided(t *testing.T) {
	c := newCluster(t)
	c.urgent.Status.Conditions = nil
	var events []*corev1.Event
	for i, reason := range []string{"Preempting", "NotPreempting", "Scheduled"} {
		events = append(events, &corev1.Event{Type: corev1.EventTypeNormal, Reason: reason, Message: "a budget", LastTimestamp: metav1.Unix(int64(i), 0)})
	}

	answer, err := why.InNamespace(&why.Namespace{Input: c.Input, Driver: driver, Events: events, Now: time.Unix(61, 0)}, c.urgent)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(textsOf(answer.Text().Obstacles), " "); got != "The Event NotPreempting, from 60s ago, says: a budget." {
		t.Errorf("got %q", got)
	}
}
