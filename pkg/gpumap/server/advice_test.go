package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/server"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

var noGPUs = []*simulate.InstanceType{{Name: "m"}}

// The priorities of another tenant's pods, which no other number in an answer contains.
const secretLow, secretHigh = -424242, 989898

// fragmented has no free GPU, and own/urgent wants one. The only share on a's second GPU could be evicted,
// or moved beside the pod on b. All other pods outrank own/urgent.
func fragmented(t *testing.T, edit func(share *plantest.Pod)) *plantest.Cluster {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
	c.AddNode(plantest.Node{Name: "b", GPUs: 1})
	share := plantest.Pod{Namespace: "secret", Name: "secret-share", Node: "a", OnGPUs: []int{1}, Wants: plantest.Share("10Gi"), Priority: secretLow}
	if edit != nil {
		edit(&share)
	}
	c.AddPod(plantest.Pod{Namespace: "secret", Name: "secret-whole", Node: "a", OnGPUs: []int{0}, Wants: plantest.GPUs(1), Priority: secretHigh})
	c.AddPod(share)
	c.AddPod(plantest.Pod{Namespace: "secret", Name: "secret-large", Node: "b", Wants: plantest.Share("40Gi"), Priority: secretHigh})
	c.AddPod(plantest.Pod{Namespace: "own", Name: "urgent", Wants: plantest.GPUs(1), Priority: 1000})
	return c
}

// followObjects is like follow, and begins when the pending pods are explained.
func followObjects(t *testing.T, objects []runtime.Object, test func(*testing.T, *fake.Clientset, *feed.Feed)) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewSimpleClientset(objects...)
		err := feed.Run(t.Context(), feed.Options{Client: client, Driver: plantest.Driver, InstanceTypes: noGPUs}, func(_ context.Context, f *feed.Feed) error {
			after(time.Minute, f)
			test(t, client, f)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func get(source server.Source, access server.Access, path string) *httptest.ResponseRecorder {
	return ask(server.Handler(source, access, nil), "GET", api+path, "", token)
}

func decode[T any](t *testing.T, got *httptest.ResponseRecorder) (value T) {
	t.Helper()
	if err := json.Unmarshal(got.Body.Bytes(), &value); err != nil {
		t.Fatalf("%d %.500s", got.Code, got.Body)
	}
	return value
}

func sameJSON(t *testing.T, want, got any) {
	t.Helper()
	var texts [2]string
	for i, value := range []any{want, got} {
		data, err := json.MarshalIndent(value, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		texts[i] = string(data)
	}
	if diff := cmp.Diff(texts[0], texts[1]); diff != "" {
		t.Error(diff)
	}
}

func outlineOf(ways []gpumap.Way) (all []string) {
	for _, w := range ways {
		text := fmt.Sprint(w.Kind, " on ", w.Node, w.Gets, w.Pods)
		for i, holds := range []map[string][]gpumap.Hold{w.Freed, w.Taken} {
			for key, some := range holds { // Each has one GPU at most.
				for _, h := range some {
					text += fmt.Sprint(" ", []string{"frees ", "takes "}[i], key, h.Span, h.Namespace)
				}
			}
		}
		all = append(all, text)
	}
	return all
}

func TestAdviceSaysWhatExplainSaysAndMarksItsPods(t *testing.T) {
	c := fragmented(t, nil)
	in := c.Input()
	in.InstanceTypes = noGPUs
	_, want, err := why.Explain(t.Context(), in, why.Options{Room: room.Options{AllPods: true}}, c.Pod("urgent"))
	if err != nil {
		t.Fatal(err)
	}
	followObjects(t, c.Objects(), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		advice := decode[gpumap.Advice](t, get(f, server.ByToken("right"), "pending/own/urgent"))
		sameJSON(t, want.Text(), advice.Text)
		// Of 81559Mi, 10Gi are 0.1256 and 40Gi 0.5022.
		sameJSON(t, []string{
			"move on a[gpu-00000001] [{{secret secret-share} b}] frees a/gpu-00000001{0 0.1256}secret takes b/gpu-00000000{0.5022 0.1256}secret",
			"evict on a[gpu-00000001] [{{secret secret-share} }] frees a/gpu-00000001{0 0.1256}secret",
		}, outlineOf(advice.Ways))
		sameJSON(t, []string{
			"move on a[gpu-00000001] [{{ } b}] frees a/gpu-00000001{0 0.1256} takes b/gpu-00000000{0.5022 0.1256}",
			"evict on a[gpu-00000001] [{{ } }] frees a/gpu-00000001{0 0.1256}",
		}, outlineOf(decode[gpumap.Advice](t, get(f, tenant, "pending/own/urgent")).Ways))
	})
}

// The feed explains ten nodes at a time, from objects that lack some fields.
func TestTheListSaysWhatExplainSaysOfManyNodes(t *testing.T) {
	c := plantest.New(t)
	for i := range 25 {
		node := plantest.Node{Name: fmt.Sprint("n", i), Product: plantest.L4, GPUs: 1 + i%2}
		c.AddNode(node)
		c.AddPod(plantest.Pod{Name: "on-" + node.Name, Node: node.Name, Wants: plantest.Share("2Gi")})
	}
	pod, in := c.AddPod(plantest.Pod{Name: "waits", Wants: plantest.GPUs(2)}), c.Input()
	in.InstanceTypes = noGPUs
	all, err := simulate.Explain(t.Context(), in, simulate.Options{Diagnose: true}, pod)
	if err != nil {
		t.Fatal(err)
	}
	followObjects(t, c.Objects(), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		text := after(0, f).Pending[0].Why.Text
		sameJSON(t, why.Of(all[0], nil).Text(), text)
		if !strings.Contains(text.Summary, "25 nodes") || len(text.Obstacles) > 4 {
			t.Errorf("equal nodes are not grouped: %+v", text)
		}
	})
}

func TestAPodThatMustStayIsNotOfferedForAMove(t *testing.T) {
	for key, value := range map[string]string{"cluster-autoscaler.kubernetes.io/safe-to-evict": "false", simulate.DoNotDisrupt: "true"} {
		c := fragmented(t, func(share *plantest.Pod) { share.Annotations = map[string]string{key: value} })
		followObjects(t, c.Objects(), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
			var moved []string
			for _, way := range decode[gpumap.Advice](t, get(f, server.ByToken("right"), "pending/own/urgent")).Ways {
				if way.Kind == why.HelpMove {
					moved = append(moved, fmt.Sprint(way.Pods))
				}
			}
			// The larger share can join it instead.
			sameJSON(t, []string{"[{{secret secret-large} a}]"}, moved)
		})
	}
}

