package driver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"golang.org/x/sys/unix"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/node/control"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/mps"
)

// faults are the rows of the matrix. Their want is in the order of operations.
var faults = []fault{
	{name: "plugin killed", how: "halfway through the operation, then started again",
		strike: (*scene).kill, want: [5]string{works, works, works, works, works}},
	{name: "API down", how: "no request to the API server succeeds",
		strike: func(s *scene) { s.setAway(true) }, end: func(s *scene) { s.setAway(false) },
		refusal: "the API server is away", wholeNode: operations[:], want: [5]string{refused, works, works, works, waits}},
	{name: "NVML hangs", how: "its calls for the GPU do not return, for less than the 20 seconds after which [the GPU is withheld](../guides/health.md#an-nvidia-driver-that-hangs-or-refuses)",
		before: func(s *scene) { s.library = func() nvml.Interface { return hangingLibrary{s.machine.NVML(), s} } },
		strike: (*scene).beginHang, end: (*scene).endHang, wholeNode: []string{starting}, want: [5]string{waits, works, waits, works, waits}},
	{name: "one GPU lost", how: "it falls off the bus; later it is reset, and put back into use with `apportion device clear`",
		strike: (*scene).lose, end: (*scene).cure,
		refusal: "lost", want: [5]string{refused, works, works, works, works}},
	{name: "one GPU cannot be opened", how: "NVML reports an interrupt problem for it, and for every search by UUID, until it is reset",
		strike: (*scene).loseInterrupts, end: (*scene).cure,
		refusal: "interrupt problem", want: [5]string{refused, works, works, works, works}},
	{name: "record damaged", how: "the claim's record ends after 100 bytes",
		strike: (*scene).damageRecord, want: [5]string{works, works, works, works, works}},
	{name: "disk full", how: "the plugin's directory takes no more data",
		before: (*scene).mountSmallDisk, strike: (*scene).fillDisk, end: func(s *scene) { s.must(os.Remove(s.config.PluginsDir + "/filler")) },
		refusal: "no space left on device", wholeNode: operations[:], want: [5]string{refused, works, works, works, works}},
	{name: "clock back", how: "the machine's clock is set back an hour while the GPU is on probation, which ends in time",
		strike: (*scene).setClockBack, end: (*scene).passProbation, want: [5]string{works, works, works, works, works}},
	{name: "driver swapped", how: "the NVIDIA driver is unloaded after it was released, and another version is loaded",
		before: func(s *scene) { s.library = s.installedLibrary }, strike: (*scene).unloadDriver, end: (*scene).loadOtherDriver,
		refusal: "was given back for a reset or an upgrade", wholeNode: operations[:], want: [5]string{refused, works, works, works, waits}},
	{name: "MPS hung", how: "`apportion-mps` takes calls and does not answer",
		before: (*scene).serveMPS, strike: (*scene).beginHang, end: (*scene).endHang,
		compute: []string{"50"}, want: [5]string{waits, waits, waits, works, works}},
	{name: "kubelet restarted", how: "it cuts its call off, registers the driver again and repeats the call",
		strike: (*scene).restartKubelet, want: [5]string{works, works, works, works, works}},
}

// kill leaves behind what a process killed in the middle of the operation would, and starts the
// next process.
func (s *scene) kill() {
	switch s.during {
	case preparing:
		s.must(s.ask(s.first))
		s.stop()
		s.must(os.Rename(s.record(".json"), s.record(".preparing.json")))
	case unpreparing:
		s.stop()
		s.must(s.machine.DestroyMIG("", s.partitions()[0]))
		s.must(os.Remove(filepath.Join(s.config.CDIRoot, "gpu.apportion.dev-claim_"+s.first.Uid+".json")))
	case starting:
		s.start()
		s.stop()
		return // The operation starts it.
	}
	s.stop()
	s.start()
}

// record is a file of the first claim.
func (s *scene) record(suffix string) string {
	return filepath.Join(s.config.Dir(), "claims", s.first.Uid+suffix)
}

func (s *scene) damageRecord() {
	if s.during == preparing || s.during == publishing {
		s.must(s.ask(s.first))
	}
	s.must(os.Truncate(s.record(".json"), 100))
}

// hang has calls that do not return until over is closed.
type hang struct{ entered, over chan struct{} }

func (s *scene) beginHang() { s.hang.Store(&hang{make(chan struct{}, 100), make(chan struct{})}) }
func (s *scene) endHang() {
	close(s.hang.Swap(nil).over)
	s.eventually("the GPUs are known", func() bool { return len(s.driver.view.Load().Node.GPUs) > 0 })
}

// pass returns when nothing hangs.
func (s *scene) pass() {
	if h := s.hang.Load(); h != nil {
		h.entered <- struct{}{}
		<-h.over
	}
}

// hangingLibrary is an NVML that may hang when it looks for the GPU with the fault: for a claim,
// or to read it.
type hangingLibrary struct {
	nvml.Interface
	scene *scene
}

