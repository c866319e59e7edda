package nvidia

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/gpu/measure"
)

// nvidiaRuntimes returns each version in each configuration. Call it before [overDouble].
func nvidiaRuntimes(t *testing.T) (runtimes []cluster.NVIDIARuntime) {
	for _, version := range []string{cluster.OldToolkit, cluster.LinkedToolkit} {
		programs := filepath.Join(os.Getenv(programsVariable), "toolkit-"+version)
		if !isolated() {
			built, err := cluster.BuildNVIDIARuntime(t.Context(), version)
			noError(t, err)
			run(t, "cp", "-aT", built, programs)
		}

		for _, mode := range []string{"auto", "cdi"} {
			for _, mounts := range []bool{false, true} {
				runtimes = append(runtimes, cluster.NVIDIARuntime{Programs: programs, Mode: mode, VolumeMounts: mounts, Runc: "/run/create-and-start"})
			}
		}
	}
	return runtimes
}

func TestNVIDIAsRuntimeGivesAContainerExactlyItsClaim(t *testing.T) {
	skipUnlessMachineFits(t)
	runtimes := nvidiaRuntimes(t)
	overDouble(t, setup{gpus: 4, short: true, mps: true}, func(t *testing.T, m *machine) {
		m.allowPartitions(3)
		n := m.startPluginWithMPS()

		// NVIDIA's runtime changes a container only in the command "create".
		noError(t, os.WriteFile(runtimes[0].Runc, []byte("#!/bin/sh\nshift\nexec runc run \"$@\"\n"), 0o755))
		putFile(t, "/run/cdi/nvidia.json", `{"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu",
			"devices": [{"name": "all", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}, {"path": "/dev/nvidia1"}]}}]}`)
		cudaImage := cudaProgram{image: func(c *container) {
			c.config.Process.Env = append(c.config.Process.Env, "NVIDIA_VISIBLE_DEVICES=all", "NVIDIA_DRIVER_CAPABILITIES=all")
			c.runtime = []string{"/run/toolkit/runtime", "create"}
		}}

		claims := []struct {
			container   container
			nodes, uuid string
		}{
			{n.admit(gpuName(0), quarterOfCompute).container(cudaImage), "nvidia0", gpuUUID(0)},
			{n.admit(gpuName(1), nil).container(cudaImage), "nvidia1", gpuUUID(1)},
			{n.admit(gpuName(2), amounts{"memory": "10Gi"}).container(cudaImage), "nvidia2", gpuUUID(2)},
			// By the table of minor numbers, GPU instance 7 of GPU 3 has 3 + 3*135 + 7*9.
			{n.admit(partitionName(3, "1g-10gb", 0), nil).container(cudaImage), "nvidia-caps/nvidia-cap471 nvidia-caps/nvidia-cap472 nvidia3", partitionUUID(3, 7)},
		}
		withoutClaim := (&pod{n: n}).container(cudaImage)
		mounts := withoutClaim.config.Mounts

		const listNodes = "cd /dev; echo $(ls -d nvidia[0-9]* nvidia-caps/* 2>/dev/null)"
		for _, runtime := range runtimes {
			runtime.DriverRoot = m.Root
			runtime.CDIHook = buildProgram(t, "nvidia-cdi-hook")
			noError(t, runtime.Install("/run/toolkit"))

			request := "/var/run/nvidia-container-devices/" + map[string]string{"auto": "all", "cdi": "cdi/nvidia.com/gpu/all"}[runtime.Mode]
			withoutClaim.config.Mounts = append(slices.Clip(mounts), oci.Mount{Source: os.DevNull, Destination: request, Options: []string{"bind"}})
			if got := withoutClaim.output(t, "sh", "-c", listNodes); !strings.Contains(got, "nvidia0 nvidia1") && !strings.Contains(got, cluster.CLIRefusal) {
				t.Errorf("%+v adds no GPU even on request, so the test shows nothing: %s", runtime, got)
			}

			for _, claim := range claims {
				output := claim.container.output(t, "sh", "-c", listNodes+"; apportion check-pod")
				nodes, line, _ := strings.Cut(output, "\n")
				var report measure.Report
				err := json.Unmarshal([]byte(line), &report)
				if err != nil || nodes != claim.nodes || report.Error != nil || len(report.Devices) != 1 || !report.Devices[0].Is(claim.uuid) {
					t.Errorf("under %+v, the container of %s prints %s", runtime, claim.nodes, output)
				}
			}
		}
	})
}
