// Command screenshots takes the README's picture of the map, from what "make try" shows for
// demo/try/teams.yaml. Run it with "make screenshots".
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/chromedp/chromedp"

	"apportion.dev/apportion/e2e/browser"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/util/child"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "screenshots:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "screenshots-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	// The map is served only in a terminal, which script provides.
	log := filepath.Join(dir, "try.log")
	try, err := child.Start(exec.Command("script", "--quiet", "--flush", "--command", "exec ../bin/apportion-try ../demo/try/teams.yaml", "/dev/null"), log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, try.Stop(syscall.SIGTERM)) }()

	var address string
	err = cluster.Eventually(ctx, "the map says its address", func(context.Context) (bool, error) {
		said := child.Tail(log, 20)
		address = regexp.MustCompile(`http://\S+#token=\w+`).FindString(said)
		return address != "", errors.New(said)
	})
	if err != nil {
		return err
	}
	return shoot(ctx, address)
}

func shoot(ctx context.Context, address string) error {
	page, err := browser.Open(ctx, 1400, 660)
	if err != nil {
		return err
	}
	defer page.Close()

	if err := page.Show(address); err != nil {
		return err
	}
	for _, condition := range []string{
		`document.documentElement.style.colorScheme = 'light'`,
		`$$('.caption b').filter(b => /[1-9]\d%/.test(b.innerText)).length >= 4`,
	} {
		if err := page.Until(condition); err != nil {
			return err
		}
	}

	if err := errors.Join(chromedp.Do(page, chromedp.KeyEvent("p")), page.Until(`$('aside')?.innerText.includes('Searched') && (document.activeElement.blur(), true)`)); err != nil {
		return err
	}
	picture, err := chromedp.Run(page, chromedp.CaptureScreenshot())
	if err != nil {
		return err
	}
	return os.WriteFile("../docs/images/map-light.png", picture, 0o644)
}