func TestATenantIsSentNothingOfOtherTenantsPods(t *testing.T) {
	labels, port := map[string]string{"app": "secret-app"}, []corev1.ContainerPort{{ContainerPort: 80, HostPort: 80}}
	for name, test := range map[string]struct {
		objects func(*plantest.Cluster) []runtime.Object
		share   func(*plantest.Pod)
		// shown is what those who see everything are sent.
		shown string
	}{
		"a move and an eviction": {shown: fmt.Sprint(secretLow)},
		"a higher priority": {shown: fmt.Sprint(secretHigh), share: func(p *plantest.Pod) { p.Priority = secretHigh }, objects: func(c *plantest.Cluster) []runtime.Object {
			c.Remove("secret-large") // With that GPU held whole, no move helps.
			c.AddPod(plantest.Pod{Namespace: "secret", Name: "secret-other", Node: "b", Wants: plantest.GPUs(1), Priority: secretHigh})
			return nil
		}},
		"a budget": {shown: "secret-budget", share: func(p *plantest.Pod) { p.Labels = labels }, objects: func(c *plantest.Cluster) []runtime.Object {
			c.AddBudget(plantest.Budget{Namespace: "secret", Name: "secret-budget", Labels: labels})
			c.Remove("secret-large")
			c.AddPod(plantest.Pod{Namespace: "secret", Name: "secret-other", Node: "b", Wants: plantest.Share("40Gi"), Labels: labels})
			c.Remove("secret-whole")
			c.AddPod(plantest.Pod{Namespace: "secret", Name: "secret-third", Node: "a", Wants: plantest.GPUs(1), Labels: labels})
			return nil
		}},
		"a reservation": {shown: "secret-waiter", objects: func(c *plantest.Cluster) []runtime.Object {
			pod := c.AddPod(plantest.Pod{Namespace: "secret", Name: "secret-waiter", Wants: plantest.GPUs(1), Priority: secretHigh})
			c.AddNode(plantest.Node{Name: "c", GPUs: 1, Edit: func(node *corev1.Node) {
				reserved, err := reservation.Write(node, reservation.Record{
					Pods: []reservation.Pod{{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}}, Value: string(pod.UID), Deadline: plantest.Now,
				})
				if err != nil {
					t.Fatal(err)
				}
				*node = *reserved
			}})
			return nil
		}},
		"a DaemonSet's port": {shown: "secret-agent", objects: func(c *plantest.Cluster) []runtime.Object {
			c.Remove("urgent")
			c.AddPod(plantest.Pod{Namespace: "own", Name: "urgent", ExtendedGPUs: 1, Edit: func(pod *corev1.Pod) { pod.Spec.Containers[0].Ports = port }})
			set := &appsv1.DaemonSet{Namespace: "secret", Name: "secret-agent", UID: "secret-uid"}
			set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "c", Ports: port}}
			return []runtime.Object{set}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := fragmented(t, test.share)
			var more []runtime.Object
			if test.objects != nil {
				more = test.objects(c)
			}
			secrets := []string{"secret", fmt.Sprint(-secretLow), fmt.Sprint(secretHigh)}
			for _, pod := range c.Input().Pods {
				if pod.Namespace != "own" {
					secrets = append(secrets, string(pod.UID))
				}
			}
			followObjects(t, append(c.Objects(), more...), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
				if all := everythingSent(t, f, server.ByToken("right")); !strings.Contains(all, test.shown) {
					t.Errorf("who sees everything is not sent %s: %s", test.shown, all)
				}
				sent := everythingSent(t, f, tenant)
				for _, secret := range secrets {
					if i := strings.Index(sent, secret); i >= 0 {
						t.Errorf("a tenant is sent %s in %.400s", secret, sent[max(0, i-200):])
					}
				}
			})
		})
	}
}

