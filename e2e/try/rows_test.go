package try

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// replaceProgram puts a script in the place of one of NVIDIA's programs.
func (m *machine) replaceProgram(t *testing.T, name, script string) {
	path := filepath.Join(m.DriverRoot(), "usr/bin", name)
	must(t, os.RemoveAll(path))
	must(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o755))
}

func blindExporter(t *testing.T, m *machine) {
	must(t, m.Fail("0", "temperature", "unknown"))
	must(t, m.Fail("0", "utilization", "not-supported"))
	must(t, m.Fail("0", "power", "no-permission"))
	wantLines(t, m.run(t, m.command(t), 1), `^FAIL whole GPU: exporter .*neither`, `^FAIL share: exporter`, `^15 passed, 2 failed`)
	// Only the exporter reads the power, and only the daemons listen for events.
	wantLines(t, m.report(t), `^GetTemperature\w*: 999`, `^GetPowerUsage: 4`, `^RegisterEvents: 0`, `^DCGM_FI_DEV_FB_FREE \d+$`, `^name: NVIDIA GeForce`)
}

func cannotShow(t *testing.T, m *machine) {
	must(t, m.Fail("0", "temperature", "not-supported"))
	must(t, m.Fail("0", "utilization", "not-supported"))
	must(t, m.SetLoad("0", fakegpu.Load{MemoryBytes: 22600 << 20}))
	m.replaceProgram(t, "nvidia-smi", "echo a new format")
	wantLines(t, m.run(t, m.command(t, "--busy"), 0), `^not run nvidia-smi .*cannot be parsed`, `^not run share: exporter .*supports neither`,
		`^not run two shares: CUDA less than 2 GiB`, `^10 passed, 0 failed, 7 not run`)
}

func disagreement(t *testing.T, m *machine) {
	must(t, m.Fail("0", "processes", "unknown"))
	m.replaceProgram(t, "nvidia-smi", m.DriverRoot()+`/usr/lib/nvidia/nvidia-smi "$@" | sed s/4090/3090/`)
	wantLines(t, m.run(t, m.command(t, "--busy"), 1), `^FAIL nvidia-smi the name is .*3090`, `^FAIL two shares: NVML`, `^FAIL memory library: NVML`, `^14 passed, 3 failed`)
}

func noLimit(t *testing.T, m *machine) {
	must(t, m.SetLimitsEnforced(false))
	wantLines(t, m.run(t, m.command(t), 1), `^FAIL memory library: CUDA CUDA reports a total of`, `^not run memory library: NVML`, `^15 passed, 1 failed`)
}

func unlistedDriver(t *testing.T, m *machine) {
	must(t, m.SetDriverVersion("630.10.01"))
	wantLines(t, m.run(t, m.command(t), 0), `^not run memory library: CUDA shares get no library, because`, `^15 passed, 0 failed, 2 not run`)
}

func programEnds(t *testing.T, m *machine) {
	m.wrapRuntimes(t, `[ "$2" != run ] || sed -i s/hold-for=1m/hold-for=1ms/ "$4/config.json"; exec $RUNC "$@"`)
	wantLines(t, m.run(t, m.command(t), 1), `^FAIL two shares: CUDA .*ended early`, `^not run two shares: NVML`)
}

// The signal comes when the second program starts. A program that was left would still hold memory of the GPU.
func interruptedPrograms(t *testing.T, m *machine) {
	m.wrapRuntimes(t, `if grep -qs hold-for "$4/config.json"; then mkdir `+m.tools+`/first || kill -INT $PPID; fi; exec $RUNC "$@"`)
	wantLines(t, m.run(t, m.command(t), 130), `^not run two shares: CUDA the test was interrupted`)
}

