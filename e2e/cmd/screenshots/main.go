// Command screenshots makes the README's pictures of the map, from the cluster that
// "make demo DEMO_CLUSTER=local" has started. For as long as it runs, that has a second team, load
// on its fake GPUs, and one GPU that is lost.
package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/signal"

	"github.com/chromedp/chromedp"

	"apportion.dev/apportion/e2e/browser"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

//go:embed scene.yaml
var scene []byte

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "screenshots:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	c, err := cluster.Up(ctx, cluster.Options{Nodes: cluster.DemoNodes, Log: os.Stderr}) // finds it running
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "screenshots-")
	if err != nil {
		return err
	}
	defer func() {
		_, deleteErr := c.RunKubectl(context.WithoutCancel(ctx), scene, "delete", "-f", "-")
		err = errors.Join(err, deleteErr, os.RemoveAll(dir))
	}()
	if err := c.Apply(ctx, scene); err != nil {
		return err
	}
	if _, err := c.RunKubectl(ctx, nil, "rollout", "status", "--namespace=research", "--timeout=3m", "deployment/embed"); err != nil {
		return err
	}
	m, err := browser.StartMap(ctx, dir, "--kubeconfig="+c.Kubeconfig(), "--instance-types=../demo/simulate/types.yaml")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Stop(os.Interrupt)) }()
	page, err := browser.Open(ctx, 1400, 660)
	if err != nil {
		return err
	}
	defer page.Close()
	if err := page.Show(m.URL + "#token=" + m.Token); err != nil {
		return err
	}
	undo, err := enliven(c, page)
	defer func() {
		for _, step := range undo {
			err = errors.Join(err, step())
		}
	}()
	if err != nil {
		return err
	}
	return shoot(page, m.URL)
}

// enliven loses a GPU, and puts load on most of those that are held whole.
func enliven(c *cluster.Cluster, page *browser.Page) (undo []func() error, _ error) {
	for n, node := range c.Nodes() {
		machine, summary, err := workload.Machine(node)
		for i := 0; i < len(summary.GPUs) && err == nil; i++ {
			uuid, held := summary.GPUs[i].UUID, false
			if n == 0 && i == len(summary.GPUs)-1 {
				err, undo = machine.LoseGPU(uuid), append(undo, func() error { return machine.RestoreGPU(uuid) })
			} else if held, err = browser.Eval[bool](page, "!!$('[data-uuid="+uuid+"] [title*=whole]')"); held && i != 2 {
				err = machine.SetLoad(uuid, fakegpu.Load{GPUPercent: uint32(97 - 9*i - 4*n), MemoryBytes: uint64(36-3*i) << 30})
				undo = append(undo, func() error { return machine.SetLoad(uuid, fakegpu.Load{}) })
			}
		}
		if err != nil {
			return undo, err
		}
	}
	return undo, page.Until(`$('.gpu.broken') && $$('.caption b').some(b => /\d\d%/.test(b.innerText))`)
}

func shoot(page *browser.Page, url string) error {
	manifests, err := os.ReadFile("../demo/simulate/fractions/fractions.yaml")
	if err != nil {
		return err
	}
	for _, shot := range []struct {
		name, view string
		prepare    func() error
	}{
		{"light", "?theme=light", func() error {
			return errors.Join(chromedp.Do(page, chromedp.Click(chromedp.CSS(`[title^="research/"]`))), page.Until("$('.lit')"))
		}},
		{"what-if", "?theme=light", func() error { return page.Drop(string(manifests)) }},
	} {
		if err := errors.Join(page.Show(url+shot.view), shot.prepare()); err != nil {
			return err
		}
		picture, err := chromedp.Run(page, chromedp.CaptureScreenshot())
		if err == nil {
			err = os.WriteFile("../docs/images/map-"+shot.name+".png", picture, 0o644)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
