package driver

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/control"
)

// wantLine waits for the columns STAGE, HEALTHY and BLOCKED-BY of "kubectl get gpunodes".
func (r *rig) wantLine(want string) {
	r.t.Helper()
	last := ""
	r.eventually("the node's line is "+want, func() bool {
		s, err := control.Client{Socket: r.config.controlSocket()}.Status(r.t.Context())
		if line := fmt.Sprintf("%s %d %s", s.Stage, s.HealthyGPUs, s.BlockedBy); line != last {
			r.t.Log(line, s.Problem(), err)
			last = line
		}
		return last == want
	})
}

// Faults that the node recovers from by itself leave it ready. Reporting a dead plugin is the
// operator's job.
func TestEachFaultOfTheMatrixIsOneLineOfTheGPUNode(t *testing.T) {
	const ready = "Ready 2 "
	lines := map[string]string{
		"plugin killed": ready, "record damaged": ready, "kubelet restarted": ready,
		"API down": "Slices 3 NotPublished", "NVML hangs": "Driver 1 NVMLNotAnswering", "one GPU lost": "Hardware 1 GPUUnhealthy",
		"one GPU cannot be opened": "Hardware 1 GPUUnhealthy", "disk full": "Probe 2 DiskNotWritable", "clock back": "Hardware 1 GPUOnProbation", "driver swapped": "Driver 2 DriverReleased",
		"MPS hung": "Probe 2 MPSNotAnswering", "a device node is gone": "Probe 2 CDISpecFailed",
	}
	for _, f := range append(slices.Clone(faults), fault{name: "a device node is gone", strike: func(s *scene) { s.must(os.Remove(s.config.DriverRoot + "/dev/nvidiactl")) }}) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			s := &scene{fault: f, during: holding, rig: newStoppedRig(t, nil, "t4", "t4")}
			if f.name == "clock back" || f.name == "one GPU lost" || f.name == "one GPU cannot be opened" {
				s.rig = newStoppedRig(t, nil, "h100-sxm5-80gb", "t4")
			}
			s.config.Probe = true
			if f.name == "NVML hangs" {
				s.hangCheckInterval = 100 * time.Millisecond
			}
			if f.before != nil {
				f.before(s)
			}
			s.start()
			s.wantLine(ready)
			if f.name == "record damaged" {
				s.first = s.claimOf("first", s.published(2)[0].Name, "15Gi")
				s.must(s.ask(s.first))
			}
			s.eventually("devices are published", func() bool { return len(s.devices()) > 0 })
			f.strike(s)
			after := ready
			if f.name == "API down" {
				_, err := s.machine.AddGPU("t4", 2)
				s.must(err)
				after = "Ready 3 "
			}
			s.active().prober.wake()
			s.wantLine(lines[f.name])
			if f.end != nil {
				f.end(s)
				s.active().prober.wake()
				s.wantLine(after)
			}
		})
	}
}

func TestClaimsBlockOnlyANodeThatIsBeingEmptied(t *testing.T) {
	r := newRigConfigured(t, nil, func(c *Config) { c.Probe = true }, "t4")
	claim := r.claimOf("c", r.published(1)[0].Name, "15Gi")
	r.prepare(claim)
	r.wantLine("Ready 1 ")
	r.updateNode(func(n *corev1.Node) { n.Annotations = map[string]string{"apportion.dev/driver-upgrade": "{}"} })
	r.wantLine("Ready 1 claim team/claim-c")
	r.unprepare(claim)
	r.wantLine("Ready 1 ")
}

func TestANodeWithoutGPUsAndOneWithoutADriver(t *testing.T) {
	newRig(t).wantLine("Hardware 0 NoGPUs")
	r := newStoppedRig(t, nil, "t4")
	if err := r.machine.SetDriverVersion("none"); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.wantLine("Driver 0 DriverUnusable")
}

