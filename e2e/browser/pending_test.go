package browser_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/e2e/browser"
	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/server"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

var shots = flag.String("shots", "", "Directory for screenshots; none are made if empty.")

// scene is a page that shows the real server's map of a cluster in memory.
type scene struct {
	*testing.T
	page   *browser.Page
	axe    browser.Axe
	client *fake.Clientset
	url    string
	// refusal is an HTTP status that the test provokes, and that the console therefore shows.
	refusal string
	// before, if not nil, sees each request first, and says whether the server is to answer it.
	before func(http.ResponseWriter, *http.Request) bool
}

// TestPendingPods needs chromium and npm, and no cluster.
func TestPendingPods(t *testing.T) {
	axe, err := browser.FetchAxe(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	page, err := browser.Open(t.Context(), 1400, 900)
	if err != nil {
		t.Fatal(err)
	}
	defer page.Close()
	for _, test := range []struct {
		name string
		run  func(*scene)
	}{
		{"marks and keys", marksAndKeys}, {"the cluster changes", clusterChanges}, {"a tenant", tenant}, {"many victims with long names", manyVictims},
		{"no room", noRoom}, {"reserved and being emptied", reservedAndEmptied}, {"free in pieces", freeInPieces}, {"what if", whatIf}, {"a thousand nodes", thousandNodes},
		{"an old answer", oldAnswer}, {"a holder becomes overdue", becomesOverdue}, {"exact names", exactNames}, {"narrow and wide windows", windows},
		{"mistakes in manifests", mistakes}, {"reload and clear", reloadAndClear}, {"a search for a pending pod", searchForPending}, {"signing in", signingIn},
		{"a hung server", hungServer}, {"the reason comes first", reasonFirst}, {"focus after a drain", focusAfterDrain},
		{"a double click", doubleClick}, {"a panel opens at its top", panelTop}, {"a drain without manifests", drainWithoutManifests}, {"faults", faults},
	} {
		t.Run(test.name, func(t *testing.T) {
			before, _ := page.Seen()
			s := &scene{T: t, page: page, axe: axe}
			test.run(s)
			console, _ := page.Seen()
			for _, line := range console[len(before):] {
				if s.refusal == "" || !strings.Contains(line, s.refusal) {
					t.Errorf("the console has %q", line)
				}
			}
		})
	}
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// serve maps some objects until the test ends, and opens a view of them.
func (s *scene) serve(objects []runtime.Object, sees gpumap.Viewer, view string) {
	for _, object := range objects {
		if pod, is := object.(*corev1.Pod); is {
			pod.CreationTimestamp.Time = time.Now().Add(pod.CreationTimestamp.Sub(plantest.Now))
		}
	}
	s.client = fake.NewSimpleClientset(objects...)
	options := feed.Options{Client: s.client, Driver: plantest.Driver, InstanceTypes: []*simulate.InstanceType{{Name: "m7i.large"}}}
	ctx, stop := context.WithCancel(context.WithoutCancel(s.Context()))
	url, ended := make(chan string), make(chan error, 1)
	go func() {
		ended <- feed.Run(ctx, options, func(ctx context.Context, f *feed.Feed) error {
			handler := server.Handler(f, func(*http.Request) (gpumap.Viewer, error) { return sees, nil }, nil)
			web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if s.before == nil || s.before(w, r) {
					handler.ServeHTTP(w, r)
				}
			}))
			defer web.Close()
			defer web.CloseClientConnections()
			url <- web.URL
			<-ctx.Done()
			return nil
		})
	}()
	select {
	case s.url = <-url:
	case err := <-ended:
		s.Error(err)
	}
	s.Cleanup(func() {
		err := chromedp.Do(s.page, chromedp.Navigate("about:blank"))
		stop()
		s.must(err)
		if s.url != "" {
			s.must(<-ended)
		}
	})
	s.must(chromedp.Do(s.page, chromedp.Navigate(s.url+"/?"+view)))
	s.until("$('.figures, .sign-in')")
}

