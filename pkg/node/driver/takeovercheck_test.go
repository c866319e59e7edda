package driver

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/version"
	fakediscovery "k8s.io/client-go/discovery/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// passes is the answer of the driver's gRPC health service.
func (r *rig) passes(service string) bool {
	r.t.Helper()
	health := &healthService{liveness: liveness{r.config}, ready: r.driver.handover.PassesReadiness}
	answer, err := health.Check(r.t.Context(), &healthpb.HealthCheckRequest{Service: service})
	r.must(err)
	return answer.Status == healthpb.HealthCheckResponse_SERVING
}

func (r *rig) wantReady() {
	r.t.Helper()
	r.eventually("the driver is ready", func() bool { return r.passes("readiness") })
}

func TestABadUpdateNeverReplacesTheWorkingPlugin(t *testing.T) {
	for _, test := range []struct {
		name, want string
		spoil      func(*rig, *Config, *Providers)
	}{
		{"no CDI hook", "--cdi-hook-path", func(_ *rig, c *Config, _ *Providers) { c.HookPath = filepath.Join(c.CDIRoot, "missing") }},
		{"no limit hook", "--limit-hook-path", func(_ *rig, c *Config, _ *Providers) { c.LimitHookPath = filepath.Join(c.CDIRoot, "missing") }},
		{"no access to the API server", "API server", func(r *rig, _ *Config, p *Providers) {
			proxy := httptest.NewServer(http.NotFoundHandler())
			r.t.Cleanup(proxy.Close)
			p.Client = kubernetes.NewForConfigOrDie(&rest.Config{Host: proxy.URL})
		}},
		{"wrong driver root", "no NVIDIA driver was found", func(r *rig, c *Config, p *Providers) {
			c.DriverRoot = r.t.TempDir()
			p.Library = inventory.OpenLibrary("", c.DriverRoot)
		}},
		{"right library in the wrong driver root", "find the NVIDIA driver's files", func(r *rig, c *Config, _ *Providers) { c.DriverRoot = r.t.TempDir() }},
		{"corrupt library", "cannot be loaded", func(r *rig, c *Config, p *Providers) {
			file := filepath.Join(r.t.TempDir(), "libnvidia-ml.so.1")
			r.must(os.WriteFile(file, []byte("text"), 0o600))
			p.Library = inventory.OpenLibrary(file, c.DriverRoot)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			old := newRigConfigured(t, nil, func(c *Config) { c.PodUID, c.Probe = "11111111", true }, "t4")
			gpu := old.published(1)[0]
			old.wantLine("Ready 1 ")
			next := &rig{t: t, config: old.config}
			next.config.PodUID = "22222222"
			providers := Providers{Library: old.machine.NVML(), Client: old.client, Metrics: NewMetrics(), ReportEnd: next.reportEnd}
			test.spoil(old, &next.config, &providers)
			// A driver that listened would wait for the lock until the time is over.
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			err := New(next.config, providers).Run(ctx)
			if err == nil || !strings.Contains(err.Error(), "not replacing") || !strings.Contains(err.Error(), test.want) {
				t.Errorf("the new driver ends with %v, want a refusal with %q", err, test.want)
			}
			if why := next.reported.Load(); why != nil {
				t.Errorf("the working plugin's GPUNode says %v", why)
			}
			if got := old.prepare(old.claimOf("c", gpu.Name, "15Gi"))["c"]; got.Error != "" {
				t.Error(got.Error)
			}
		})
	}
}

func TestAnUpdateThatWouldLoseAClaimIsRefused(t *testing.T) {
	r := newStoppedRig(t, nil, "t4")
	records := filepath.Join(r.config.Dir(), "claims")
	r.must(os.MkdirAll(records, 0o700))
	r.must(os.WriteFile(filepath.Join(records, "c.json"), []byte(`{"version": 99}`), 0o600))
	if err := (takeoverCheck{config: r.config}).run(t.Context()); err == nil || !strings.Contains(err.Error(), "format version 99") {
		t.Errorf("the error is %v", err)
	}
}

