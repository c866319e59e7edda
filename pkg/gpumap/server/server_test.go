package server_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/server"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// cluster has 45 nodes, more than are explained at once, and a pod that wants two GPUs, which only
// the last node has.
func cluster() *fake.Clientset {
	objects := []runtime.Object{
		&resourceapi.DeviceClass{Name: "gpu", Spec: resourceapi.DeviceClassSpec{ExtendedResourceName: new("nvidia.com/gpu")}},
		&corev1.Pod{Namespace: "team", Name: "waits", UID: "u", Spec: corev1.PodSpec{Containers: []corev1.Container{
			{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("2")}}},
		}}},
	}
	for i := range 45 {
		meta := metav1.ObjectMeta{Name: fmt.Sprint("n", i)}
		objects = append(objects, &corev1.Node{ObjectMeta: meta, Status: corev1.NodeStatus{Allocatable: corev1.ResourceList{"pods": resource.MustParse("9")}}},
			&resourceapi.ResourceSlice{ObjectMeta: meta, Spec: resourceapi.ResourceSliceSpec{
				Driver: "d", NodeName: &meta.Name, Pool: resourceapi.ResourcePool{Name: meta.Name, ResourceSliceCount: 1},
				Devices: []resourceapi.Device{{Name: "gpu-00000000"}, {Name: "gpu-00000001"}}[:1+i/44],
			}})
	}
	return fake.NewSimpleClientset(objects...)
}

// follow runs a test with a feed, where time passes only while all goroutines are blocked.
func follow(t *testing.T, test func(*testing.T, *fake.Clientset, *feed.Feed), prepare ...func(*fake.Clientset)) {
	synctest.Test(t, func(t *testing.T) {
		client := cluster()
		for _, step := range prepare {
			step(client)
		}
		options := feed.Options{Client: client, Driver: "d", InstanceTypes: []*simulate.InstanceType{{Name: "m"}}}
		if err := feed.Run(t.Context(), options, func(_ context.Context, f *feed.Feed) error { test(t, client, f); return nil }); err != nil {
			t.Error(err)
		}
	})
}

func after(d time.Duration, f *feed.Feed) *gpumap.Map {
	time.Sleep(d)
	m, _ := f.Map()
	return m
}

// ask sends a request with headers as "Name: value".
func ask(h http.Handler, method, url, body string, headers ...string) *httptest.ResponseRecorder {
	request, answer := httptest.NewRequest(method, url, strings.NewReader(body)), httptest.NewRecorder()
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	h.ServeHTTP(answer, request)
	return answer
}

const api, token = "http://localhost:1/api/v1/", "Authorization: Bearer right"

const pod = "{apiVersion: v1, kind: Pod, metadata: {generateName: p}, spec: "

