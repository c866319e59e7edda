package browser_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/plantest"
)

func podText(name string, gpus int) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %q}\nspec: {containers: [{name: c, resources: {limits: {nvidia.com/gpu: %d}}}]}\n", name, gpus)
}

// enter types into an element, and presses Enter.
func (s *scene) enter(selector, text string) {
	s.Helper()
	s.until("$(%q) && ($(%[1]q).focus(), $(%[1]q).select?.(), true)", selector)
	s.press(text + kb.Enter)
}

func mistakes(s *scene) {
	const markup = "<img src=x onerror=hacked=1>"
	s.refusal = "400 (Bad Request)"
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")

	s.must(s.page.Drop("{apiVersion: apps/v1, kind: '" + markup + "', metadata: {name: '" + markup + "'}, spec: {template: {spec: {containers: [{name: c}]}}}}"))
	s.says("aside .card", `does not know the kind "`+markup+`" with the apiVersion "apps/v1"`)
	s.until("!$('aside').textContent.includes('--workload-kinds') && !$('aside img')")

	s.must(s.page.Drop(podText("a", 1) + podText("b", 1)))
	s.says("aside", "line 5 starts another object")

	s.must(s.page.Drop(podText(markup, 1)))
	s.says("#verdict.error", `the name "`+markup+`" is not valid`)
	s.until("!window.hacked && !$('aside img')")
}

func reloadAndClear(s *scene) {
	const empty = "$('textarea')?.value === '' && $('input[name=namespace]').value === ''"
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.must(s.page.Drop(podText("large", 8)))
	s.enter("input[name=namespace]", "speech")
	s.says("aside", "speech/large")

	s.must(chromedp.Do(s.page, chromedp.Reload()))
	s.until("$('textarea')?.value.includes('large') && $('input[name=namespace]').value === 'speech'")

	s.enter("#simulate + button", "")
	s.until(empty)
	s.must(chromedp.Do(s.page, chromedp.Reload()))
	s.until(empty)
}

func searchForPending(s *scene) {
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.until("!$('#found')")
	s.enter("[name=q]", "train")
	s.says("#found", "Found 1 pending pod.")
	s.look("found")
	s.enter("#found button", "")
	s.says("aside .pod", "vision/train")

	s.enter("[name=q]", "notebook")
	s.until("$$('button.gpu').length === 1 && !$('#found')")
}

func signingIn(s *scene) {
	s.refusal = "401 (Unauthorized)"
	s.before = func(w http.ResponseWriter, r *http.Request) bool {
		if strings.HasPrefix(r.URL.Path, "/api/") && r.Header.Get("Authorization") != "Bearer right" {
			w.WriteHeader(http.StatusUnauthorized)
			return false
		}
		return true
	}
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.enter("[name=token]", "wrong")
	s.says(".sign-in", "The token was refused")

	// The tab still has that token, as it has an old one after the map has restarted.
	s.must(chromedp.Do(s.page, chromedp.Reload()))
	s.until("$('.sign-in') && !$('.error')")

	s.enter("[name=token]", s.url+"/#token=right")
	s.until("$('button.gpu')")
}

// hungServer takes as long as the page waits: 45 seconds.
func hungServer(s *scene) {
	s.before = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPost && !strings.Contains(r.URL.Path, "/pending/") {
			return true
		}
		// The context ends with the connection only once the body has been read.
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			<-r.Context().Done()
		}
		return false
	}
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "panel=what-if&pod=vision/train")
	s.enter("#simulate", "")
	s.says("#verdict", "Planning")
	s.says("#verdict.error", "The map's server does not answer")
	s.until("!$('#simulate').disabled")

	s.press("p")
	s.says(".card.selected .error", "The map's server does not answer")
}

func reasonFirst(s *scene) {
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.must(s.page.Drop(podText("large", 8)))
	s.says("#verdict ~ :is(h2, ul)", "Would not fit")
	s.says("aside .card", "default/large")
	s.until("$$('aside .card').at(-1).textContent.includes('vision/train')")
	s.look("reason")
}

func focusAfterDrain(s *scene) {
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "panel=details&node=node-b")
	s.enter("#drain", "")
	s.until("document.activeElement.id === 'verdict' && $('#verdict').textContent.includes('not placed')")
}

func drainWithoutManifests(s *scene) {
	s.refusal = "400 (Bad Request)"
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "panel=what-if&node=node-b")
	s.enter("#simulate ~ button:last-of-type", "")
	s.until("document.activeElement === $('textarea') && $('textarea').value.includes('example')")
	s.enter("#simulate", "")
	s.says("aside", "default/example")

	s.must(s.page.Drop("kind: [refused"))
	s.until("$('#verdict.error')")
	s.must(chromedp.Do(s.page, chromedp.Reload()))
	s.until("$('textarea')?.value === 'kind: [refused'")

	s.press("2")
	s.enter("#drain", "")
	s.until("$('#verdict').textContent.includes('not placed') && $('textarea').value === ''")
	s.enter("#simulate + button", "")
}

func faults(s *scene) {
	c := fragmented(s.T)
	c.AddPod(plantest.Pod{Namespace: "speech", Name: "hit", Node: "node-a", Wants: plantest.Partition("1g.10gb"), OnGPUs: []int{3}})
	claims := c.Input().Claims
	partition := claims[len(claims)-1].Status.Allocation.Devices.Results[0].Device
	objects := c.Objects()
	for _, object := range objects {
		slice, isSlice := object.(*resourceapi.ResourceSlice)
		for i := 0; isSlice && i < len(slice.Spec.Devices); i++ {
			device := &slice.Spec.Devices[i]
			if *slice.Spec.NodeName == "node-a" && device.Name == partition {
				device.Taints = []resourceapi.DeviceTaint{{Key: plantest.Driver + "/health", Value: "reset", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
			} else if *slice.Spec.NodeName == "node-b" && strings.HasPrefix(device.Name, "gpu-00000000") {
				device.Taints = []resourceapi.DeviceTaint{{Key: plantest.Driver + "/health", Value: "degraded", Effect: resourceapi.DeviceTaintEffectNone}}
			}
		}
	}
	s.serve(objects, gpumap.Everything, "state=degraded")
	s.until("$$('button.gpu').length === 2 && !$('.gpu.broken') && $$('.block.faulty').length === 1 && $('.block.faulty').title.includes('speech/hit')")

	s.enter("[aria-label=node-a] button.gpu", "")
	s.says("aside dl", partition)
	s.says("aside dl code", "apportion health")
	s.until("$$('aside .card').length === 2 && $$('aside .card .error').length === 1")
	s.look("faults")

	s.enter("[aria-label=node-b] button.gpu", "")
	s.says("aside dl", "reset it after its pods have finished")
}

func doubleClick(s *scene) {
	var questions atomic.Int32
	s.before = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost {
			questions.Add(1)
		}
		return true
	}
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "panel=what-if")
	s.until("$('#simulate') && ($('#simulate').click(), $('#simulate').click(), true)")
	s.says("#verdict", "not placed")
	if questions.Load() != 1 {
		s.Errorf("it has asked %d times", questions.Load())
	}
}

func panelTop(s *scene) {
	s.must(chromedp.Do(s.page, chromedp.EmulateViewport(375, 400)))
	defer func() { s.must(chromedp.Do(s.page, chromedp.EmulateViewport(1400, 900))) }()
	s.serve(fragmented(s.T).Objects(), gpumap.Everything, "")
	s.until("($('aside').scrollTop = 50) && $('aside').scrollTop > 0")
	s.until("($('button.gpu').click(), true)")
	s.until("$('#drain') && $('aside').scrollTop === 0")
}
