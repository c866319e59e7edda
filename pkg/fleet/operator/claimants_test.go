package operator

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/fleet/rollout"
)

// pagedClaims has the statuses of claims, as YAML. It lists one claim a page, as an API server may
// whatever the limit is. Every pod exists and has its name as its UID.
type pagedClaims []string

func (p pagedClaims) List(_ context.Context, into client.ObjectList, options ...client.ListOption) (err error) {
	page := 0
	if token := new(client.ListOptions).ApplyOptions(options).Continue; token != "" {
		if page, err = strconv.Atoi(token); err != nil {
			return err
		}
	}

	list := into.(*resourceapi.ResourceClaimList)
	if page+1 < len(p) {
		list.Continue = strconv.Itoa(page + 1)
	}
	list.Items = make([]resourceapi.ResourceClaim, 1)
	return yaml.UnmarshalStrict([]byte(p[page]), &list.Items[0].Status)
}

func (pagedClaims) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	pod := into.(*corev1.Pod)
	pod.Name = key.Name
	pod.UID = types.UID(key.Name)
	if key.Name == "ended" {
		pod.Status.Phase = corev1.PodSucceeded
	}
	return nil
}

func TestEveryPodWithAGPUOfANodeIsItsClaimant(t *testing.T) {
	const (
		gpu   = "{driver: gpu, pool: a}"
		card  = "{driver: network, pool: a}"
		admin = "{driver: gpu, pool: a, adminAccess: true}"
	)
	claim := func(results string, pods ...string) string {
		consumers := ""
		for _, pod := range pods {
			consumers += fmt.Sprintf("{resource: pods, name: %s, uid: %[1]s},", pod)
		}
		return fmt.Sprintf("{allocation: {devices: {results: [%s]}}, reservedFor: [%s]}", results, consumers)
	}
	api := pagedClaims{
		"{}",
		claim(card+","+admin+","+gpu+","+card, "mixed"),
		claim(gpu, "first", "ended", "last"),
		claim(card, "no-gpu"),
		claim(admin, "monitor"),
		claim("{driver: gpu, pool: b}", "elsewhere"),
		claim(gpu+","+gpu, "first", "two-gpus"),
	}
	node := &rollout.Node{Object: &corev1.Node{Name: "a"}}

	onNode, err := listClaimants(t.Context(), api, "gpu", []*rollout.Node{node})
	if err != nil {
		t.Fatal(err)
	}
	names := map[string][]string{}
	for node, pods := range onNode {
		for _, pod := range pods {
			names[node] = append(names[node], pod.Name)
		}
	}
	if got, want := fmt.Sprint(names), "map[a:[first last mixed two-gpus]]"; got != want {
		t.Errorf("the claimants are %s, want %s", got, want)
	}
}

func TestClaimsAreListedOnlyWhenNoKnownClaimantRemains(t *testing.T) {
	api := pagedClaims{"{allocation: {devices: {results: [{driver: gpu, pool: a}]}}, reservedFor: [{resource: pods, name: listed, uid: listed}]}"}
	nodes := []*rollout.Node{{Object: &corev1.Node{Name: "a"}}}
	for _, test := range []struct {
		known metav1.ObjectMeta
		want  string
	}{
		{metav1.ObjectMeta{Name: "running", UID: "running"}, "running"},
		{metav1.ObjectMeta{Name: "ended", UID: "ended"}, "listed"},
		{metav1.ObjectMeta{Name: "replaced", UID: "earlier"}, "listed"},
	} {
		c := claimants{onNode: map[string][]*corev1.Pod{"a": {{ObjectMeta: test.known}}}}
		got, err := c.readAgain(t.Context(), api, "gpu", nodes)
		if err != nil || len(got["a"]) != 1 || got["a"][0].Name != test.want {
			t.Errorf("after the pod %s, the claimants are %v (%v), want %s", test.known.Name, got, err, test.want)
		}
	}
}
