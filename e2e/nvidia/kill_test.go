package nvidia

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

// jobWithWorker is a development pod's shell that runs a job. The job has forked a worker, and has started
// another program.
const jobWithWorker = `( (while :; do sleep 1; done) & sleep 1d & echo {}; wait ); while :; do sleep 1; done;`

func isRunning(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

// childOf waits for the child of a process that runs a program.
func (n *node) childOf(parent int, program string) (child int) {
	n.t.Helper()
	n.await(fmt.Sprintf("a child %s of process %d", program, parent), func() bool {
		for pid := range strings.FieldsSeq(run(n.t, "cat", fmt.Sprintf("/proc/%d/task/%[1]d/children", parent))) {
			if run(n.t, "cat", "/proc/"+pid+"/comm") == program+"\n" {
				_, err := fmt.Sscan(pid, &child)
				noError(n.t, err)
			}
		}
		return child != 0
	})
	return child
}

// A forked worker has inherited the job's descriptors. The kernel module keeps the job's memory, under the
// job's process ID, until both have ended.
func TestAKillFreesTheMemoryOfAJobWithWorkers(t *testing.T) {
	overDouble(t, setup{gpus: 1}, func(t *testing.T, m *machine) {
		n := m.startPlugin()
		developer := n.admitDeclining(gpuName(0), amounts{"memory": "19Gi"})
		container := developer.start(cudaProgram{setVariables: jobWithWorker})
		container.report()

		var state struct{ PID int }
		noError(t, json.Unmarshal([]byte(run(t, "runc", "state", container.id)), &state))
		job := n.childOf(state.PID, "sh")
		worker := n.childOf(job, "sh")
		otherProgram := n.childOf(job, "sleep")

		m.control("run", 0, none, job, 60000)
		n.await("the overrun's Event", func() bool { return developer.hasEvent("MemoryOverrun") })
		if !isRunning(job) {
			t.Fatal("the job was killed although it was alone on the GPU")
		}

		neighbor := n.admit(gpuName(0), amounts{"memory": "39Gi"})
		n.await("the end of the job and its worker", func() bool { return !isRunning(job) && !isRunning(worker) })
		m.endWorkloads(0)

		if err := neighbor.run(cudaProgram{allocateMiB: []int{30000}}).Allocations[0].Error; err != nil {
			t.Errorf("30000 MiB in a share of 39Gi: %v", err)
		}
		if !isRunning(state.PID) || !isRunning(otherProgram) {
			t.Errorf("the shell runs: %v, the other program runs: %v, want both", isRunning(state.PID), isRunning(otherProgram))
		}
	})
}
