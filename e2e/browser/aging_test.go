package browser_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/plantest"
)

func oldAnswer(s *scene) {
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.must(s.page.Drop("{apiVersion: v1, kind: ConfigMap, metadata: {name: c}}"))
	s.says("#verdict", "Your pods: 0 on nodes that exist")
	s.until("!$('.outdated')")

	s.must(s.client.Tracker().Add(&corev1.Namespace{Name: "new"}))
	s.says(".outdated", "the cluster has changed since")
	s.until("$('textarea').focus(), true")
	s.press("#")
	s.says(".outdated", "the question has changed since")
}

func becomesOverdue(s *scene) {
	c := plantest.New(s.T)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	c.AddPod(plantest.Pod{Name: "stuck", Node: "a", Wants: plantest.GPUs(1), Edit: func(pod *corev1.Pod) {
		pod.DeletionTimestamp = new(metav1.NewTime(time.Now().Add(15*time.Second - 5*time.Minute)))
	}})
	c.AddPod(plantest.Pod{Name: "waits", Wants: plantest.GPUs(1)})
	s.serve(c.Objects(), gpumap.Everything, "panel=pending&pod=default/waits")
	s.says("aside", "Wait: pods that are terminating on a")
	s.says("aside", "past its grace period")
}

func exactNames(s *scene) {
	c := plantest.New(s.T)
	for _, n := range []string{"1", "10"} {
		c.AddNode(plantest.Node{Name: "node-" + n, GPUs: 1})
		c.AddPod(plantest.Pod{Namespace: "serving", Name: "web-" + n, Node: "node-" + n, Wants: plantest.GPUs(1)})
	}
	s.serve(c.Objects(), gpumap.Everything, "q=serving/web-10")
	s.until("$$('.node').length === 1 && $('[aria-label=node-10]')")

	for _, name := range []string{"web-1", "node-1"} {
		s.must(chromedp.Do(s.page, chromedp.Navigate(s.url+"/?")))
		s.until("$$('.node').length === 2 && ($('[aria-label=node-1] button.gpu').click(), true)")
		s.until("$$('aside .link').some(link => link.textContent === %q && (link.click(), true))", name)
		s.until("$$('.node').length === 1 && $('[aria-label=node-1]')")
	}
}

func windows(s *scene) {
	c := fragmented(s.T)
	for n := range 12 {
		c.AddNode(plantest.Node{Name: fmt.Sprint("spare-", n), GPUs: 4})
	}
	s.serve(c.Objects(), gpumap.Everything, "")
	defer func() { s.must(chromedp.Do(s.page, chromedp.EmulateViewport(1400, 900))) }()

	s.must(chromedp.Do(s.page, chromedp.EmulateViewport(1280, 800)))
	s.until("$('.figures').append(...$$('.figure').slice(0, 8 - $$('.figure').length).map(figure => figure.cloneNode(true))), true")
	s.until("new Set($$('.figure').map(figure => figure.offsetTop)).size === 1")

	s.must(chromedp.Do(s.page, chromedp.EmulateViewport(700, 800)))
	s.press("g" + strings.Repeat(kb.ArrowDown, 12))
	for range 12 {
		s.press(kb.ArrowUp)
		s.until("document.activeElement.getBoundingClientRect().top >= $('aside').getBoundingClientRect().bottom")
	}
}
