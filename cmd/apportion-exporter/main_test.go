package main

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/cmd/internal/servicetest"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/metrics/gpumetrics"
)

func program() service.Program { return newProgram(defaultOptions()) }

func file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestABadCallIsOneLineAndStatusTwo(t *testing.T) {
	servicetest.RefusesBadCalls(t, program,
		servicetest.Bad("unknown flag", []string{"--colectors=a"}, nil, "unknown flag: --colectors"),
		servicetest.Bad("argument", []string{"serve"}, nil, `"serve"`, "--help"),
		servicetest.Bad("driver name", []string{"--driver-name=../a"}, nil, `--driver-name "../a"`),
		servicetest.Bad("relative paths", []string{"--kubelet-plugins-directory-path=p", "--container-driver-root=r", "--ownership-socket=s"}, nil, `"p"`, `"r"`, `"s"`, "absolute"),
		servicetest.Bad("interval", []string{"--collect-interval=1ms"}, nil, "--collect-interval 1ms", "100ms"),
		servicetest.Bad("interval in milliseconds, as dcgm-exporter has it", []string{"--collect-interval=1000"}, nil, "--collect-interval", `"1000"`),
		servicetest.Bad("retention", []string{"--retain-ended=0s"}, nil, "--retain-ended 0s"),
		servicetest.Bad("retention of totals", []string{"--retain-totals=1m"}, nil, "--retain-totals 1m0s", "--retain-ended"),
		servicetest.Bad("number of totals", []string{"--max-totals=0"}, nil, "--max-totals 0"),
		servicetest.Bad("address", []string{"--web.listen-address=9400"}, nil, `--web.listen-address "9400"`),
		servicetest.Bad("no web config", []string{"--web.config.file=/nonexistent"}, nil, "--web.config.file", "/nonexistent"),
		servicetest.Bad("bad web config", []string{"--web.config.file=" + file(t, "web.yml", "tls: {}\n")}, nil, "--web.config.file", "tls"),
		servicetest.Bad("no fields file", []string{"--collectors=/nonexistent"}, nil, "--collectors", "/nonexistent"),
		servicetest.Bad("bad fields file", []string{"-f", file(t, "f.csv", "gauge, DCGM_FI_DEV_GPU_UTIL\n")}, nil, "--collectors", "line 1"),
		servicetest.Bad("no field that NVML has", []string{"-f", file(t, "f.csv", "DCGM_FI_DEV_CPU_TEMP_CURRENT, gauge, No GPU's.\n")}, nil, "--collectors", "docs/reference/metrics.md"),
		servicetest.Bad("log format", []string{"--logging-format=xml"}, nil, "xml", "text", "json"),
		servicetest.Bad("variable", nil, servicetest.Environment{"WEB_LISTEN_ADDRESS": "9400"}, `"9400"`),
	)
}

