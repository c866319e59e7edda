package main

import (
	"context"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/node/mig"
)

func TestTheExporterLetsGoForAChangeOfPartitions(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"h100-sxm5-80gb"}})
	must(err)
	must(m.SetClientsBlock(true))
	server, plugins := driver(t)
	server.Set(nil, "", time.Now())
	o := optionsFor(m)
	o.driver.Name, o.driver.PluginsDir, o.interval = "gpu.example.com", plugins, 100*time.Millisecond
	folder := release.In(o.driver.Folder())
	must(os.Mkdir(string(folder), 0o755))
	// Each process is a client of its own.
	ofProcess := func() *inventory.Library {
		own, err := fakegpu.Open(m.Dir())
		must(err)
		lib := inventory.OpenLibrary("", m.DriverRoot())
		lib.Release, lib.Load = folder, func(string) (nvml.Interface, error) { return own.NVML(), nil }
		return lib
	}
	exporter := start(t, o)
	exporter.until(t, "a GPU", func(line string) bool { return strings.HasPrefix(line, "DCGM_FI_DEV_GPU_TEMP{") })

	// The plugin listens to NVML's events too.
	lib := ofProcess()
	source, read := inventory.NewNVML(inventory.Options{Library: lib, SysFS: m.SysFS()}), make(chan string, 1)
	ctx, cancel := context.WithCancel(t.Context())
	var plugin sync.WaitGroup
	defer func() {
		cancel()
		plugin.Wait()
		must(source.Close())
	}()
	plugin.Go(func() {
		source.Watch(ctx, func(node inventory.Node) {
			if node.Problem != "" || node.Changing != "" {
				t.Errorf("the plugin read %q, %q", node.Problem, node.Changing)
				return
			}
			select {
			case read <- node.GPUs[0].UUID:
			default:
			}
		})
	})
	p, manager := inventory.Partition{GPU: <-read, Profile: "1g.10gb", Start: 0}, mig.New(lib)

	plugin.Go(func() {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			if status, body := exporter.get(t, client, "http://"+exporter.address+"/healthz", ""); status != http.StatusOK {
				t.Errorf("the exporter's health is %d: %s", status, body)
				return
			}
		}
	})
	_, err = manager.Ensure(t.Context(), p)
	must(err)
	exporter.until(t, "the partition", func(line string) bool { return strings.Contains(line, `GPU_I_PROFILE="1g.10gb"`) })
	must(manager.Remove(t.Context(), p))
	must(manager.EnsureWhole(t.Context(), p.GPU))
	s, err := m.Summary()
	must(err)
	if gpu := s.GPUs[0]; gpu.MIGMode != "off" || len(gpu.MIG) > 0 {
		t.Errorf("the GPU is left with the mode %s and %v", gpu.MIGMode, gpu.MIG)
	}
	exporter.until(t, "a whole GPU again", func(line string) bool { return strings.HasPrefix(line, "DCGM_FI_DEV_GPU_UTIL{") })
}

func TestAReleaseOfTheNVIDIADriverHasItsOwnProblem(t *testing.T) {
	m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"t4"}})
	if err != nil {
		t.Fatal(err)
	}
	o := optionsFor(m)
	folder := release.In(o.driver.Folder())
	if err := os.MkdirAll(string(folder), 0o755); err != nil {
		t.Fatal(err)
	}
	exporter := start(t, o)

	if err := folder.Ask(release.Request{Until: time.Now().Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	exporter.until(t, "the release", func(line string) bool { return strings.HasPrefix(line, `apportion_nvml_problem{problem="released"} 1`) })
}