func TestANodeWithoutUsableGPUsDoesNotBlockAnUpdate(t *testing.T) {
	for name, test := range map[string]struct {
		gpus          []string
		version, line string
	}{
		"no GPU":        {nil, "580.95.05", "Hardware 0 NoGPUs"},
		"no driver yet": {[]string{"t4"}, "none", "Driver 0 DriverUnusable"},
	} {
		t.Run(name, func(t *testing.T) {
			old := newStoppedRig(t, nil, test.gpus...)
			old.config.PodUID = "11111111"
			old.must(old.machine.SetDriverVersion(test.version))
			old.start()
			old.wantLine(test.line)
			next := &rig{t: t, config: old.config, machine: old.machine, client: old.client}
			next.config.PodUID, next.library = "22222222", func() nvml.Interface { return inventory.OpenLibrary("", t.TempDir()) }
			next.start()
			next.wantReady()
			old.stop()
			next.eventually("the new driver is active", next.driver.handover.IsActive)
			next.wantReady()
		})
	}
}

// gated is a source whose readings wait until the test lets them pass.
type gated struct {
	Source
	reading chan struct{}
	pass    <-chan struct{}
}

func (g gated) Snapshot(ctx context.Context) (inventory.Node, error) {
	signal(g.reading)
	select {
	case <-g.pass:
	case <-ctx.Done():
	}
	return g.Source.Snapshot(ctx)
}

func TestAPluginIsReadyOnStandbyAndWhileServingButNotInBetween(t *testing.T) {
	old := newRigConfigured(t, nil, func(c *Config) { c.PodUID, c.Probe = "11111111", true }, "t4")
	old.wantLine("Ready 1 ")
	reading, pass := make(chan struct{}, 1), make(chan struct{})
	next := &rig{t: t, config: old.config, machine: old.machine, client: old.client}
	next.config.PodUID, next.wrap = "22222222", func(s Source) Source { return gated{s, reading, pass} }
	next.start()
	next.wantReady()
	old.stop()
	<-reading
	if ready, alive := next.passes("readiness"), next.passes("liveness"); ready || !alive {
		t.Errorf("while it takes over: ready %t, alive %t", ready, alive)
	}
	close(pass)
	next.wantReady()
	if old.passes("readiness") {
		t.Error("the stopped driver is ready")
	}
}

func TestATakeoverWaitsThreeMinutesForTheAPIServer(t *testing.T) {
	unreachable := errors.New("connection refused")
	for name, test := range map[string]struct {
		answer          error
		outage, atLeast time.Duration
		passes          bool
	}{
		"a short outage":               {unreachable, 90 * time.Second, 90 * time.Second, true},
		"a starting server":            {apierrors.NewServiceUnavailable("starting"), 170 * time.Second, 170 * time.Second, true},
		"it is never reached":          {unreachable, time.Hour, 3 * time.Minute, false},
		"it is forbidden":              {apierrors.NewForbidden(resourceapi.Resource("resourceslices"), "", errors.New("no role")), time.Hour, 3 * time.Minute, false},
		"its roles are not loaded yet": {apierrors.NewForbidden(resourceapi.Resource("resourceslices"), "", errors.New("unknown")), 15 * time.Second, 15 * time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			client := fake.NewSimpleClientset()
			client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: "v1.37.2"}
			client.PrependReactor("create", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
				if time.Since(began) < test.outage {
					return true, nil, test.answer
				}
				return true, &resourceapi.ResourceSlice{}, nil
			})

			err := takeoverCheck{api: apiProbe{client: client}}.checkAPIServer(t.Context())
			if late := time.Since(began) - test.atLeast; (err == nil) != test.passes || late < 0 || late > 5*time.Second {
				t.Errorf("%s: it returns %v after %s", name, err, time.Since(began))
			}
		})
	}
}
