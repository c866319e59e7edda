package driver

import (
	"bytes"
	"fmt"
	"io/fs"
	"slices"
)

// forkedWithoutExec is the kernel's PF_FORKNOEXEC, which a fork sets and an exec clears.
const forkedWithoutExec = 0x40

// processTable has the host's processes by their IDs.
type processTable map[int]hostProcess

type hostProcess struct {
	name   string
	parent int
	flags  uint
}

// readProcessTable reads /proc/PID/stat (proc_pid_stat(5)). It leaves out processes that end meanwhile.
func readProcessTable(proc fs.FS) processTable {
	table := processTable{}
	files, _ := fs.Glob(proc, "[0-9]*/stat") // The pattern is valid.
	for _, file := range files {
		text, err := fs.ReadFile(proc, file)
		// The program chooses its name, which can contain parentheses.
		start := bytes.IndexByte(text, '(')
		end := bytes.LastIndexByte(text, ')')
		if err != nil || start < 0 || end < start {
			continue
		}

		p := hostProcess{name: string(text[start+1 : end])}
		var pid int
		var skip string
		if _, err := fmt.Sscan(string(text[:start])+string(text[end+1:]), &pid, &skip, &p.parent, &skip, &skip, &skip, &skip, &p.flags); err == nil {
			table[pid] = p
		}
	}
	return table
}

// workersOf returns the descendants that still run a process's program, sorted. They have inherited its
// descriptors, and the NVIDIA driver frees its memory only when they are closed, as an exec does. A child
// with GPU memory of its own was forked before CUDA was opened, since CUDA does not work after a fork.
func (t processTable) workersOf(parent int, gpuProcesses []int) (workers []int) {
	for pid, p := range t {
		isWorker := p.parent == parent && p.flags&forkedWithoutExec != 0
		if isWorker && !slices.Contains(gpuProcesses, pid) {
			workers = slices.Concat(workers, []int{pid}, t.workersOf(pid, gpuProcesses))
		}
	}
	slices.Sort(workers)
	return workers
}
