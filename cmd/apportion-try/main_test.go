package main

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"apportion.dev/apportion/cmd/internal/command"
)

func TestAWrongCallGetsOneLineAndItsStatus(t *testing.T) {
	t.Chdir(t.TempDir())

	for _, test := range []struct {
		arguments, want string
		status          int
	}{
		{"--gpu=1", "--gpu is for this machine's own GPUs: add --real", 2},
		{"--busy", "--busy is for", 2},
		{"--partition", "--partition is for", 2},
		{"--driver-root=.", "--driver-root is for", 2},
		{"--real --driver-root=. own.yaml", `leave out "own.yaml"`, 2},
		{"own.yaml", "own.yaml", 2},
		// The default file is missing beside a test's program.
		{"--real=false", "/pods.yaml", 2},
	} {
		var stderr strings.Builder
		status := command.Execute(t.Context(), newCommand(), strings.Fields(test.arguments), &stderr)

		if got := stderr.String(); status != test.status || !strings.Contains(got, test.want) || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: got the status %d and %q, want %d and one line with %q", test.arguments, status, got, test.status, test.want)
		}
	}
}

func TestAnErrorAfterCtrlCIsNotPrinted(t *testing.T) {
	ctx, pressCtrlC := context.WithCancel(t.Context())
	pressCtrlC()

	var stderr strings.Builder
	if status := command.Execute(ctx, newCommand(), []string{"own.yaml"}, &stderr); status != 130 || stderr.Len() > 0 {
		t.Errorf("got the status %d and %q, want 130 and nothing", status, &stderr)
	}
}

func TestAMachineWithoutADriverStillGetsAReport(t *testing.T) {
	t.Chdir(t.TempDir())
	status := command.Execute(t.Context(), newCommand(), []string{"--real", "--driver-root=."}, io.Discard)

	files, err := os.ReadDir(".")
	if status != 1 || len(files) != 1 {
		t.Fatalf("the status is %d, and the files are %v (%v)", status, files, err)
	}
	if report, err := os.ReadFile(files[0].Name()); !strings.Contains(string(report), "no NVIDIA driver") {
		t.Errorf("the report is %q (%v)", report, err)
	}
}
