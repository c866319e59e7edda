package manual

import (
	"context"
	"os"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
)

// rehearseAFailure follows the last section of the health guide. The page shows no output, and its
// commands depend on each other, so [follow] cannot run them.
func rehearseAFailure(t *testing.T) {
	text, err := os.ReadFile("../../../docs/guides/health.md")
	must(t, err)
	command := func(part string) string {
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, part) {
				return line
			}
		}
		t.Fatalf("the page has no command with %q", part)
		return ""
	}

	findPod := strings.Replace(command("POD=$("), "=NODE", "=node-a", 1)
	lose := findPod + command("lose-gpu --gpu")
	waitFor := func(gpus int, state string) {
		health := page.Step{Command: findPod + command("-- apportion health"), Text: strings.Repeat("... "+state+" ...\n", gpus)}
		must(t, cluster.Eventually(t.Context(), "the state "+state, func(ctx context.Context) (bool, error) {
			err := run(ctx, "", health)
			return err == nil, err
		}))
	}

	must(t, run(t.Context(), "", page.Step{Command: lose}))
	waitFor(1, "Lost")

	must(t, run(t.Context(), "", page.Step{Command: strings.Replace(lose, "lose-gpu", "restore-gpu", 1)}))
	waitFor(1, "Probation")
	waitFor(2, "Healthy")
}
