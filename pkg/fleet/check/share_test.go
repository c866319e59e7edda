package check

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/gpu/measure"
)

// libraryScene is what a share meets on a node whose NVML has no limits.
type libraryScene struct {
	reason, classConfig string
	report              *measure.Report
	nvmlMiB             uint64
	scrapeErr           error
}

// workingLibrary has a share of 40776 MiB, of which a context takes 500 and an allocation 20388.
func workingLibrary() *libraryScene {
	report := goodReport()
	report.Context.TotalBytes = 40776 << 20
	report.Free = &measure.Free{Before: 40276 << 20, After: 40276 << 20, Last: 19888 << 20}
	report.Allocations = []measure.Allocation{{Bytes: 20388 << 20}, {Bytes: 30582 << 20, Error: &measure.Error{Code: measure.OutOfMemory}}}
	return &libraryScene{reason: "LimitedByLibrary", report: report, nvmlMiB: 20888}
}

func (s *libraryScene) run(t *testing.T) Row {
	t.Helper()
	r := newRig()
	r.shareReport = s.report
	r.scrape = func(string) (string, error) {
		const used = "apportion_share_memory_used_bytes"
		return fmt.Sprintf("# TYPE %s gauge\n%[1]s{pod_uid=%q} %d\n%[1]s{pod_uid=\"other\"} 1\n", used, r.pod.UID, s.nvmlMiB<<20), s.scrapeErr
	}
	r.PrependReactor("get", "resourceclaims", func(clienttesting.Action) (bool, runtime.Object, error) {
		claim := holding("a", "gpu-00000001")
		if s.reason != "" {
			claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{Conditions: []metav1.Condition{{Type: "MemoryEnforced", Reason: s.reason, Message: "the plugin's reason"}}}}
		}
		if s.classConfig != "" {
			parameters := runtime.RawExtension{Raw: []byte(`{"kind":"GPUConfig","apiVersion":"resource.apportion.dev/v1alpha1","memory":` + s.classConfig + "}")}
			claim.Status.Allocation.Devices.Config = []resourceapi.DeviceAllocationConfiguration{{
				Source: resourceapi.AllocationConfigSourceClass,
				Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: testDriver, Parameters: parameters},
			}}
		}
		return true, &claim, nil
	})

	n := nodeWith("a", h100(1, with("memoryEnforcement", word("none"))))
	c := &checker{Client: r.Clientset, Timeout: time.Minute, Progress: t.Output()}
	row, err := c.share(t.Context(), target{n, n.devices})
	if err != nil {
		t.Fatal(err)
	}
	return row
}

func TestTheShareRowUnderTheLibrary(t *testing.T) {
	for name, test := range map[string]struct {
		edit   func(*libraryScene)
		status Status
		says   string
	}{
		"it works":                {func(*libraryScene) {}, Pass, "the library counts 20888 MiB, and NVML 20888 MiB"},
		"NVML counts a bit more":  {func(s *libraryScene) { s.nvmlMiB += 64 }, Pass, "NVML 20952 MiB"},
		"NVML counts much more":   {func(s *libraryScene) { s.nvmlMiB += 65 }, Fail, "NVML 20953 MiB"},
		"NVML counts much less":   {func(s *libraryScene) { s.nvmlMiB -= 65 }, Fail, "NVML 20823 MiB"},
		"no metrics":              {func(s *libraryScene) { s.scrapeErr = errors.New("forbidden") }, Pass, "not compared"},
		"the whole GPU":           {func(s *libraryScene) { s.report.Context.TotalBytes = 81000 << 20 }, Fail, "a total of 81000 MiB"},
		"more does not fail":      {func(s *libraryScene) { s.report.Allocations[1].Error = nil }, Fail, "not enforced"},
		"CUDA keeps a block":      {func(s *libraryScene) { s.report.Free.After -= 2 << 20 }, Pass, "was refused"},
		"frees are missed":        {func(s *libraryScene) { s.report.Free.After -= 417 << 20 }, Fail, "only 39859 MiB after"},
		"the share has none":      {func(s *libraryScene) { s.reason = "NotSupported" }, Skipped, "the plugin's reason"},
		"the claim does not tell": {func(s *libraryScene) { s.reason = "" }, Fail, "status does not say"},
		"shares may burst":        {func(s *libraryScene) { s.classConfig = `{"limitPercent":200}` }, Skipped, "limitPercent"},
		"shares may not burst":    {func(s *libraryScene) { s.classConfig = `{"limitPercent":100}` }, Pass, "was refused"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				scene := workingLibrary()
				test.edit(scene)
				if row := scene.run(t); row.Status != test.status || !strings.Contains(row.Measured, test.says) {
					t.Errorf("got %+v, want %s and %q", row, test.status, test.says)
				}
			})
		})
	}
}

func TestOnlyTheOverrunDeclinesTheLibrary(t *testing.T) {
	n := nodeWith("a", h100(1, with("memoryEnforcement", word("none"))))
	n.plugin.Spec.InitContainers = []corev1.Container{{Name: "fake-machine", Args: []string{"--machine=/fake"}}}
	for feature, want := range map[Feature]string{Overrun: "false", Share: ""} {
		if got := newPod(feature, target{n, n.devices}, "p", time.Minute).Annotations["apportion.dev/memory-library"]; got != want {
			t.Errorf("the pod of %s has the annotation %q, want %q", feature, got, want)
		}
	}
}