func (l hangingLibrary) DeviceGetHandleByIndex(i int) (nvml.Device, nvml.Return) {
	if i == 0 {
		l.scene.pass()
	}
	return l.Interface.DeviceGetHandleByIndex(i)
}

// serveMPS is an apportion-mps that only knows its users, and may hang.
func (s *scene) serveMPS() {
	s.must(os.MkdirAll(s.config.MPSDir(), 0o700))
	listener, err := net.Listen("unix", filepath.Join(s.config.MPSDir(), mps.SocketName))
	s.must(err)
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.pass()
		if r.Method == http.MethodPut {
			s.users.Store(r.URL.Path, true)
		} else {
			s.users.Delete(r.URL.Path)
		}
		_, _ = w.Write([]byte("null"))
	})}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	s.t.Cleanup(func() { s.must(server.Close()); <-ended })
}

func (s *scene) lose()           { s.loseWith("gpu-is-lost") }
func (s *scene) loseInterrupts() { s.loseWith("irq-issue") }

func (s *scene) loseWith(code string) {
	s.must(s.machine.LoseGPUWith("0", code))
	if s.during != starting {
		s.wantProblem(true)
	}
}

// cure resets the GPU and says that it is healthy: it would be given up after the third reset.
func (s *scene) cure() {
	s.must(s.machine.ResetGPU("0"))
	s.wantProblem(false)
	s.must(control.Client{Socket: s.config.controlSocket()}.Clear(s.t.Context(), faulty))
}

// wantProblem waits until the driver has seen that there is a problem with a GPU, or none.
func (s *scene) wantProblem(want bool) {
	s.eventually("the driver sees how the GPUs are", func() bool {
		return want == slices.ContainsFunc(s.driver.view.Load().Node.GPUs, func(gpu inventory.GPU) bool { return gpu.Problem != "" })
	})
}

// mountSmallDisk puts the driver's folder on a disk of 1 MiB.
func (s *scene) mountSmallDisk() {
	if os.Geteuid() != 0 {
		s.t.Skip("only root can mount a disk that is soon full")
	}
	s.must(unix.Mount("tmpfs", s.config.PluginsDir, "tmpfs", 0, "size=1m"))
	s.t.Cleanup(func() { s.must(unix.Unmount(s.config.PluginsDir, unix.MNT_DETACH)) })
}

func (s *scene) fillDisk() {
	if err := os.WriteFile(s.config.PluginsDir+"/filler", make([]byte, 2<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
		s.t.Fatalf("the disk is not full: %v", err)
	}
}

func (s *scene) unloadDriver() {
	s.must(s.config.Release().Ask(release.Request{Until: time.Now().Add(time.Hour)}))
	s.unload()
}

func (s *scene) loadOtherDriver() {
	version := fmt.Sprintf("590.10.%d", 10+slices.Index(operations[:], s.during))
	s.must(s.machine.SetDriverVersion(version))
	s.must(s.config.Release().End())
	if s.during != starting {
		s.eventually("the process with the old library ends", func() bool { return len(s.ended) == 1 })
		s.stop()
		s.start()
	}
	s.eventually("the new version is used", func() bool {
		node := s.driver.view.Load().Node
		return node.DriverVersion.Raw == version && node.Changing == ""
	})
}

func (s *scene) restartKubelet() {
	if s.during == preparing {
		ctx, cancel := context.WithCancel(s.t.Context())
		cut := func() { cancel() }
		s.beforeClaim.Store(&cut)
		_, err := drapb.NewDRAPluginClient(s.conn).NodePrepareResources(ctx, &drapb.NodePrepareResourcesRequest{Claims: []*drapb.Claim{s.first}})
		s.beforeClaim.Store(nil)
		if err == nil {
			s.t.Fatal("the call was not cut off")
		}
	}
	s.must(s.conn.Close())
	if s.during != starting {
		s.register()
	}
}

// setClockBack sets the clock back when the driver has just said that the GPU is healthy again.
func (s *scene) setClockBack() {
	if s.during == starting {
		s.start()
	}
	for _, step := range []struct {
		asks string
		want health.Action
	}{{"drain-p2p", health.DrainP2P}, {"", health.Probation}} {
		s.must(s.machine.UpdateCondition("0", func(c *fakegpu.Condition) { c.RecoveryAction = step.asks }))
		s.wantHealth(step.want)
	}
	if s.during == starting {
		s.stop()
	}
	s.clock.Add(-int64(time.Hour))
}

// passProbation lets the minute of probation pass, along with the reading in which the driver finds
// out that the clock was set.
func (s *scene) passProbation() {
	for range 6 {
		s.clock.Add(int64(12 * time.Second))
		// The loop takes the second event when it is done with the first, so it has read this time.
		for range 2 {
			send[follow.Event](s.t.Context(), s.active().toLoop, follow.Due{})
		}
	}
	s.wantHealth(health.None)
}

func (s *scene) wantHealth(want health.Action) {
	s.eventually("the health of the GPU is "+want.State(), func() bool {
		device, known := s.driver.view.Load().Model.Device(faulty)
		return known && device.Health.Action == want
	})
}
