// Package browser runs "apportion map" and looks at its page in headless Chromium.
package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/util/child"
)

// Map is a running "apportion map".
type Map struct {
	*child.Process
	Program string
	// URL ends in a slash.
	URL, Token string
}

// StartMap starts the map with flags, and its log in a folder.
func StartMap(ctx context.Context, dir string, flags ...string) (m Map, err error) {
	if m.Program, err = cluster.Program(ctx, "apportion"); err != nil {
		return m, err
	}
	log := filepath.Join(dir, "apportion.log")
	cmd := exec.Command(m.Program, append([]string{"map", "--no-browser"}, flags...)...)
	cmd.Env = append(os.Environ(), "NO_PROXY=*", "no_proxy=*") // the cluster is on this machine
	cmd.Env = append(cmd.Env, "GOGC=25")                       // as the chart sets it
	if m.Process, err = child.Start(cmd, log); err != nil {
		return m, err
	}
	return m, cluster.Eventually(ctx, "the map says its address", func(context.Context) (bool, error) {
		said := child.Tail(log, 20)
		if found := regexp.MustCompile(`(http://\S+)#token=(\w+)`).FindStringSubmatch(said); found != nil {
			m.URL, m.Token = found[1], found[2]
		}
		return m.URL != "", errors.New(said)
	})
}

// Page is a tab in a browser of its own. Its context is for package chromedp.
type Page struct {
	context.Context
	// Close ends the browser and waits for that.
	Close func()

	mutex            sync.Mutex
	errors, requests []string
}

// Open starts Chromium, which must be in the PATH, with a window of that size in pixels.
func Open(ctx context.Context, width, height int64) (*Page, error) {
	p := &Page{}
	ctx, stop := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.DisableGPU, chromedp.Flag("no-proxy-server", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0))...)
	ctx, closeTab := chromedp.NewContext(ctx, chromedp.WithListener(p.note))
	p.Context, p.Close = ctx, func() { closeTab(); stop() }
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(width, height)); err != nil {
		p.Close()
		return nil, fmt.Errorf("start Chromium: %w; install the package chromium", err)
	}
	return p, nil
}

func (p *Page) note(event any) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		p.requests = append(p.requests, e.Request.URL)
	case *runtime.EventExceptionThrown:
		p.errors = append(p.errors, e.ExceptionDetails.Text+" "+e.ExceptionDetails.Exception.Description)
	case *runtime.EventConsoleAPICalled:
		p.errors = append(p.errors, "console."+string(e.Type))
	case *log.EventEntryAdded:
		if e.Entry.Level == "error" {
			p.errors = append(p.errors, e.Entry.Text+" "+e.Entry.URL)
		}
	}
}

// Seen is what the console has shown, and the URLs of all requests.
func (p *Page) Seen() (errors, requests []string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return slices.Clone(p.errors), slices.Clone(p.requests)
}

// Eval gives the value of JavaScript, or of its promise. It may use $ and $$, as in a console.
func Eval[T any](p *Page, expression string) (T, error) {
	ctx, cancel := context.WithTimeout(p, cluster.Patience)
	defer cancel()
	const helpers = "const $ = s => document.querySelector(s), $$ = s => [...document.querySelectorAll(s)];"
	return chromedp.Run(ctx, chromedp.Evaluate[T]("{"+helpers+expression+"\n}", chromedp.EvalAwaitPromise))
}

// Until waits for a frame in which an expression is true, and until that is painted.
func (p *Page) Until(expression string) error {
	_, err := Eval[bool](p, "(async () => { do await new Promise(requestAnimationFrame); while (!("+expression+")); await new Promise(r => setTimeout(r)); return true; })()")
	if err != nil {
		text, textErr := Eval[string](p, "document.body.innerText.slice(0, 3000)")
		console, _ := p.Seen()
		return fmt.Errorf("wait for %s: %w; the console has %q and the page %q", expression, errors.Join(err, textErr), console, text)
	}
	return nil
}

// Show goes to an address and waits for GPUs.
func (p *Page) Show(url string) error {
	if err := chromedp.Do(p, chromedp.Navigate(url)); err != nil {
		return err
	}
	return p.Until("$('button.gpu')")
}

// Drop drops a file of manifests on the page, and waits for the answer.
func (p *Page) Drop(manifests string) error {
	_, err := Eval[bool](p, fmt.Sprintf(`const dataTransfer = new DataTransfer(); dataTransfer.items.add(new File([%q], 'dropped.yaml'));
		document.body.dispatchEvent(new DragEvent('drop', {dataTransfer, bubbles: true}))`, manifests))
	if err != nil {
		return err
	}
	return p.Until(fmt.Sprintf("$('textarea')?.value === %q && !$('#simulate').disabled", manifests))
}
