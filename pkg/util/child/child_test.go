package child

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestStop(t *testing.T) {
	for name, test := range map[string]struct {
		script string
		signal os.Signal
		want   string
	}{
		"ends well":           {"trap 'exit 0' TERM; echo ready; while :; do sleep 0.01; done", syscall.SIGTERM, ""},
		"fails when told":     {"trap 'echo torn; exit 3' TERM; echo ready; while :; do sleep 0.01; done", syscall.SIGTERM, "sh ended: exit status 3; the end of "},
		"dies of the signal":  {"echo ready; exec sleep 1000", syscall.SIGTERM, "signal: terminated"},
		"is meant to be dead": {"echo ready; exec sleep 1000", os.Kill, ""},
	} {
		t.Run(name, func(t *testing.T) {
			log := filepath.Join(t.TempDir(), "log")
			p, err := Start(exec.Command("sh", "-c", test.script), log)
			if err != nil {
				t.Fatal(err)
			}
			for Tail(log, 1) == "" { // until the trap is set
				select {
				case <-p.Ended():
					t.Fatal(p.Failure())
				default:
				}
			}
			for range 2 {
				err := p.Stop(test.signal)
				if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
					t.Errorf("stop says %v, want %q", err, test.want)
				}
			}
		})
	}
}

func TestAFailureHasTheEndOfTheLog(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	p, err := Start(exec.Command("sh", "-c", "seq 6; exit 1"), log)
	if err != nil {
		t.Fatal(err)
	}
	<-p.Ended()
	if got, want := p.Failure().Error(), "sh ended: exit status 1; the end of "+log+":\n  2\n  3\n  4\n  5\n  6"; got != want {
		t.Errorf("failure is %q, want %q", got, want)
	}
}

func TestAMissingProgramIsNamed(t *testing.T) {
	_, err := Start(exec.Command("/nonexistent/program"), filepath.Join(t.TempDir(), "log"))
	if err == nil || !strings.Contains(err.Error(), "/nonexistent/program") {
		t.Errorf("error %v", err)
	}
	if got := Tail("/nonexistent/log", 5); got != "" {
		t.Errorf("a missing log ends with %q", got)
	}
}
