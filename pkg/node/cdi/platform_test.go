package cdi

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"tags.cncf.io/container-device-interface/specs-go"
)

// rearranged is a fixture in whose root directory a shell script has run.
func rearranged(t *testing.T, script string) *fixture {
	t.Helper()
	f := searchingFixture(t, "host")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = f.machine.DriverRoot()
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return f
}

func TestNixOSHasItsDriverAndLdconfigInTheStore(t *testing.T) {
	f := rearranged(t, `mkdir -p nix/store/driver nix/store/graphics/lib nix/store/system/sw/bin run
mv usr/lib/*-linux-gnu nix/store/driver/lib
for file in nix/store/driver/lib/*; do ln -s /$file nix/store/graphics/lib; done
touch nix/store/system/sw/bin/ldconfig
ln -s /nix/store/graphics run/opengl-driver
ln -s /nix/store/system run/current-system`)

	if got := f.hostPaths(t)["libcuda.so.580.95.05"]; got != "/nix/store/driver/lib/libcuda.so.580.95.05" {
		t.Errorf("libcuda comes from %q", got)
	}
	spec, _ := f.write(t, f.gpus[0])
	if !slices.ContainsFunc(spec.ContainerEdits.Hooks, func(h *specs.Hook) bool {
		return strings.Contains(strings.Join(h.Args, " "), "update-ldcache --ldconfig-path /run/current-system/sw/bin/ldconfig")
	}) {
		t.Error("no hook runs the ldconfig of NixOS")
	}
}

func TestAnUnsupportedPlatformExplainsAFailureButCausesNone(t *testing.T) {
	for platform, file := range map[string]string{"WSL2": "dev/dxg", "Jetson": "etc/nv_tegra_release"} {
		f := rearranged(t, "mkdir -p etc; touch "+file)
		if err := f.Probe(t.Context(), f.gpus[0]); err != nil {
			t.Errorf("%s, with a driver that works: %v", platform, err)
		}

		f = rearranged(t, "mkdir -p etc; rm dev/nvidiactl; touch "+file)
		if err := f.Probe(t.Context(), f.gpus[0]); err == nil || !strings.HasSuffix(err.Error(), platform+", which Apportion does not support") {
			t.Errorf("%s: got %v", platform, err)
		}
	}
}

func TestADriverWithoutLibcudaIsNoticed(t *testing.T) {
	for script, want := range map[string]bool{"true": false, "rm usr/lib/*/libcuda.so*": true} {
		if got := rearranged(t, script).LacksCUDA(t.Context()); got != want {
			t.Errorf("after %q: got %t", script, got)
		}
	}
}
