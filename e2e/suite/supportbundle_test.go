package suite

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestASupportBundleDescribesANode(t *testing.T) {
	dir := t.TempDir()
	archive := filepath.Join(dir, "bundle.tar.gz")
	if output, status := apportion(t, string(newChecker(t)), "support-bundle", "node-a", "--file", archive); status != 0 || output != archive+"\n" {
		t.Fatalf("status %d, output %q", status, output)
	}
	if output, err := exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", dir, "--strip-components=1").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, output)
	}
	read := func(pattern string) string {
		t.Helper()
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		var all []byte
		for _, file := range files {
			content, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, content...)
		}
		return string(all)
	}
	_, machine := node(t, "node-a")
	gpu := summary(t, machine).GPUs[0].UUID
	for pattern, want := range map[string]string{
		"versions.yaml":                    "kubernetes: v1.",
		"doctor.txt":                       "node-a",
		"gpunodes.yaml":                    "name: node-b",
		"events.yaml":                      "involvedObject:",
		"nodes/node-a/node.yaml":           "containerRuntimeVersion: containerd",
		"nodes/node-a/inventory.yaml":      gpu,
		"nodes/node-a/resourceslices.yaml": gpu,
		"logs/*/*/plugin.log":              `"Listening" service="metrics"`,
	} {
		if !strings.Contains(read(pattern), want) {
			t.Errorf("%s lacks %q", pattern, want)
		}
	}
	var result struct{ Passed bool }
	if err := json.Unmarshal([]byte(read("check.json")), &result); err != nil || !result.Passed {
		t.Errorf("the check did not pass: %v\n%s", err, read("check.json"))
	}
	// The kubelet keeps the log of a container's last run only for a while.
	for line := range strings.Lines(read("missing.txt")) {
		if !strings.Contains(line, ".previous.log") {
			t.Errorf("missing: %s", line)
		}
	}
	if strings.Contains(read("*.yaml"), "GOMAXPROCS") || read("nodes/node-b/*") != "" {
		t.Error("the bundle has a pod's environment, or another node")
	}
}
