package driver

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/ktesting"

	"apportion.dev/apportion/pkg/node/overrun"
)

// family is a container's shell with a job and a bystander. Each process prints its role and its ID, and
// then waits for the end of its input. The processes in parentheses are forked without an exec.
const family = `
say() { read -r pid _ </proc/self/stat; echo "$1 $pid"; read -r _ <&3; }
exec 3<&0
(say bystander) &
(
	( (say grandchild) & say worker ) &
	(say gpuProcess) &
	(say elsewhere) &
	sh -c 'echo program $$; read -r _ <&3' &
	say job
) &
say shell
`

// startFamily returns the IDs of the processes by their roles.
func startFamily(t *testing.T) map[string]int {
	t.Helper()
	shell := exec.Command("sh", "-c", family, "--token=secret")
	input, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := shell.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := input.Close(); err != nil {
			t.Error(err)
		}
		_ = shell.Wait() // Its last read fails.
	})

	pids := map[string]int{}
	for lines := bufio.NewReader(output); len(pids) < 8; {
		var role string
		var pid int
		if _, err := fmt.Fscanln(lines, &role, &pid); err != nil {
			t.Fatal(err)
		}
		pids[role] = pid
	}
	return pids
}

// wasKilled is true from the moment of the signal, which is pending until the process is reaped.
func wasKilled(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	pending := fmt.Sprintf("ShdPnd:\t%016x", 1<<(syscall.SIGKILL-1))
	return err != nil || strings.Contains(string(status), pending) || strings.Contains(string(status), "(zombie)") || strings.Contains(string(status), "(dead)")
}

// killJob has the job killed as a process of a container, and returns the killed roles, the log and the Events.
// All processes but one are in the container "a".
func killJob(t *testing.T, pids map[string]int, container string) (killed []string, log string, events <-chan string) {
	recorder := record.NewFakeRecorder(10)
	killer := overrunKiller{proc: os.DirFS("/proc"), events: &eventRecorder{recorder: recorder}, metrics: NewMetrics()}
	killer.containerOf = func(pid int) (string, bool) {
		if pid == pids["elsewhere"] {
			return "b", true
		}
		return "a", true
	}

	logger := ktesting.NewLogger(t, ktesting.NewConfig(ktesting.BufferLogs(true), ktesting.Verbosity(0)))
	user := overrun.Container{Pod: overrun.Pod{Namespace: "team", Name: "trainer"}, Name: "main", ID: container}
	killer.kill(klog.NewContext(t.Context(), logger), overrun.Kill{
		Shares: []overrun.Hold{{Device: "gpu-1", Bytes: 19 << 30}}, Users: []overrun.User{{Container: user, Bytes: 70 << 30}},
		PID: pids["job"], Bytes: 60 << 30, GPUProcesses: []int{pids["job"], pids["gpuProcess"]},
		DeviceReserved: 38 << 30, DeviceUsed: 71 << 30, DeviceUsable: 80 << 30,
	})

	for role, pid := range pids {
		if wasKilled(pid) {
			killed = append(killed, role)
		}
	}
	slices.Sort(killed)
	return killed, logger.GetSink().(ktesting.Underlier).GetBuffer().String(), recorder.Events
}

func TestAKillEndsTheForkedWorkersAndNoOtherProcess(t *testing.T) {
	killed, _, _ := killJob(t, startFamily(t), "a")
	if want := []string{"grandchild", "job", "worker"}; !slices.Equal(killed, want) {
		t.Errorf("%q were killed, want %q", killed, want)
	}
}

func TestAProcessIDThatIsNowInAnotherContainerIsNotKilled(t *testing.T) {
	killed, log, events := killJob(t, startFamily(t), "b")
	if len(killed) > 0 || log != "" || len(events) > 0 {
		t.Errorf("%q were killed, with %d Events and the log %q", killed, len(events), log)
	}
}

func TestAKillIsLoggedWithoutTheArguments(t *testing.T) {
	pids := startFamily(t)
	_, log, events := killJob(t, pids, "a")
	if len(events) != 1 {
		t.Fatalf("the pod has %d Events, want one", len(events))
	}
	event := <-events

	for _, want := range []string{
		fmt.Sprintf(`pod="team/trainer" container="main" pid=%d program="sh"`, pids["job"]),
		`device="gpu-1" processBytes=64424509440 containerBytes=75161927680 usedBytes=75161927680 allowedBytes=20401094656`,
		`deviceReservedBytes=40802189312 deviceUsedBytes=76235669504 deviceUsableBytes=85899345920`,
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %s:\n%s", want, log)
		}
	}
	if want := fmt.Sprintf(`OverrunKilled Process %d ("sh"), which used 61440Mi, was killed`, pids["job"]); !strings.Contains(event, want) {
		t.Errorf("the Event lacks %s:\n%s", want, event)
	}
	if strings.Contains(log+event, "secret") {
		t.Errorf("an argument is in the log or the Event:\n%s\n%s", log, event)
	}
}

func TestAProgramsNameDoesNotHideItsParent(t *testing.T) {
	table := readProcessTable(fstest.MapFS{
		"8/stat": {Data: []byte("8 (a) S 1 (b\nc) S 7 7 7 0 -1 4194368 120 0\n")},
		"9/stat": {Data: []byte("9 (x) S 7 7 7 0 -1 64) S 1 9 9 0 -1 4194368 120 0\n")},
	})
	if got := table.workersOf(7, nil); !slices.Equal(got, []int{8}) || table[8].name != "a) S 1 (b\nc" {
		t.Errorf("the workers of process 7 are %v in %+v, want only 8", got, table)
	}
}
