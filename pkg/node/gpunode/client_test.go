package gpunode

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// newTestClient is a client of a server that stores one GPUNode.
func newTestClient(t *testing.T) Client {
	t.Helper()
	var mu sync.Mutex
	var stored *fleet.GPUNode
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if stored == nil && r.Method != http.MethodPost {
			http.NotFound(w, r)
			return
		}
		if r.Method != http.MethodGet {
			stored = &fleet.GPUNode{}
			if err := json.NewDecoder(r.Body).Decode(stored); err != nil {
				t.Error(err)
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(stored); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	client, err := NewClient(&rest.Config{Host: server.URL, QPS: -1})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestAGPUNodeIsNotReadyFromOnePluginsEndToTheNextOnesReport(t *testing.T) {
	client, ctx := newTestClient(t), t.Context()
	want := func(err error, line string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		got := "missing"
		if object, err := client.Get(ctx, "a", metav1.GetOptions{}); err == nil {
			got = object.Status.Stage + " " + object.Status.BlockedBy + " " + object.Status.Product
		}
		if got != line {
			t.Errorf("the GPUNode is %q, want %q", got, line)
		}
	}
	node := &corev1.Node{Name: "a"}
	healthy := fleet.GPUNodeStatus{Product: "T4", Conditions: []metav1.Condition{fleet.InOrder.Condition(fleet.StagePlugin, metav1.ConditionTrue, "")}}
	want(client.ReportEnd(ctx, "a", Problem{Reason: fleet.PluginStopped}), "missing")
	want(client.Write(ctx, node, healthy), "Ready  T4")
	want(client.ReportEnd(ctx, "a", Problem{Reason: fleet.PluginStopped}), "Unknown PluginStopped T4")
	want(client.ReportEnd(ctx, "a", Problem{Reason: fleet.PluginFailed}), "Unknown PluginFailed T4")
	want(client.Write(ctx, node, healthy), "Ready  T4")
}

func TestTheDeletionOfAGPUNodeIsHeard(t *testing.T) { wantHeard(t, "DELETED", "") }

// After a change of the driver's name, the old plugin may stop after the new one has started.
func TestTheEndOfAnEarlierPluginIsHeard(t *testing.T) {
	wantHeard(t, "MODIFIED", `{"type":"Plugin","status":"Unknown","reason":"PluginStopped"}`)
}

func wantHeard(t *testing.T, event, condition string) {
	changes := make(chan string)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.URL.Query().Get("fieldSelector"); got != "metadata.name=a" {
			t.Errorf("the watch selects %q", got)
		}
		w.Header().Set("Content-Type", "application/json")
		for http.NewResponseController(w).Flush() == nil {
			select {
			case change := <-changes:
				fmt.Fprintf(w, `{"type":%q,"object":{"apiVersion":"fleet.apportion.dev/v1alpha1","kind":"GPUNode","status":{"conditions":[%s]}}}`, change, condition)
			case <-r.Context().Done():
				return
			}
		}
	}))
	t.Cleanup(server.Close)
	client, err := NewClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	calls := 0
	client.Follow(ctx, "a", func() {
		// The first call is for the time before the watch.
		if calls++; calls == 1 {
			changes <- event
		} else {
			stop()
		}
	})
	if calls != 2 {
		t.Errorf("there were %d calls, want 2", calls)
	}
}

// The server refuses a change of owners, as with OwnerReferencesPermissionEnforcement.
func TestAGPUNodeWithoutAnOwnerIsWrittenOnlyForItsStatus(t *testing.T) {
	stored := fleet.GPUNode{Name: "a"}
	var writes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			writes.Add(1)
			var sent fleet.GPUNode
			if err := json.NewDecoder(r.Body).Decode(&sent); err != nil || len(sent.OwnerReferences) > 0 {
				http.Error(w, "forbidden", http.StatusForbidden)
				return
			}
			stored = sent
		}

		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(stored); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	client, err := NewClient(&rest.Config{Host: server.URL, QPS: -1})
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []int32{2, 0} {
		err := client.Write(t.Context(), &corev1.Node{Name: "a"}, fleet.GPUNodeStatus{Product: "T4"})
		if got := writes.Swap(0); err != nil || got != want {
			t.Errorf("got %d writes and %v, want %d writes", got, err, want)
		}
	}
}
