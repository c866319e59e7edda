package container

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	cdi "tags.cncf.io/container-device-interface/specs-go"
)

// findAmong looks for a runtime among scripts, of which an empty one is not installed. A script is
// called as: --root=STATE run --bundle BUNDLE NAME.
func findAmong(t *testing.T, scripts ...string) (*Runtime, error) {
	t.Helper()
	before := runtimes
	t.Cleanup(func() { runtimes = before })

	runtimes = nil
	for _, script := range scripts {
		path := filepath.Join(t.TempDir(), "runtime")
		runtimes = append(runtimes, path)
		if script == "" {
			continue
		}
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return Find(t.Context(), t.TempDir(), "/bin/sh")
}

const refusing = "echo no user namespaces >&2; exit 1"

func TestTheFirstRuntimeThatWorksGetsTheSpecAndTheCLibrary(t *testing.T) {
	runtime, err := findAmong(t, "", refusing, `cat "$4/config.json"`)
	if err != nil {
		t.Fatal(err)
	}

	output, err := runtime.Run(t.Context(), []cdi.ContainerEdits{{Env: []string{"FROM=spec"}}})
	var config oci.Spec
	if err != nil || json.Unmarshal(output, &config) != nil {
		t.Fatalf("got %q, %v", output, err)
	}

	if !slices.Contains(config.Process.Env, "FROM=spec") {
		t.Errorf("the environment is %q", config.Process.Env)
	}
	// libcuda needs libm, although the program does not.
	for _, file := range []string{"/ld-linux", "/libc.so.6", "/libm.so.6"} {
		if !slices.ContainsFunc(config.Mounts, func(m oci.Mount) bool { return strings.Contains(m.Destination, file) }) {
			t.Errorf("%s is not among the mounts %v", file, config.Mounts)
		}
	}
	if mapped := len(config.Linux.UIDMappings) > 0; mapped == (os.Geteuid() == 0) {
		t.Errorf("user %d gets the mappings %v", os.Geteuid(), config.Linux.UIDMappings)
	}
}

func TestTheReasonWhyNoContainerStartsIsNamed(t *testing.T) {
	for script, want := range map[string]string{"": "neither runc nor crun is installed", refusing: "no user namespaces"} {
		if _, err := findAmong(t, script); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTheContainerOfAKilledRuntimeIsDeleted(t *testing.T) {
	deleted := filepath.Join(t.TempDir(), "deleted")

	_, err := findAmong(t, `[ "$2" = run ] || exec touch `+deleted+`; mkdir -p "${1#--root=}/$5"; kill -KILL $$`)

	if _, missing := os.Stat(deleted); err == nil || missing != nil {
		t.Errorf("got %v and %v, want a failure and a deleted container", err, missing)
	}
}

func TestAProgramThatFailsKeepsItsOutputAndItsReason(t *testing.T) {
	output, err := Output(t.Context(), []string{"REASON=no device"}, "/bin/sh", "-c", `echo partial; echo "$REASON" >&2; exit 3`)

	if string(output) != "partial\n" || err == nil || !strings.HasSuffix(err.Error(), "exit status 3: no device") {
		t.Errorf("got %q, %v", output, err)
	}
}
