package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/node/memlimit"
)

func TestAllocateChecksTheDevice(t *testing.T) {
	m, err := fakegpu.Open(machine(t, "t4"))
	if err != nil {
		t.Fatal(err)
	}
	dev := t.TempDir()
	for _, gpu := range []string{"0", visibleGPU} {
		if _, err := findDevice(m, gpu, dev); err == nil || !strings.Contains(err.Error(), "no device") {
			t.Errorf("%s without its node: %v", gpu, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dev, "nvidia0"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for gpu, want := range map[string]string{"0": "0", visibleGPU: shown(t).GPUs[0].UUID} {
		if got, err := findDevice(m, gpu, dev); err != nil || got != want {
			t.Errorf("%s with its node: %q, %v; want %q", gpu, got, err, want)
		}
	}
	if got, err := findDevice(m, "0", ""); err != nil || got != "0" {
		t.Errorf("without the check: %q, %v", got, err)
	}
	if got, err := findDevice(m, visibleGPU, ""); err == nil {
		t.Errorf("nobody looked for nodes, and found %q", got)
	}
}

func TestAllocateEndsWithItsOwnStatusWhenMemoryIsRefused(t *testing.T) {
	if _, err := memlimit.Of(os.DirFS("/"), "self"); err != nil {
		t.Skipf("the test has no cgroup: %v", err)
	}
	machine(t, "t4")
	code, stdout, stderr := call(t, "fake", "allocate", "--gpu", "0", "--device-check=false", "1Gi", "99Gi")
	if code != 3 || !strings.HasPrefix(stdout, "allocated 1Gi\nout of memory: 99Gi") || stderr != "" {
		t.Errorf("exit %d, %s%s", code, stdout, stderr)
	}
}

func TestMistakesWithAllocate(t *testing.T) {
	machine(t, "t4")
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"--gpu", "0"}, "SIZE is missing"},
		{[]string{"1Gi"}, "--gpu is missing"},
		{[]string{"--gpu", "0", "much"}, `"much" is not an amount of memory`},
		{[]string{"--gpu", "0", "--", "-1Gi"}, `"-1Gi" is not an amount of memory`},
		{[]string{"--gpu", "0", "0"}, `"0" is not an amount of memory`},
		{[]string{"--gpu", "3", "1Gi"}, `no GPU "3"`},
		{[]string{"--gpu", "0", "--sm-percent", "101"}, "--sm-percent is at most 100"},
		{[]string{"--gpu", "MIG-7", "1Gi"}, `no MIG device "MIG-7"`},
	} {
		code, stdout, stderr := call(t, append([]string{"fake", "allocate"}, test.args...)...)
		if code != exitUsage || stdout != "" || !strings.Contains(stderr, test.want) {
			t.Errorf("%v: exit %d, %s%s, want %q", test.args, code, stdout, stderr, test.want)
		}
	}
}