func borrowed(t *testing.T, m *machine) {
	root := m.DriverRoot()
	shell(t, `mv "$1"/usr/lib/*-linux-gnu "$1/usr/lib64-nvidia"; mkdir "$1/spare"; mv "$1"/dev/nvidia-uvm* "$1/spare"`, root)
	m.replaceProgram(t, "nvidia-modprobe", fmt.Sprintf("mv %s/spare/* %[1]s/dev/", root))
	scratch := filepath.Join(m.tools, "scratch-of-job-4711234")
	shell(t, `mkdir -m 777 "$1"`, scratch)

	cmd := m.command(t)
	cmd.Env = append(cmd.Env, "CUDA_VISIBLE_DEVICES=2", "TMPDIR="+scratch, "USER=nvidia")
	m.onLine = func(line string) {
		if len(line) > 80 {
			t.Errorf("this line is too wide: %s", line)
		}
	}
	wantLines(t, m.run(t, cmd, 0), `^pass GPU GPU 2,`, `^17 passed, 0 failed, 0 not run`)
	wantLines(t, m.report(t), `nvidia.com/gpu: 1`)
}

func hiddenWork(t *testing.T, m *machine) {
	must(t, m.SetLoad("0", fakegpu.Load{MemoryBytes: 22 << 30}))
	wantLines(t, m.run(t, m.command(t), 1), `^FAIL GPU .*add --busy`)

	cmd := m.partitionCommand(t, "")
	cmd.Args = append(cmd.Args, "--busy")
	wantLines(t, m.run(t, cmd, 1), `^FAIL GPU .*needs an idle GPU`)
}

// The mounts are in a namespace of the test's own.
func noTemporaryDirectory(t *testing.T, m *machine) {
	script := `for d in /tmp /var/tmp /dev/shm "$TMPDIR"; do mount --bind -o noexec $d $d; done
for d in ` + m.programs + " " + m.Dir() + `; do mount --bind $d $d; mount -o remount,bind,exec $d; done; exec "$@"`
	m.run(t, m.commandBehind(t, []string{"unshare", "--mount", "--propagation=private", "sh", "-ec", script, "sh"}), 1)
	wantLines(t, m.report(t), `^FAIL +kubelet plugin +no temporary directory`, `^Init: 0`)
}

func privateNames(t *testing.T, m *machine) {
	lib := m.NVML()
	if ret := lib.Init(); ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
	device, _ := lib.DeviceGetHandleByIndex(0)
	serial, _ := device.GetSerial()
	uuid, _ := device.GetUUID()
	secrets := "host-zq7 user-zq7 " + serial + " " + uuid

	// The CDI specs and the logs name the temporary directory.
	user := filepath.Base(m.temporary)
	m.replaceProgram(t, "nvidia-smi", fmt.Sprintf(`echo 424242 job-zq7 %s | tee /dev/stderr; %s/usr/lib/nvidia/nvidia-smi "$@" | sed 's|.N/A.|%[1]s|'`, secrets, m.DriverRoot()))
	m.replaceProgram(t, "nvidia-modprobe", "echo job-zq7 "+secrets+" | tee /dev/stderr; exit 1")
	m.wrapRuntimes(t, "echo "+secrets+" >&2; exit 1")

	// Another user's job starts after the GPU was chosen, so the partition is refused in its name.
	m.onLine = func(line string) {
		if strings.Contains(line, "agrees on") {
			must(t, m.SetLoad("0", running(fakegpu.Process{PID: 424242, Name: "job-zq7", MemoryBytes: 1 << 20})))
		}
	}
	cmd := m.partitionCommand(t, "hostname host-zq7")
	cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWUTS
	cmd.Env = append(cmd.Env, "SUDO_USER=user-zq7", "USER="+user)
	wantLines(t, m.output(t, cmd, 1), `^FAIL partition: prepare .*424242`, `^pass two shares: NVML`)

	report := m.report(t)
	wantLines(t, report, `^vbios_version: HIDDEN`, `^== Readings of the share`, `^== CDI spec of the second share`, `^SetMigMode: `)
	if private := regexp.MustCompile(`.{0,80}(zq7|\b424242\b|` + user + `|` + serial + `|` + uuid + `)`).Find(report); private != nil {
		t.Errorf("the report has %q", private)
	}
}
