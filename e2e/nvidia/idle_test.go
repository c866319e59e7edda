package nvidia

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/child"
)

// fillWithPartitions prepares claims for the seven smallest partitions of a GPU.
func (n *node) fillWithPartitions(gpu int) (claims []*resourceapi.ResourceClaim) {
	n.t.Helper()
	for slice := range 7 {
		claims = append(claims, n.prepare(partitionName(gpu, "1g-10gb", slice)))
	}
	return claims
}

// startStandby starts a second plugin, as during an update.
func (n *node) startStandby() *child.Process {
	n.t.Helper()
	args := append(n.plugin.Arguments(), "--pod-uid=00000000-0000-4000-a000-000000000001", "--update-role=stand-by", "--memory-library-path=")
	cmd := exec.Command(buildProgram(n.t, "apportion-kubelet-plugin"), args...)
	cmd.Env = append(child.Environment(), daemonEnvironment()...)

	standby, err := child.Start(cmd, "/run/standby.log")
	noError(n.t, err)
	n.t.Cleanup(func() { noError(n.t, standby.Stop(os.Interrupt)) })
	return standby
}

const probePort = "9401"

// probeForAMinute probes the plugin as often as the chart has the kubelet do it, with a new connection each time.
func (n *node) probeForAMinute() {
	n.t.Helper()
	probe := func(service string) {
		conn, err := grpc.NewClient("127.0.0.1:"+probePort, grpc.WithTransportCredentials(insecure.NewCredentials()))
		noError(n.t, err)
		_, err = healthpb.NewHealthClient(conn).Check(n.t.Context(), &healthpb.HealthCheckRequest{Service: service})
		noError(n.t, err)
		noError(n.t, conn.Close())
	}

	start := time.Now()
	for passed := time.Duration(0); passed < time.Minute; {
		probe("readiness")
		if passed%(30*time.Second) == 0 {
			probe("liveness")
		}
		passed += 5 * time.Second
		n.observe(time.Until(start.Add(passed)))
	}
}

// idleMinute logs what each daemon costs in a minute, and returns how many ioctls it makes.
func (n *node) idleMinute(daemons []daemon) (ioctls map[int]int) {
	n.t.Helper()
	before := map[int]time.Duration{}
	for _, d := range daemons {
		before[d.pid] = n.processorTimeOf(d.pid)
	}
	n.takeCalls()

	n.probeForAMinute()

	ioctls = map[int]int{}
	for c, count := range n.takeCalls() {
		ioctls[c.pid] += count
	}
	for _, d := range daemons {
		used := n.processorTimeOf(d.pid) - before[d.pid]
		process, err := procfs.NewProc(d.pid)
		noError(n.t, err)
		memory, err := process.ProcSMapsRollup()
		noError(n.t, err)
		n.t.Logf("%-8s %6d ioctls, %4.1f millicores, %3d MB resident, of which %3d MB are mapped files",
			d.name, ioctls[d.pid], 1000*used.Minutes(), memory.Rss/1e6, (memory.Rss-memory.Anonymous)/1e6)
	}
	return ioctls
}

type daemon struct {
	name string
	pid  int
}

func (n *node) processorTimeOf(pid int) time.Duration {
	n.t.Helper()
	used, err := standalone.ProcessorTimeOf(pid)
	noError(n.t, err)
	return used
}

// "make bench-idle" prints what this test logs. Many ioctls take a lock that all GPUs share.
// It does not run beside the other tests: they would stretch its first reading of 56 partitions to minutes.
func TestAnIdleNodeMakesFewIoctls(t *testing.T) {
	for _, test := range []struct {
		name        string
		partitioned bool
		// The limits allow for a minute that happens to have one reading more.
		mostBefore550, most int
	}{
		{name: "8 whole GPUs", mostBefore550: 5_800, most: 4_500},
		{name: "56 partitions", partitioned: true, mostBefore550: 29_000, most: 29_000},
	} {
		t.Run(test.name, func(t *testing.T) {
			overDouble(t, setup{gpus: 8, mps: true}, func(t *testing.T, m *machine) {
				if test.partitioned {
					m.allowPartitions(0, 1, 2, 3, 4, 5, 6, 7)
				}
				n := m.startPluginWithMPS("--healthcheck-port=" + probePort)
				standby := n.startStandby().PID()
				for gpu := range m.gpus {
					if test.partitioned {
						n.fillWithPartitions(gpu)
					}
				}
				n.startExporter()
				n.awaitReadings(4)
				if test.partitioned {
					n.awaitMeasured(7, 7, 8, 9, 10, 11, 12, 13)
				}

				plugin := n.plugin.PID()
				exporter := n.exporter.PID()
				t.Logf("The ioctls, CPU time and memory in an idle minute with %s, on driver %s:", test.name, m.Version)
				ioctls := n.idleMinute([]daemon{{"plugin", plugin}, {"standby", standby}, {"exporter", exporter}, {"MPS", n.mps.PID()}})

				most := test.most
				if m.Branch < 550 {
					most = test.mostBefore550
				}
				if ioctls[plugin] == 0 || ioctls[exporter] == 0 || ioctls[plugin]+ioctls[exporter] > most {
					t.Errorf("want some ioctls of the plugin and of the exporter, and at most %d of both", most)
				}
				if ioctls[standby]+ioctls[n.mps.PID()] > 0 {
					t.Error("want no ioctl of the standby or of apportion-mps")
				}
			})
		})
	}
}
