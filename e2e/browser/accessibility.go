package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const axeVersion = "4.14.2"

// Axe is the script of axe-core, which checks a page's accessibility.
type Axe string

// FetchAxe installs axe-core into a folder with npm.
func FetchAxe(ctx context.Context, dir string) (Axe, error) {
	if output, err := exec.CommandContext(ctx, "npm", "install", "--prefix", dir, "--ignore-scripts", "--no-audit", "axe-core@"+axeVersion).CombinedOutput(); err != nil {
		return "", fmt.Errorf("fetch axe-core: %w: %s", err, output)
	}
	script, err := os.ReadFile(filepath.Join(dir, "node_modules/axe-core/axe.min.js"))
	return Axe(script), err
}

// Violations looks at a page as it is, in both themes.
func (axe Axe) Violations(p *Page) ([]string, error) {
	return Eval[[]string](p, string(axe)+`;(async () => {
		const all = [];
		for (const theme of ['dark', 'light']) {
			document.documentElement.style.colorScheme = theme;
			all.push(...(await axe.run()).violations.map(v => [theme, v.id, v.nodes[0].html, v.nodes[0].failureSummary].join(': ')));
		}
		document.documentElement.style.colorScheme = '';
		return all;
	})()`)
}
