// Command versions runs the end-to-end tests on releases of Kubernetes, once as each comes
// and once with the feature gates on that Apportion uses, and writes what they found to
// docs/reference/kubernetes-versions.md. Needs root.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/internal/util/kubebugs"
)

// Files of the repository.
const (
	runsFile = "e2e/cmd/versions/runs.json"
	document = "docs/reference/kubernetes-versions.md"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := command().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "versions:", err)
		os.Exit(1)
	}
}

func command() *cobra.Command {
	var flags, results string
	root := &cobra.Command{
		Use:   "versions [RELEASE...]",
		Short: "Test on releases of Kubernetes, and write " + document,
		Long: `Runs the end-to-end tests on releases of Kubernetes, such as 1.34.4: first with the
feature gates as the release has them, then, if some that Apportion uses were off, with
those on. From what they found it writes ` + document + `. Without a release it writes the
document again. Needs root.`,
		Example: `  versions 1.34.4 1.35.4
  versions --results tests.json    # of: E2E_KUBERNETES=1.34.4 go test -json ./suite`,
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, releases []string) error {
			source, err := image.FindRepository()
			if err != nil {
				return err
			}
			var failed []error
			if results != "" {
				failed = append(failed, recordFile(source, results, flags))
			}
			for _, release := range releases {
				failed = append(failed, testRelease(cmd.Context(), source, release, flags))
			}
			return errors.Join(append(failed, write(source))...)
		},
	}
	root.CompletionOptions.DisableDefaultCmd = true
	root.Flags().StringVar(&flags, "test-flags", "", `flags for "go test" that choose tests, such as "-run=Pods -skip=Killed"; the document says that only some ran`)
	root.Flags().StringVar(&results, "results", "", `output of "go test -json", of tests that have run already`)
	return root
}

// testRelease runs the suite on a release as it comes and, if that leaves features off, once
// more with them on.
func testRelease(ctx context.Context, source, release, flags string) error {
	first, err := test(ctx, source, release, "", flags)
	if gates := first.gatesToTurnOn(); gates != "" {
		_, second := test(ctx, source, release, gates, flags)
		err = errors.Join(err, second)
	}
	if err != nil {
		return fmt.Errorf("test on Kubernetes %s: %w", release, err)
	}
	return nil
}

// gatesToTurnOn has the settings for the features that were off in a run, as flags of
// Kubernetes have them.
func (r run) gatesToTurnOn() string {
	var settings []string
	for _, f := range features {
		if on, known := r.Gates[f.gate]; f.turnOn && known && !on {
			settings = append(settings, f.gate+"=true")
		}
	}
	return strings.Join(settings, ",")
}

// test runs the suite and keeps its results. Its output is shown as it comes.
func test(ctx context.Context, source, release, gates, flags string) (run, error) {
	arguments := append([]string{"test", "-json", "-count=1", "-p=3", "-vet=off", "-timeout=90m"}, strings.Fields(flags)...)
	arguments = append(arguments, "./suite")
	if gates == "" && compare(release, kubebugs.Recommended) >= 0 { // These two need all features.
		arguments = append(arguments, "./suite/lifecycle", "./suite/install")
	}
	cmd := exec.CommandContext(ctx, "go", arguments...)
	cmd.Dir = filepath.Join(source, "e2e")
	cmd.Env = append(os.Environ(), "E2E_KUBERNETES="+release, "E2E_FEATURE_GATES="+gates)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // the tests take the cluster down
	events, err := cmd.StdoutPipe()
	if err != nil {
		return run{}, err
	}
	if err := cmd.Start(); err != nil {
		return run{}, err
	}
	found, recorded := record(source, events, flags)
	_, _ = io.Copy(io.Discard, events) // after an event that could not be read
	return found, errors.Join(recorded, cmd.Wait())
}

func recordFile(source, path, flags string) error {
	events, err := os.Open(path)
	if err != nil {
		return err
	}
	defer events.Close()
	_, err = record(source, events, flags)
	return err
}

// record keeps the results of a run in the repository.
func record(source string, events io.Reader, flags string) (run, error) {
	found, err := parse(events, os.Stdout)
	if err != nil {
		return found, err
	}
	if found.Kubernetes == "" {
		return found, errors.New("the tests did not say which version the cluster has: run TestFeaturesOfTheCluster too")
	}
	found.Flags, found.Date = flags, time.Now().UTC().Format(time.DateOnly)
	if found.Apportion, err = tested(source); err != nil {
		return found, err
	}
	runs, err := read(source)
	if err != nil {
		return found, err
	}
	data, err := json.MarshalIndent(keep(runs, found), "", "  ")
	if err != nil {
		return found, err
	}
	return found, os.WriteFile(filepath.Join(source, runsFile), append(data, '\n'), 0o644)
}

// releaseRow is a row of the manual's table of releases: the version, and its commit.
var releaseRow = regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+) \| ([0-9a-f]{7}) \|`)

// tested names the checkout's commit and the latest release before it.
func tested(source string) (string, error) {
	page, err := os.ReadFile(filepath.Join(source, "docs/compatibility.md"))
	if err != nil {
		return "", err
	}
	releases := map[string]string{}
	for _, row := range releaseRow.FindAllStringSubmatch(string(page), -1) {
		releases[row[2]] = row[1]
	}
	history, err := exec.Command("git", "-C", source, "rev-list", "HEAD").Output()
	if err != nil {
		return "", fmt.Errorf("list the commits of %s: %w", source, err)
	}
	for i, commit := range strings.Fields(string(history)) {
		if release, found := releases[commit[:7]]; found {
			if i == 0 {
				return release, nil
			}
			return fmt.Sprintf("%s, after %s", history[:7], release), nil
		}
	}
	return "", errors.New("no release is in the checkout's history: run git fetch --unshallow")
}

func read(source string) (runs []run, err error) {
	data, err := os.ReadFile(filepath.Join(source, runsFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return runs, json.Unmarshal(data, &runs)
}

func write(source string) error {
	runs, err := read(source)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(source, document), []byte(render(runs)), 0o644)
}