func TestWhatIsRefused(t *testing.T) {
	follow(t, func(t *testing.T, client *fake.Clientset, f *feed.Feed) {
		h := server.Handler(f, server.ByToken("right"), []string{"gpus.example.com"})
		for _, test := range []struct {
			method, url, body, header string
			code                      int
			says                      string
		}{
			{"GET", "http://[::1]:1/", "", "Authorization: ", 200, "<title>"},
			{"GET", "http://GPUs.example.com/api/v1/map", "", token, 200, "waits"},
			{"GET", "http://evil.example/api/v1/map", "", token, 421, "--hosts"},
			{"GET", "http://localhost.evil.example/", "", token, 421, ""},
			{"GET", api + "map", "", "Authorization: Bearer wrong", 401, ""},
			{"GET", api + "events?token=right", "", "Authorization: ", 401, ""},
			{"POST", api + "what-if", "", "Authorization: ", 401, ""},
			{"POST", api + "what-if", "", "Sec-Fetch-Site: cross-site", 403, ""},
			{"POST", api + "what-if", strings.Repeat("#", 1<<20), token, 200, "1 on nodes that exist"},
			{"POST", api + "what-if", strings.Repeat("#", 1<<20+1), token, 413, ""},
			{"POST", api + "what-if?drain=n44", "", token, 200, "1 not placed"},
			{"POST", api + "what-if?drain=none", "", token, 400, `no node "none"`},
			{"POST", api + "what-if", "{apiVersion: apps/v1, kind: Deployment, metadata: {name: d}, spec: {replicas: 2000000000}}", token, 400, "at most 1000"},
			{"POST", api + "what-if", "[&a " + strings.Repeat("x", 1e4) + strings.Repeat(", *a", 2000) + "]", token, 400, "aliases"},
			{"POST", api + "what-if", "--- |\n [&a " + strings.Repeat("x", 1e4) + strings.Repeat(", *a", 2000) + "]", token, 400, "not a Kubernetes object"},
			{"POST", api + "what-if", "{apiVersion: apps/v1, kind: Deployment, metadata: {name: d}, spec: {replicas: 999, template: {spec: {containers: [" + strings.Repeat("{},", 1000) + "]}}}}", token, 400, "999 pods"},
			{"POST", api + "what-if", pod + `{overhead: {cpu: "1e-2000000000"}}}`, token, 400, "huge exponent"},
			{"POST", api + "what-if", strings.Repeat(pod+"{}}\n---\n", 1001), token, 400, "1000 objects"},
			{"POST", api + "what-if", strings.Repeat("{kind: List, items: [", 33) + strings.Repeat("]}", 33), token, 400, "lists in each other"},
		} {
			time.Sleep(time.Second)
			got := ask(h, test.method, test.url, test.body, token, test.header)
			if got.Code != test.code || !strings.Contains(got.Body.String(), test.says) {
				t.Errorf("%s %s, %s: %d %.200s", test.method, test.url, test.header, got.Code, got.Body)
			}
			if got.Code == 200 && !strings.HasPrefix(got.Header().Get("Content-Security-Policy"), "default-src 'self';") {
				t.Errorf("%s has no content policy", test.url)
			}
		}
		for path, allowed := range map[string]string{"api/v1/map": "GET, HEAD", "api/v1/events": "GET, HEAD", "api/v1/what-if": "POST", "app.mjs": "GET, HEAD"} {
			for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"} {
				if strings.Contains(allowed, method) {
					continue
				}
				if got := ask(h, method, "http://localhost/"+path, "", token); got.Code != 405 || got.Header().Get("Allow") != allowed {
					t.Errorf("%s %s: %d, allows %q", method, path, got.Code, got.Header().Get("Allow"))
				}
			}
		}
		time.Sleep(time.Second)
		for i, want := range []int{200, 200, 200, 200, 200, 429} {
			if got := ask(h, "POST", api+"what-if", "", token).Code; got != want {
				t.Errorf("what-if %d in a row: %d, want %d", i+1, got, want)
			}
		}
		for _, action := range client.Actions() {
			if verb := action.GetVerb(); verb != "list" && verb != "watch" && action.GetResource().Resource != "version" {
				t.Errorf("the cluster was asked to %s %s", verb, action.GetResource())
			}
		}
	})
}

func TestHeadersAreBelievedOnlyFromTheProxy(t *testing.T) {
	follow(t, func(t *testing.T, client *fake.Clientset, f *feed.Feed) {
		for _, test := range []struct {
			network, groups string
			code            int
			sees            bool
		}{{"192.0.2.0/24", "x, team", 200, true}, {"192.0.2.0/24", "x", 200, false}, {"10.0.0.0/8", "team", 401, false}} {
			access := server.ByCluster(client, server.Proxy{Addresses: []netip.Prefix{netip.MustParsePrefix(test.network)}, UserHeader: "User", GroupHeader: "Groups"})
			for _, path := range []string{"map", "events"} {
				got := ask(server.Handler(f, access, nil), "GET", api+path, "", "User: u", "Groups: "+test.groups) // from 192.0.2.1
				if got.Code != test.code || strings.Contains(got.Body.String(), "waits") != test.sees {
					t.Errorf("%s, %+v: %d", path, test, got.Code)
				}
			}
		}
	}, func(client *fake.Clientset) {
		client.PrependReactor("create", "subjectaccessreviews", func(a clienttesting.Action) (bool, runtime.Object, error) {
			review := a.(clienttesting.CreateAction).GetObject().(*authorizationv1.SubjectAccessReview)
			review.Status.Allowed = slices.Contains(review.Spec.Groups, review.Spec.ResourceAttributes.Namespace)
			return true, review, nil
		})
	})
}

