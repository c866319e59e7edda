// Command mapbench measures "apportion map" and its page in headless Chromium, on a real API server
// whose nodes, pods and claims are only objects. It exits with 1 if a limit is passed. There is no
// peer, so the limits lie well above what was measured, and only a regression fails.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/heapprofiler"
	javascript "github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/prometheus/procfs"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/browser"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/busycluster"
)

func main() {
	nodes := flag.Int("nodes", 1000, "how many nodes of 8 H100 there are, each with 20 claims")
	keep := flag.Bool("keep", false, "leave the cluster and the map running until Ctrl-C")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *nodes, *keep)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "mapbench:", err)
		os.Exit(1)
	}
}

type bench struct {
	client kubernetes.Interface
	server browser.Map
	page   *browser.Page
	missed error
}

func run(ctx context.Context, nodes int, keep bool) (err error) {
	fmt.Printf("%d nodes of 8 H100, %d claims with their pods, %d pods pending; %s/%s, %d CPUs\n", nodes, nodes*busycluster.ClaimsPerNode, busycluster.PendingPods, runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	dir, err := os.MkdirTemp("", "mb-") // short, as a cluster's folder must be
	if err != nil {
		return err
	}
	central, err := cluster.StartCentral(ctx, cluster.Options{Dir: dir, Log: os.Stderr})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, central.Stop()) }()
	b := &bench{client: kubernetes.NewForConfigOrDie(central.Config)}
	if err := busycluster.Populate(ctx, b.client, busycluster.Options{Nodes: nodes}); err != nil {
		return err
	}
	if b.server, err = browser.StartMap(ctx, dir, "--kubeconfig="+central.Kubeconfig()); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.server.Stop(os.Interrupt)) }()
	if b.page, err = browser.Open(ctx, 1920, 1080); err != nil {
		return err
	}
	defer b.page.Close()
	for _, part := range []func() error{b.firstPaint, b.updates, b.memory, b.whatIf} {
		if err := part(); err != nil {
			return err
		}
	}
	if keep {
		fmt.Printf("%s#token=%s\n%s\n", b.server.URL, b.server.Token, central.Kubeconfig())
		<-ctx.Done()
	}
	return b.missed
}

// report prints a figure; a limit of 0 is none.
func (b *bench) report(what string, value, limit float64, unit string) {
	fmt.Printf("%-48s %6.0f %s", what, value, unit)
	if limit > 0 {
		if fmt.Printf("   limit %.0f", limit); value >= limit {
			b.missed = errors.Join(b.missed, errors.New(what+" is over its limit"))
		}
	}
	fmt.Println()
}

// firstPaint is from the start of a navigation to the first frame with GPUs.
func (b *bench) firstPaint() error {
	var took []float64
	for i := range 5 {
		start := time.Now()
		if err := b.page.Show(fmt.Sprintf("%s?panel=pending&run=%d#token=%s", b.server.URL, i, b.server.Token)); err != nil {
			return err
		}
		took = append(took, float64(time.Since(start).Milliseconds()))
	}
	b.report("first paint, browser and server just started", took[0], 0, "ms")
	slices.Sort(took)
	b.report("first paint, median of 5", took[2], 2000, "ms")
	return b.page.Until("$('aside li')") // Pending pods are explained.
}

// updates is from before the request that deletes a claim to the frame without it.
func (b *bench) updates() error {
	var took []float64
	for i := range busycluster.ClaimsPerNode {
		name := fmt.Sprint("serve-0-", i)
		shown := fmt.Sprintf(`$('[title*="/%s:"]')`, name)
		err, start := b.page.Until(shown), time.Now()
		if err := errors.Join(err, b.client.ResourceV1().ResourceClaims(busycluster.Team(i)).Delete(b.page, name+"-gpu", metav1.DeleteOptions{}), b.page.Until("!"+shown)); err != nil {
			return err
		}
		took = append(took, float64(time.Since(start).Milliseconds()))
	}
	slices.Sort(took)
	b.report("a deleted claim leaves the page, median of 20", took[len(took)/2], 300, "ms")
	b.report("the same, slowest", took[len(took)-1], 300, "ms")
	return nil
}

func (b *bench) memory() error {
	if err := b.page.Until("scrollBy(0, 1000), scrollY + innerHeight >= document.body.scrollHeight - 1"); err != nil {
		return err
	}
	_, collectErr := chromedp.Call(b.page, heapprofiler.CollectGarbage, cdp.Empty{})
	heap, err := chromedp.Call(b.page, javascript.GetHeapUsage, cdp.Empty{})
	b.report("live browser heap with DOM, scrolled to the end", (heap.UsedSize+heap.EmbedderHeapUsedSize+heap.BackingStorageSize)/1e6, 60, "MB")
	status, statusErr := b.status()
	b.report("server, most resident so far", float64(status.VmHWM)/1e6, 220, "MB")
	return errors.Join(collectErr, err, statusErr)
}

func (b *bench) status() (procfs.ProcStatus, error) {
	process, err := procfs.NewProc(b.server.PID())
	if err != nil {
		return procfs.ProcStatus{}, err
	}
	return process.NewStatus()
}

func (b *bench) whatIf() error {
	start := time.Now()
	err := errors.Join(b.page.Drop("{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{resources: {limits: {nvidia.com/gpu: 1}}}]}}"),
		b.page.Until("$('#verdict').innerText.includes('0 not placed')"))
	b.report("a what-if", float64(time.Since(start).Milliseconds()), 0, "ms")
	status, statusErr := b.status()
	b.report("server, most resident during it", float64(status.VmHWM)/1e6, 0, "MB")
	b.report("server, resident after it", float64(status.VmRSS)/1e6, 0, "MB")
	return errors.Join(err, statusErr)
}