func (s *scene) until(expression string, values ...any) {
	s.Helper()
	s.must(s.page.Until(fmt.Sprintf(expression, values...)))
}

func (s *scene) says(selector, text string) {
	s.Helper()
	s.until("$(%q)?.textContent.includes(%q)", selector, text)
}

func (s *scene) press(keys string) { s.Helper(); s.must(chromedp.Do(s.page, chromedp.KeyEvent(keys))) }

// look checks the page's accessibility, and that it fits a phone and a desktop.
func (s *scene) look(name string) {
	s.Helper()
	violations, err := s.axe.Violations(s.page)
	if err != nil || len(violations) > 0 {
		s.Errorf("%s: %v %q", name, err, violations)
	}
	for _, window := range []struct {
		name          string
		width, height int64
	}{{"phone", 390, 844}, {"wide", 1400, 900}} {
		s.must(chromedp.Do(s.page, chromedp.EmulateViewport(window.width, window.height)))
		s.until("innerWidth === %d && [document.documentElement, $('aside')].every(box => box.scrollWidth <= box.clientWidth)", window.width)
		if *shots == "" {
			continue
		}
		s.until("$('.room')?.scrollIntoView({block: innerWidth < 900 ? 'start' : 'nearest'}), true")
		for _, theme := range []string{"dark", "light"} {
			s.until("document.documentElement.style.colorScheme = %q", theme)
			picture, err := chromedp.Run(s.page, chromedp.CaptureScreenshot())
			s.must(err)
			s.must(os.WriteFile(filepath.Join(*shots, name+"-"+window.name+"-"+theme+".png"), picture, 0o644))
		}
		s.until("scrollTo(0, 0), true")
	}
}

// fragmented has no free GPU, and vision/train wants one. It would get one if research/notebook were
// moved or evicted. All other pods outrank it.
func fragmented(t *testing.T) *plantest.Cluster {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "node-a", GPUs: 4})
	c.AddNode(plantest.Node{Name: "node-b", GPUs: 2})
	for _, pod := range []plantest.Pod{
		{Namespace: "vision", Name: "finetune", Node: "node-a", Wants: plantest.GPUs(2), OnGPUs: []int{0, 1}, Priority: 2000},
		{Namespace: "research", Name: "notebook", Node: "node-a", Wants: plantest.Share("25Gi"), OnGPUs: []int{2}, Priority: -10},
		{Namespace: "speech", Name: "transcribe", Node: "node-a", Wants: plantest.Partition("3g.40gb"), OnGPUs: []int{3}, Priority: 2000},
		{Namespace: "speech", Name: "serve", Node: "node-b", Wants: plantest.GPUs(1), OnGPUs: []int{0}, Priority: 2000},
		{Namespace: "research", Name: "embed", Node: "node-b", Wants: plantest.Share("40Gi"), OnGPUs: []int{1}, Priority: 2000},
		{Namespace: "vision", Name: "train", Wants: plantest.GPUs(1), Priority: 1000},
	} {
		c.AddPod(pod)
	}
	return c
}

const (
	moved   = `$$('.leaves').length === 1 && $('[aria-label=node-a] .gets .leaves.move') && $('[aria-label=node-b] .block.planned')`
	evicted = `$$('.leaves').length === 1 && $('[aria-label=node-a] .gets .leaves.evict') && !$('.block.planned')`
)

func marksAndKeys(s *scene) {
	c := fragmented(s.T)
	c.AddPod(plantest.Pod{Namespace: "speech", Name: "large", Wants: plantest.GPUs(8), Age: 2 * time.Hour})
	s.serve(c.Objects(), gpumap.Everything, "")
	s.press("p")
	s.says("aside", "It asks for one whole GPU")
	s.says("aside", "Move research/notebook")
	s.until("!$('.room') && !$('details[open]') && document.activeElement.textContent === 'speech/large'")
	s.press(kb.ArrowDown + kb.Enter)
	s.until(moved + " && location.search.includes('pod=vision%%2Ftrain')")
	s.says(".gpu.gets", "notebook would move to node-b")
	s.look("move")
	s.until("$('[data-way=evict]').focus(), true")
	s.press(kb.Enter)
	s.until(evicted)
	s.must(chromedp.Do(s.page, chromedp.Reload()))
	s.until(evicted + " && $('[data-way=evict][aria-pressed=true]')")
	s.says(".gpu.gets", "notebook would be evicted")
	s.look("evict")
	s.press("g" + kb.Enter)
	s.until(evicted + " && $('aside[aria-label=Details]')?.textContent.includes('notebook')")
	s.press(kb.Escape)
	s.until("!$('.room') && !location.search.includes('pod=')")
}