func TestAnAffinityDoesNotTellOfAnotherTenantsPods(t *testing.T) {
	follow(t, func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		for term, forbidden := range map[string]bool{"namespaces: [own]": false, "namespaces: [team]": true, "namespaceSelector: {}": true} {
			text := pod + "{affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: k, " + term + "}]}}}}"
			_, err := f.WhatIf(t.Context(), feed.Question{Manifests: []byte(text), Namespace: "own"}, func(name string) bool { return name == "own" })
			if errors.Is(err, feed.ErrForbidden) != forbidden {
				t.Errorf("%s: %v", term, err)
			}
		}
	})
}

func TestMadeUpTokensDoNotLockOutAViewer(t *testing.T) {
	reviews := 0
	follow(t, func(t *testing.T, client *fake.Clientset, f *feed.Feed) {
		h := server.Handler(f, server.ByCluster(client, server.Proxy{}), nil)
		ask(h, "GET", api+"map", "", token)
		for range 52 {
			ask(h, "GET", api+"map", "", "Authorization: Bearer wrong")
		}
		if got := ask(h, "GET", api+"map", "", token).Code; got != 200 || reviews != 51 {
			t.Errorf("%d after %d reviews", got, reviews)
		}
	}, func(client *fake.Clientset) {
		client.PrependReactor("create", "tokenreviews", func(a clienttesting.Action) (bool, runtime.Object, error) {
			review := a.(clienttesting.CreateAction).GetObject().(*authenticationv1.TokenReview)
			review.Status.Authenticated, reviews = review.Spec.Token == "right", reviews+1
			return true, review, nil
		})
	})
}

func TestReasonsCoverAllNodesAndFollowThem(t *testing.T) {
	follow(t, func(t *testing.T, client *fake.Clientset, f *feed.Feed) {
		const request = "request container-0-request-0 of claim waits-extended-resources: "
		why := after(time.Second, f).Pending[0].Why
		if diff := cmp.Diff([]string{"n0, n1, n2 and 41 more: " + request + "1 of 2 devices", "n44: it fits"}, why.Nodes); diff != "" {
			t.Error(diff)
		}
		if err := client.ResourceV1().ResourceSlices().Delete(t.Context(), "n44", metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
		m := after(61*time.Minute, f)
		if got := m.Pending[0].Why.Summary; got != "Pod team/waits fits on 0 of 45 nodes and on 0 of 1 instance type." || len(m.Nodes) != 44 {
			t.Errorf("%d nodes: %s", len(m.Nodes), got)
		}
		if len(m.History) != 360 || m.History[0].Free != 44 {
			t.Errorf("the history has %d samples, from %+v", len(m.History), m.History[0])
		}
	})
}

func TestTheMapIsStaleWhileTheClusterCannotBeWatched(t *testing.T) {
	var back atomic.Bool
	follow(t, func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		if since := after(time.Minute, f).StaleSince; time.Since(since).Round(10*time.Second) != time.Minute {
			t.Errorf("stale since %v", since)
		}
		if back.Store(true); !after(2*time.Minute, f).StaleSince.IsZero() {
			t.Error("it stays stale")
		}
	}, func(client *fake.Clientset) {
		client.PrependWatchReactor("pods", func(clienttesting.Action) (bool, watch.Interface, error) {
			return !back.Load(), nil, syscall.ECONNREFUSED
		})
	})
}

func TestThe201stViewerIsRefusedUntilOthersLeave(t *testing.T) {
	follow(t, func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		h := server.Handler(f, server.ByToken("right"), nil)
		stream := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			h.ServeHTTP(withDeadlines{w.(*httptest.ResponseRecorder)}, r)
		})
		var viewers sync.WaitGroup
		for range 200 {
			viewers.Go(func() { ask(stream, "GET", api+"events", "", token) })
		}
		synctest.Wait()
		full := ask(stream, "GET", api+"events", "", token).Code
		viewers.Wait()
		if later := ask(stream, "GET", api+"events", "", token).Code; full != 429 || later != 200 {
			t.Errorf("got %d and then %d, want 429 and 200", full, later)
		}
	})
}

type withDeadlines struct{ *httptest.ResponseRecorder }

func (withDeadlines) SetWriteDeadline(time.Time) error { return nil }
