package operator

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// onePod has one pod on node a, under every name.
type onePod struct {
	client.Client
	uid types.UID
}

func (p *onePod) Get(_ context.Context, name client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	*into.(*corev1.Pod) = corev1.Pod{Namespace: name.Namespace, Name: name.Name, UID: p.uid, Spec: corev1.PodSpec{NodeName: "a"}}
	return nil
}

func TestEvictionsArePacedAndSpareASuccessor(t *testing.T) {
	asked := make(chan types.UID, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		var eviction policyv1.Eviction
		if err := json.NewDecoder(request.Body).Decode(&eviction); err != nil {
			t.Error(err)
			return
		}
		asked <- *eviction.DeleteOptions.Preconditions.UID
		w.WriteHeader(http.StatusTooManyRequests) // as for a disruption budget
	}))
	defer server.Close()
	core, err := typedcorev1.NewForConfig(&rest.Config{Host: server.URL, QPS: -1})
	if err != nil {
		t.Fatal(err)
	}
	pod := &onePod{}
	r := &reconciler{api: pod, evictions: core.RESTClient(), attempts: map[nodePod]attempt{}}
	for _, step := range []struct {
		second            int64
		node              string
		named, has, wants types.UID
	}{
		{0, "a", "", "first", "first"},
		{9, "a", "", "first", ""},
		{10, "a", "", "first", "first"},
		{20, "a", "", "second", ""},
		{60, "a", "", "second", ""},
		{70, "a", "", "second", "second"}, // The node has named it for a minute.
		{80, "a", "second", "third", ""},
		{90, "a", "third", "third", "third"},
		{100, "b", "third", "third", ""},
	} {
		pod.uid = step.has
		node := &corev1.Node{Name: step.node}
		err := r.evict(t.Context(), node, types.NamespacedName{Namespace: "team", Name: "db-0"}, step.named, time.Unix(1e9+step.second, 0))
		var got types.UID
		if len(asked) > 0 {
			got = <-asked
		}
		if err != nil || got != step.wants {
			t.Errorf("%+v: evicted %q, %v", step, got, err)
		}
	}
}