func TestSettingsComeFromFlagsThenFromTheEnvironment(t *testing.T) {
	o := defaultOptions()
	servicetest.Parse(t, o, []string{"--driver-name=from-flag", "-f", file(t, "f.csv", "# Mine.\nDCGM_FI_DEV_GPU_UTIL, gauge, Busy.\nDCGM_FI_DEV_NO_SUCH, gauge, None.\n")}, servicetest.Environment{
		"DRIVER_NAME": "from-variable", "NODE_NAME": "node-a", "COLLECT_INTERVAL": "5s", "WEB_LISTEN_ADDRESS": "localhost:0",
		"RETAIN_ENDED": "1m", "HELP": "1", "HOSTNAME": "host",
	})
	if err := o.Complete(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := []string{o.driver.Name, o.nodeName, o.interval.String(), o.address, o.retainEnded.String(), o.ownershipSocket, strings.Join(o.fields, " ")}
	want := []string{"from-flag", "node-a", "5s", "localhost:0", "1m0s", "/var/lib/kubelet/plugins/from-flag/ownership/ownership.sock", "DCGM_FI_DEV_GPU_UTIL"}
	if !slices.Equal(got, want) {
		t.Errorf("settings are %q, want %q", got, want)
	}
}

func TestTheHostsNameAndDCGMsFieldsAreTheDefaults(t *testing.T) {
	o := defaultOptions()
	o.ownershipSocket = "/run/ownership.sock"
	if err := o.Complete(t.Context()); err != nil {
		t.Fatal(err)
	}
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	if o.nodeName != name || o.ownershipSocket != "/run/ownership.sock" || !slices.Equal(o.fields, gpumetrics.Default()) {
		t.Errorf("%+v", o)
	}
}

func TestTheFlagsInTestdataAreTheProgramsFlags(t *testing.T) {
	servicetest.FileHasFlags(t, "testdata/flags.md", defaultOptions())
}

func TestTheNamesOfDCGMExporter49(t *testing.T) {
	onlyNew := file(t, "new.csv", "DCGM_FI_DEV_FB_USED_BYTES, gauge, Memory.\nDCGM_FI_DEV_GPU_UTIL_RATIO, gauge, Busy.\n")
	mixed := file(t, "mixed.csv", "DCGM_FI_DEV_FB_USED_BYTES, gauge, Memory.\nDCGM_FI_DEV_GPU_UTIL, gauge, Busy.\n")
	values := map[string]string{
		"DCGM_FI_DEV_FB_USED": "3072", "DCGM_FI_DEV_FB_USED_BYTES": "3.221225472e+09",
		"DCGM_FI_DEV_GPU_UTIL": "57", "DCGM_FI_DEV_GPU_UTIL_RATIO": "0.57",
	}
	oldNames := []string{"DCGM_FI_DEV_FB_USED", "DCGM_FI_DEV_GPU_UTIL"}
	newNames := []string{"DCGM_FI_DEV_FB_USED_BYTES", "DCGM_FI_DEV_GPU_UTIL_RATIO"}

	for name, test := range map[string]struct {
		flags, want        []string
		hostname, capacity bool
	}{
		"by default":            {want: oldNames},
		"a file with new names": {flags: []string{"-f", onlyNew}, want: newNames, hostname: true},
		"the flag":              {flags: []string{"--dcgm49-names"}, want: slices.Concat(oldNames, newNames), hostname: true, capacity: true},
		"the flag and a file":   {flags: []string{"--dcgm49-names", "-f", mixed}, want: slices.Concat(oldNames, newNames), hostname: true},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"h100-sxm5-80gb"}})
			if err != nil {
				t.Fatal(err)
			}
			if err := m.SetLoad("0", fakegpu.Load{GPUPercent: 57, MemoryBytes: 3 << 30}); err != nil {
				t.Fatal(err)
			}
			server, plugins := driver(t)
			server.Set(nil, "", time.Now())
			o := optionsFor(m)
			servicetest.Parse(t, o, test.flags, servicetest.Environment{"NODE_NAME": "node-a"})
			o.driver.Name = "gpu.example.com"
			o.driver.PluginsDir = plugins

			p := start(t, o)
			p.until(t, "a utilization", func(line string) bool { return strings.HasPrefix(line, "DCGM_FI_DEV_GPU_UTIL") })
			_, body := p.get(t, http.DefaultClient, "http://"+p.address+"/metrics", "")

			for metric, value := range values {
				served := regexp.MustCompile(`(?m)^` + metric + `\{.*Hostname="node-a".*\} ` + regexp.QuoteMeta(value) + `$`).MatchString(body)
				if served != slices.Contains(test.want, metric) {
					t.Errorf("%s with the value %s is served: %t", metric, value, served)
				}
			}
			if strings.Contains(body, `hostname="node-a"`) != test.hostname || strings.Contains(body, "DCGM_FI_DEV_FB_CAPACITY_BYTES{") != test.capacity {
				t.Errorf("want the label hostname: %t, and the capacity: %t, in\n%s", test.hostname, test.capacity, body)
			}
		})
	}
}