// everythingSent is the bodies of all routes.
func everythingSent(t *testing.T, f *feed.Feed, access server.Access) (all string) {
	for _, got := range []*httptest.ResponseRecorder{get(f, access, "map"), get(f, access, "events"), get(f, access, "pending/own/urgent"), post(f, access, "", "")} {
		if got.Code != 200 || !strings.Contains(got.Body.String(), "It asks for one whole GPU") {
			t.Errorf("%d %.2000s", got.Code, got.Body)
		}
		all += got.Body.String()
	}
	return all
}

func TestATenantCannotFindPrioritiesByTryingThemInWhatIfs(t *testing.T) {
	c := fragmented(t, nil)
	c.Remove("urgent")
	followObjects(t, c.Objects(), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		answers := func(access server.Access, priority int) []gpumap.Answer {
			manifest := fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {priority: %d, containers: [{name: c, resources: {limits: {nvidia.com/gpu: 1}}}]}}", priority)
			return decode[gpumap.WhatIf](t, post(f, access, "", manifest)).Answers
		}
		sameJSON(t, answers(tenant, secretLow-1), answers(tenant, secretLow+1))
		if got := fmt.Sprint(answers(server.ByToken("right"), secretLow+1)); !strings.Contains(got, "Evict secret/secret-share") {
			t.Errorf("who sees everything gets %s", got)
		}
	})
}

