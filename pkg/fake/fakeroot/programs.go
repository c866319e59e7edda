package fakeroot

import (
	_ "embed"
	"fmt"
	"path"
	"strings"

	"apportion.dev/apportion/pkg/protocol/sharefile"
)

// smiTemplate is nvidia-smi as a shell script: it must run in any container that
// has a shell.
//
//go:embed smi.sh
var smiTemplate string

// mpsControlScript is nvidia-cuda-mps-control as a shell script, for the same reason.
//
//go:embed mps-control.sh
var mpsControlScript string

// addPrograms adds nvidia-smi and the MPS control program. nvidia-smi is a link to a file
// elsewhere: that file changes with the GPUs, and a driver's programs do not change without the
// driver.
func addPrograms(files Files, m Machine) {
	bin := m.Layout.places().programs
	files[path.Join(bin, "../lib/nvidia/nvidia-smi")] = file{mode: 0o755, content: smiScript(m), keepOld: true}
	files[path.Join(bin, "nvidia-smi")] = symlink("../lib/nvidia/nvidia-smi")
	files[path.Join(bin, "nvidia-cuda-mps-control")] = regular(strings.ReplaceAll(mpsControlScript, "@BRANCH@", fmt.Sprint(Branch(m.DriverVersion))), 0o755)
	if m.InClique {
		for _, name := range []string{"imex", "imex-ctl"} {
			files[path.Join(bin, "nvidia-"+name)] = regular("#!/bin/sh\nexec apportion fake "+name+` "$@"`+"\n", 0o755)
		}
	}
	if m.MPSServerDead {
		// A daemon that runs already looks for this file.
		files[path.Join(bin, "../lib/nvidia/mps-server-dead")] = regular("", 0o644)
	}
}

// smiScript is the machine's nvidia-smi.
func smiScript(m Machine) string {
	cuda := CUDAVersion(m.DriverVersion)
	script := strings.ReplaceAll(smiTemplate, "@DRIVER@", m.DriverVersion)
	script = strings.ReplaceAll(script, "@CUDA@", fmt.Sprintf("%d.%d", cuda/1000, cuda%1000/10))
	script = strings.ReplaceAll(script, "@SHARES@", path.Dir(sharefile.DeviceDir("gpu", nil)))
	return strings.ReplaceAll(script, "@DEVICES@\n", smiLines(m))
}

// smiLines are the GPUs and MIG devices as smi.sh reads them.
func smiLines(m Machine) string {
	var lines strings.Builder
	for _, g := range m.GPUs {
		state := "ok"
		if g.Lost {
			state = "lost"
		}
		fmt.Fprintf(&lines, "gpu|%d|%s|%s|%s|%d|%s\n", g.Minor, g.UUID, g.ProductName, g.PCIBusID, g.MemoryMiB, state)
		for _, gi := range g.Instances {
			for _, ci := range gi.Compute {
				fmt.Fprintf(&lines, "mig|%d|%s|%s|%d\n", ComputeCapability(g.Minor, gi.ID, ci.ID), ci.UUID, ci.Name, ci.Index)
			}
		}
	}
	return lines.String()
}