func TestAPluginReportsThatItWasStoppedOrHasFailed(t *testing.T) {
	r := newRig(t, "t4")
	r.published(1)
	r.stop()
	if why := r.reported.Load(); why == nil || why.Reason != "PluginStopped" {
		t.Errorf("after a stop the report is %v", why)
	}
	r.config.LimitHookPath = r.config.CDIRoot + "/missing"
	if err := New(r.config, Providers{ReportEnd: r.reportEnd}).Run(t.Context()); err == nil {
		t.Error("the driver runs without its hook")
	}
	if why := r.reported.Load(); why == nil || why.Reason != "PluginFailed" || !strings.Contains(why.Message, "--limit-hook-path") {
		t.Errorf("after a failure the report is %v", why)
	}
}

func TestADeletedGPUNodeIsWrittenAgainAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes atomic.Int32
		w := gpuNodeWriter{
			node: &nodeObject{}, status: func() fleet.GPUNodeStatus { return fleet.GPUNodeStatus{GPUs: 1} },
			write:  func(context.Context, *corev1.Node, fleet.GPUNodeStatus) error { writes.Add(1); return nil },
			follow: func(_ context.Context, _ string, deleted func()) { time.Sleep(time.Minute); deleted() },
		}
		w.node.Store(&corev1.Node{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute+5*time.Second)
		defer cancel()
		w.run(ctx)
		if got := writes.Load(); got != 2 {
			t.Errorf("it was written %d times, want at the start and after the deletion", got)
		}
	})
}

// wantUsage waits for the columns FREE and USED of "kubectl get gpunodes".
func (r *rig) wantUsage(free int32, used string) {
	r.t.Helper()
	want := fleet.GPUUsage{FreeGPUs: free, UsedGPUs: used}
	r.eventually(fmt.Sprintf("the usage is %+v", want), func() bool {
		got := r.active().reporter.status().Usage
		return got != nil && *got == want
	})
}

func TestTheGPUNodeCountsFreeAndUsedGPUs(t *testing.T) {
	r := newOwnershipRig(t, nil, "t4", "t4", "t4")
	gpus := r.published(3)
	r.wantUsage(3, "0.00")

	// A T4 has 15Gi.
	share := r.claimOf("share", gpus[0].Name, "3Gi")
	r.mustPrepare(share)
	r.mustPrepare(r.claimOf("whole", gpus[1].Name, "15Gi"))
	r.wantUsage(1, "1.20")

	r.updateNode(func(n *corev1.Node) { n.Spec.Unschedulable = true })
	r.wantUsage(0, "1.20")
	r.updateNode(func(n *corev1.Node) { n.Spec.Unschedulable = false })
	r.wantUsage(1, "1.20")
	r.cordon(gpus[2].Name, time.Minute)
	r.wantUsage(0, "1.20")

	if err := r.machine.LoseGPU(*gpus[1].Attributes["uuid"].StringValue); err != nil {
		t.Fatal(err)
	}
	r.wantUsage(0, "0.20")
	r.unprepare(share)
	r.wantUsage(1, "0.00")
}

func TestAPluginThatDoesNotFollowOwnersReportsNoUsage(t *testing.T) {
	r := newRig(t, "t4")
	r.published(1)
	r.eventually("the Node is known", func() bool { return r.active().node.Load() != nil })
	if usage := r.active().reporter.status().Usage; usage != nil {
		t.Errorf("the usage is %+v", usage)
	}
}

func TestUsageIsWrittenAtMostEvery30SecondsAndDelaysNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		second := func() int32 { return int32(time.Since(start) / time.Second) }
		var writes []string
		w := gpuNodeWriter{
			node: &nodeObject{},
			// The usage changes each second until the 80th, and a GPU fails in the 40th.
			status: func() fleet.GPUNodeStatus {
				status := fleet.GPUNodeStatus{Usage: &fleet.GPUUsage{FreeGPUs: min(second(), 80)}}
				if second() < 40 {
					status.HealthyGPUs = 1
				}
				return status
			},
			write: func(_ context.Context, _ *corev1.Node, status fleet.GPUNodeStatus) error {
				writes = append(writes, fmt.Sprintf("%d at %ds", status.Usage.FreeGPUs, second()))
				return nil
			},
		}
		w.node.Store(&corev1.Node{})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()

		w.run(ctx)

		want := []string{"1 at 1s", "31 at 31s", "40 at 40s", "70 at 70s", "80 at 100s"}
		if !slices.Equal(writes, want) {
			t.Errorf("the writes are %q, want %q", writes, want)
		}
	})
}
