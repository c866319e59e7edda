package browser_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"apportion.dev/apportion/pkg/gpumap"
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
