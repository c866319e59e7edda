package driver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/control"
)

func (r *rig) wantDriverRoot(want string) {
	r.t.Helper()
	r.eventually("the GPUNode's driver root is "+want, func() bool {
		s, err := control.Client{Socket: r.config.controlSocket()}.Status(r.t.Context())
		return err == nil && s.DriverRoot == want
	})
}

func TestADriverThatAppearsLaterAndThenMovesIsFound(t *testing.T) {
	r := newStoppedRig(t, nil)
	var err error
	r.machine, err = fakegpu.Create(filepath.Join(t.TempDir(), "machine"), fakegpu.Spec{Node: "node-a", GPUs: []string{"t4"}, Layout: fakeroot.LayoutGKE})
	r.must(err)
	r.must(r.machine.SetDriverVersion("none"))
	node := r.machine.DriverRoot()
	r.config.DriverRoot, r.config.HostDriverRoot, r.config.FindDriverRoot, r.config.Probe = node, "/", true, true
	r.library = func() nvml.Interface {
		library := r.installedLibrary().(*inventory.Library)
		library.FindRoot = true
		return library
	}
	r.start()
	r.wantLine("Driver 0 DriverUnusable")
	r.wantDriverRoot("")

	r.must(r.machine.SetDriverVersion("580.95.05"))
	r.wantLine("Ready 1 ")
	r.wantDriverRoot("/home/kubernetes/bin/nvidia")
	if got := r.prepare(r.claimOf("c", r.published(1)[0].Name, "15Gi"))["c"]; got.Error != "" {
		t.Fatal(got.Error)
	}
	wantLibrariesFrom := func(dir string) {
		r.eventually("the claim's libcuda comes from "+dir, func() bool {
			spec, err := os.ReadFile(filepath.Join(r.config.CDIRoot, "gpu.apportion.dev-claim_c.json"))
			return err == nil && strings.Contains(string(spec), `"hostPath":"`+dir+`/libcuda.so.580.95.05"`)
		})
	}
	wantLibrariesFrom("/home/kubernetes/bin/nvidia/lib64")

	r.must(os.Mkdir(node+"/opt", 0o755))
	r.must(os.Rename(node+"/home/kubernetes/bin/nvidia", node+"/opt/nvidia"))
	r.wantDriverRoot("/opt/nvidia")
	wantLibrariesFrom("/opt/nvidia/lib64")

	// A preferred root appears, and nothing changes in the one that is in use.
	r.must(os.CopyFS(node+"/home/kubernetes/bin/new", os.DirFS(node+"/opt/nvidia")))
	r.must(os.Rename(node+"/home/kubernetes/bin/new", node+"/home/kubernetes/bin/nvidia"))
	r.wantDriverRoot("/home/kubernetes/bin/nvidia")
	wantLibrariesFrom("/home/kubernetes/bin/nvidia/lib64")
}
