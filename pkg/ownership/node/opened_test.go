package node

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2/ktesting"

	"apportion.dev/apportion/pkg/ownership"
)

// slowServer is an API server that opens a watch of pods at once and sends the list of them,
// with which a watch begins, as slowly as the test wants. Each pod has a claim of its name,
// which is reserved for it.
type slowServer struct {
	*httptest.Server
	// lists are the watches that were opened; each sends the pods that it is given, and then
	// that there are no more.
	lists chan chan<- []*corev1.Pod
	// expire ends the watch that is open.
	expire chan struct{}
}

func newSlowServer(t *testing.T) *slowServer {
	t.Helper()
	s := &slowServer{lists: make(chan chan<- []*corev1.Pod), expire: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /api/v1/pods", s.watchPods)
	mux.HandleFunc("GET /apis/resource.k8s.io/v1/namespaces/team/resourceclaims/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name")
		claim := &resourceapi.ResourceClaim{
			APIVersion: "resource.k8s.io/v1", Kind: "ResourceClaim",
			Namespace: "team", Name: name, UID: types.UID("claim-" + name), ResourceVersion: "1",
		}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: name, UID: types.UID("pod-" + name)}}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(claim)
	})
	s.Server = httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s
}

func (s *slowServer) watchPods(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("sendInitialEvents") != "true" {
		http.Error(w, "this server streams its lists", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.(http.Flusher).Flush()
	answer := make(chan []*corev1.Pod)
	select {
	case s.lists <- answer:
	case <-r.Context().Done():
		return
	}
	select {
	case pods := <-answer:
		for _, pod := range pods {
			_ = json.NewEncoder(w).Encode(map[string]any{"type": "ADDED", "object": pod})
		}
	case <-r.Context().Done():
		return
	}
	end := podNamed("")
	end.Annotations = map[string]string{metav1.InitialEventsAnnotationKey: "true"}
	_ = json.NewEncoder(w).Encode(map[string]any{"type": "BOOKMARK", "object": end})
	w.(http.Flusher).Flush()
	select {
	case <-s.expire:
		expired := metav1.Status{APIVersion: "v1", Kind: "Status", Status: metav1.StatusFailure, Reason: metav1.StatusReasonExpired, Code: http.StatusGone}
		_ = json.NewEncoder(w).Encode(map[string]any{"type": "ERROR", "object": expired})
	case <-r.Context().Done():
	}
}

// podNamed is a pod that runs on node-a with a claim of its name.
func podNamed(name string) *corev1.Pod {
	return &corev1.Pod{
		APIVersion: "v1", Kind: "Pod",
		Namespace: "team", Name: name, UID: types.UID("pod-" + name), ResourceVersion: "1",
		Spec:   corev1.PodSpec{NodeName: "node-a", ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &name}}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning},
	}
}

// holdOf is the hold of the claim of that name.
func holdOf(name string) ownership.Owner {
	return ownership.Owner{
		Device: ownership.Device{Driver: "gpu.apportion.dev", Pool: "node-a", Name: "gpu-" + name}, Request: "gpu",
		Claim: ownership.ClaimRef{Namespace: "team", Name: name, UID: types.UID("claim-" + name)},
	}
}

// The driver starts again, and later the API server does; each time pods come while the
// server is slow to say which there are.
func TestAPodIsNotGoneBecauseTheAPIServerIsSlowToListPods(t *testing.T) {
	api := newSlowServer(t)
	client, err := kubernetes.NewForConfig(&rest.Config{Host: api.URL})
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	saved, err := (&corev1.PodList{Items: []corev1.Pod{*podNamed("old")}}).Marshal()
	if err == nil {
		err = os.WriteFile(filepath.Join(folder, "pods.pb"), saved, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	held := []ownership.Owner{holdOf("new"), holdOf("old")}
	o := New(Options{
		NodeName: "node-a", Client: client, Socket: filepath.Join(folder, "o.sock"), PodsFile: filepath.Join(folder, "pods.pb"),
		Held: func() ([]ownership.Owner, error) {
			mu.Lock()
			defer mu.Unlock()
			return held, nil
		},
	})
	o.said = true // The time for the first answer is over.
	_, ctx := ktesting.NewTestContext(t)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { o.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })

	list := <-api.lists
	published(t, o, "pods: still being read", "new:", "old: old=Running")
	list <- []*corev1.Pod{podNamed("new"), podNamed("old")}
	published(t, o, "", "new: new=Running", "old: old=Running")

	api.expire <- struct{}{}
	list = <-api.lists
	mu.Lock()
	held = []ownership.Owner{holdOf("later"), holdOf("new"), holdOf("old")}
	mu.Unlock()
	o.Changed()
	published(t, o, "pods: still being read", "later:", "new: new=Running", "old: old=Running")
	list <- []*corev1.Pod{podNamed("later"), podNamed("old")}
	published(t, o, "", "later: later=Running", "new: new=Gone", "old: old=Running")
}

// published waits until the owners are as wanted ("claim: pod=State"), with that problem.
func published(t *testing.T, o *Owners, problem string, want ...string) {
	t.Helper()
	deadline := time.After(20 * time.Second)
	for {
		s, news := o.server.Snapshot(), time.After(5*time.Millisecond)
		var got []string
		for _, owner := range s.Owners {
			line := owner.Claim.Name + ":"
			for _, c := range owner.Consumers {
				line += " " + c.Name + "=" + string(c.State)
			}
			got = append(got, line)
		}
		if slices.Equal(got, want) && s.Problem == problem {
			return
		}
		select {
		case <-news:
		case <-deadline:
			t.Fatalf("owners are %q with problem %q, want %q with %q", got, s.Problem, want, problem)
		}
	}
}