func clusterChanges(s *scene) {
	c := fragmented(s.T)
	s.serve(c.Objects(), gpumap.Everything, "panel=pending&pod=vision/train&way=evict")
	s.until(evicted)
	s.must(s.client.Tracker().Add(&corev1.Namespace{Name: "new"}))
	s.until(evicted + " && $('.outdated') && $('#room').textContent.includes('as of')")
	s.until(evicted + " && !$('.outdated')")

	for _, claim := range c.Input().Claims {
		if strings.HasPrefix(claim.Name, "notebook") {
			s.must(s.client.ResourceV1().ResourceClaims(claim.Namespace).Delete(s.Context(), claim.Name, metav1.DeleteOptions{}))
		}
	}
	s.must(s.client.CoreV1().Pods("research").Delete(s.Context(), "notebook", metav1.DeleteOptions{}))
	s.says(".card.selected", "fits on node-a")
	s.until("!$('.room') && !$('.outdated')")
	s.must(s.client.CoreV1().Pods("vision").Delete(s.Context(), "train", metav1.DeleteOptions{}))
	s.says("aside", "vision/train is not among the pending pods")
}

func tenant(s *scene) {
	s.serve(fragmented(s.T).Objects(), func(namespace string) bool { return namespace == "vision" }, "panel=pending&pod=vision/train")
	s.until(moved + " && !/research|notebook|speech|priority -10/.test(document.body.innerHTML)")
	s.says("aside", "a pod of another namespace")
	s.look("tenant")
}

func manyVictims(s *scene) {
	c, node, namespace := plantest.New(s.T), "ip-10-123-234-210.ap-southeast-2.compute.internal", strings.Repeat("long-namespace-", 4)+"end"
	c.AddNode(plantest.Node{Name: node, GPUs: 4})
	for i := range 27 {
		pod := plantest.Pod{Namespace: []string{namespace, "speech", "vision"}[i%3], Name: fmt.Sprint(strings.Repeat("inference", 6), i), Node: node, OnGPUs: []int{i % 4}, Wants: plantest.Share("4Gi")}
		if i%4 == 0 {
			pod.Wants = plantest.Partition("1g.10gb")
		}
		c.AddPod(pod)
	}
	name := strings.Repeat("pretraining", 15)
	c.AddPod(plantest.Pod{Namespace: namespace, Name: name, Wants: plantest.GPUs(4), Priority: 1000})
	s.serve(c.Objects(), gpumap.Everything, "panel=pending&pod="+namespace+"/"+name)
	s.until("$$('.leaves.evict').length === 27 && $$('.gpu.gets').length === 4")
	s.says("aside", "All 27 pods")
	s.until("$$('.gpu .caption b').map(count => count.textContent).join() === '7,7,7,6'")
	s.look("many")
}

func noRoom(s *scene) {
	const markup = "<img src=x onerror=hacked=1>"
	c := fragmented(s.T)
	c.Remove("train")
	for i := range 3 {
		c.AddPod(plantest.Pod{Namespace: "vision", Name: fmt.Sprint("batch-", i), Wants: plantest.GPUs(2), Priority: -100, Edit: func(pod *corev1.Pod) { pod.OwnerReferences[0].UID = "batch" }})
	}
	picky := plantest.GPUs(1)
	picky[0].Exactly.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: "device.driver == '" + markup + "'"}}}
	c.AddPod(plantest.Pod{Namespace: "speech", Name: "picky", Wants: picky})
	s.serve(c.Objects(), gpumap.Everything, "panel=pending&pod=vision/batch-1")
	s.says(".card.selected", "is in the way on node-a")
	s.says(".card.selected h3", "2 more replicas")
	s.says("aside", markup)
	s.until("!$('.room') && !$('.marker') && !window.hacked && !$('aside img')")
	s.look("none")
}

