package try

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/build/release"
)

// newcomer runs commands in a directory outside the checkout, without root and without Go.
type newcomer struct{ home string }

func (n newcomer) command(t *testing.T, argv ...string) *exec.Cmd {
	t.Helper()
	if os.Getuid() == 0 {
		argv = append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}, argv...)
	}

	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = n.home
	cmd.Env = []string{"PATH=/usr/bin:/bin", "HOME=" + n.home}
	return cmd
}

func (n newcomer) run(t *testing.T, argv ...string) []byte {
	t.Helper()
	output, err := n.command(t, argv...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v: %s", argv, err, output)
	}
	return output
}

func TestAReleasesArchiveNeedsNoCheckout(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	root, err := filepath.Abs("../..")
	must(t, err)
	home, err := os.MkdirTemp("", "a home ") // Other users cannot enter t.TempDir.
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(home)) })
	must(t, os.Chmod(home, 0o777))

	source := release.Source{Root: root, Version: "1.2.3", Archs: []string{runtime.GOARCH}, Progress: t.Output()}
	must(t, release.WriteFiles(t.Context(), source, nil, filepath.Join(home, "downloads")))
	user := newcomer{home}
	name := "apportion-1.2.3-linux-" + runtime.GOARCH
	user.run(t, "tar", "-xzf", "downloads/"+name+".tar.gz")
	try := filepath.Join(home, name, "apportion-try")

	wantLines(t, user.run(t, try, "--version"), `^apportion-try version 1\.2\.3$`)
	wantLines(t, user.run(t, try, name+"/share.yaml"), `^node-a .* share +19Gi .* model +Running`, `^devices .*/dev/nvidia\d`)

	m := newMachine(t, filepath.Dir(try), "rtx-4090")
	start := time.Now()
	wantLines(t, m.run(t, m.command(t), 0), `^17 passed, 0 failed, 0 not run`)
	t.Logf("--real took %s", time.Since(start))

	// Without a file it runs the sample pods, from whichever directory.
	cmd := user.command(t, try)
	terminal := onTerminal(t, cmd)
	var printed strings.Builder
	served := false
	for lines := bufio.NewScanner(terminal); lines.Scan(); {
		printed.WriteString(lines.Text() + "\n")
		_, link, _ := strings.Cut(lines.Text(), "The map is at ")
		address, token, isMap := strings.Cut(link, "#token=")
		if !isMap {
			continue
		}

		wantMap(t, address, token)
		served = true
		_, err := terminal.WriteString("\x03")
		must(t, err)
	}
	if err := cmd.Wait(); err != nil || !served {
		t.Errorf("it ended with %v, and the map was served: %t\n%s", err, served, &printed)
	}
}