func TestAdviceIsRefused(t *testing.T) {
	c := fragmented(t, nil)
	c.AddPod(plantest.Pod{Namespace: "secret", Name: "waits", Wants: plantest.GPUs(1)})
	c.AddPod(plantest.Pod{Namespace: "own", Name: "runs", Node: "a"})
	c.AddPod(plantest.Pod{Namespace: "own", Name: "ends", Wants: plantest.GPUs(1), Terminating: true})
	followObjects(t, c.Objects(), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		long := strings.Repeat("x", 5000)
		for path, want := range map[string]int{"secret/waits": 403, "secret/none": 403, long + "/p": 403, "own/runs": 404, "own/ends": 404, "own/none": 404, "own/" + long: 404, "own/..%2Fsecret%2Fwaits": 404} {
			if got := get(f, tenant, "pending/"+path); got.Code != want || got.Body.Len() > 400 {
				t.Errorf("%.30s: %d %.500s, want %d", path, got.Code, got.Body, want)
			}
		}
		if got := get(f, server.ByToken("other"), "pending/own/urgent").Code; got != 401 {
			t.Errorf("a stranger gets %d", got)
		}
	})
}

func TestTheMapSaysWhenItsAnswersAreOutdated(t *testing.T) {
	followObjects(t, fragmented(t, nil).Objects(), func(t *testing.T, client *fake.Clientset, f *feed.Feed) {
		before := after(0, f)
		if idle := after(time.Minute, f); !idle.Changed.Equal(before.Changed) || !idle.ReasonsFrom.IsZero() {
			t.Errorf("without a change: changed %v, reasons from %v", idle.Changed, idle.ReasonsFrom)
		}
		// After the first change the explainer rests for a second. Neither change shows on a tile.
		for _, name := range []string{"first", "second"} {
			if err := client.Tracker().Add(&corev1.Namespace{Name: name}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(300 * time.Millisecond)
		}
		if m := after(0, f); !m.Changed.After(before.Changed) || !m.ReasonsFrom.Equal(m.Changed) {
			t.Errorf("after two changes: changed %v, reasons from %v", m.Changed, m.ReasonsFrom)
		}
		if m := after(2*time.Second, f); !m.ReasonsFrom.IsZero() {
			t.Errorf("later, reasons are still from %v", m.ReasonsFrom)
		}
	})
}

// slowAdviser answers when its context ends.
type slowAdviser struct{ server.Source }

func (slowAdviser) Advise(ctx context.Context, _ types.NamespacedName, _ gpumap.Viewer) (*gpumap.Advice, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

func TestOnlyTwentySearchesWaitAndNotForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, start := server.Handler(slowAdviser{}, tenant, nil), time.Now()
		var viewers sync.WaitGroup
		for range 20 {
			viewers.Go(func() {
				if got := ask(h, "GET", api+"pending/own/p", ""); got.Code != 503 || !strings.Contains(got.Body.String(), "apportion explain pod") || time.Since(start) != 30*time.Second {
					t.Errorf("%d %s after %v", got.Code, got.Body, time.Since(start))
				}
			})
		}
		synctest.Wait()
		if got := ask(h, "GET", api+"pending/own/p", "").Code; got != 429 {
			t.Errorf("the next gets %d", got)
		}
		viewers.Wait()
	})
}

// The first search asks who may see the victim's namespace, which takes a second.
func TestSearchesTakeTurnsAndRest(t *testing.T) {
	followObjects(t, fragmented(t, nil).Objects(), func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		start, once := time.Now(), sync.OnceFunc(func() { time.Sleep(time.Second) })
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			get(f, func(*http.Request) (gpumap.Viewer, error) {
				return func(namespace string) bool {
					if namespace != "own" {
						once()
					}
					return true
				}, nil
			}, "pending/own/urgent")
		})
		synctest.Wait()
		if got := get(f, tenant, "pending/own/urgent").Code; got != 200 || time.Since(start) != 2*time.Second {
			t.Errorf("the second: %d after %v", got, time.Since(start))
		}
	})
}

func TestThePageHasTheHeadingsOfExplain(t *testing.T) {
	page, err := os.ReadFile("web/parts.mjs")
	for _, heading := range []string{why.HeadingObstacles, why.HeadingHelp} {
		if err != nil || !strings.Contains(string(page), "<h4>"+heading+"</h4>") {
			t.Errorf("%q is missing: %v", heading, err)
		}
	}
}