func reservedAndEmptied(s *scene) {
	c := fragmented(s.T)
	objects, pod := c.Objects(), c.Pod("train")
	for i, object := range objects {
		switch o := object.(type) {
		case *corev1.Node:
			if o.Name == "node-a" {
				var err error
				objects[i], err = reservation.Write(o, reservation.Record{
					Pods: []reservation.Pod{{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}}, Value: string(pod.UID), Deadline: time.Now().Add(time.Hour),
				})
				s.must(err)
			}
		case *corev1.Pod:
			if o.Name == "train" {
				o.Spec.Tolerations = append(o.Spec.Tolerations, reservation.Record{Value: string(pod.UID)}.Toleration())
			} else if o.Name == "notebook" {
				o.DeletionTimestamp = new(metav1.Now())
			}
		case *resourceapi.ResourceSlice:
			for j, d := range o.Spec.Devices {
				if o.Spec.Pool.Name == "node-b" && strings.HasPrefix(d.Name, "gpu-00000001") {
					o.Spec.Devices[j].Taints = []resourceapi.DeviceTaint{{Key: cordon.TaintKey(plantest.Driver), Effect: resourceapi.DeviceTaintEffectNoSchedule}}
				}
			}
		}
	}
	s.serve(objects, gpumap.Everything, "panel=pending&pod=vision/train")
	s.says("[aria-label=node-a] .badge.info", "reserved for vision/train")
	s.says("aside", "is reserved for it")
	s.says("#room", "once pods have terminated")
	s.says("[aria-label=node-b] .emptying", "being emptied")
	s.until("!$('.broken')")
	s.look("reserved")
	s.until("$('.emptying').click(), true")
	s.says("aside", "apportion defrag")
}

// The H100 has 79.6 GiB, of which shares hold 25 and 40 GiB, and a partition half.
func freeInPieces(s *scene) {
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.until("$$('.remaining').map(line => line.textContent).filter(Boolean).join() === '54.6 GiB free,39.8 GiB free,39.6 GiB free'")
	s.says(".figures", "0 completely free")
	s.says(".figures", "1.68 free in pieces")
	s.until("new Set($$('.block').map(block => getComputedStyle(block).backgroundColor)).size === 3")
	s.look("pieces")

	s.until("$('.figure.partial').click(), true")
	s.until("$$('button.gpu').length === 3")
}

func whatIf(s *scene) {
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.must(s.page.Drop("{apiVersion: apps/v1, kind: Deployment, metadata: {name: large}, spec: {replicas: 3, template: {spec: {containers: [{name: c, resources: {limits: {nvidia.com/gpu: 2}}}]}}}}"))
	s.says("aside", "and 2 more pods like it")
	s.says("aside", "It asks for two whole GPUs")
	s.says("aside", "Move research/notebook")
	s.look("what-if")
}

// Only the last node has two GPUs, and a filter hides it.
func thousandNodes(s *scene) {
	c := plantest.New(s.T)
	for i := range 1000 {
		c.AddNode(plantest.Node{Name: fmt.Sprint("node-", i), Product: plantest.L4, GPUs: 1 + i/999})
	}
	c.AddPod(plantest.Pod{Name: "victim", Node: "node-999", Wants: plantest.GPUs(2)})
	c.AddPod(plantest.Pod{Name: "urgent", Wants: plantest.GPUs(2), Priority: 1000})
	s.serve(c.Objects(), gpumap.Everything, "panel=pending&state=free")
	s.until("$('.find') && (scrollTo(0, 30000), scrollY > 20000)")
	s.until("$('.find').click(), true")
	s.until("(box => box?.top >= 0 && box.bottom <= innerHeight)($('[aria-label=node-999] .leaves.evict')?.getBoundingClientRect())")
	s.look("thousand")
}
