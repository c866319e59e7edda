package cordon

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
)

// firstFormat is a request as the first release with cordons writes it. Later ones must read it.
const firstFormat = `{"version":1,"gpus":["gpu-4f3a1b2c"],"holder":"defrag","until":"2026-01-02T15:00:00Z"}`

var until = time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)

func annotated(value string) *corev1.Node {
	return &corev1.Node{Name: "node-a", Annotations: map[string]string{"apportion.dev/cordon-gpus": value}}
}

func TestARequestIsWrittenAndRead(t *testing.T) {
	request := Request{GPUs: []string{"gpu-4f3a1b2c"}, Holder: "defrag", Until: until.In(time.FixedZone("", 3600))}
	if value, err := request.Encode(); value != firstFormat || err != nil {
		t.Errorf("it is written as %s, %v", value, err)
	}
	for before, want := range map[time.Duration]*Request{time.Hour: &request, time.Second: &request, 0: nil, -time.Hour: nil} {
		got, err := Of(annotated(firstFormat), until.Add(-before))
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s before its end: %v (-want +got):\n%s", before, err, diff)
		}
	}
	if got, err := Of(&corev1.Node{}, until); got != nil || err != nil {
		t.Errorf("a node without the annotation has %v, %v", got, err)
	}
	if _, err := (Request{Holder: "defrag", Until: until}).Encode(); err == nil {
		t.Error("a request without GPUs was written")
	}
}

func TestRequestsThatHaveNoEffect(t *testing.T) {
	for _, tc := range []struct{ from, to, want string }{
		{firstFormat, "", "unexpected end of JSON"},
		{firstFormat, "null", `"gpus" is empty`},
		{`"version":1`, `"version":2`, "newer release"},
		{`"gpu-4f3a1b2c"`, ``, `"gpus" is empty`},
		{"gpu-4f3a1b2c", "GPU-4f3a1b2c-0000-0000-0000-000000000000", "is not a device name"},
		{"gpu-4f3a1b2c", "gpu-4f3a1b2c-mig-1g-10gb-0", "name its GPU, gpu-4f3a1b2c"},
		{"defrag", "", `"holder" must say`},
		{"defrag", strings.Repeat("x", 257), `"holder" must say`},
		{`"until"`, `"till"`, `"until" is missing`},
		{"2026-01-02T15:00:00Z", "5m", "cannot parse"},
		{"15:00:00", "16:00:00", "at most 30 minutes"},
	} {
		got, err := Of(annotated(strings.Replace(firstFormat, tc.from, tc.to, 1)), until.Add(-time.Second))
		if got != nil || err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(err.Error(), "of node node-a") {
			t.Errorf("with %q: %v, %v; want an error with %q", tc.to, got, err, tc.want)
		}
	}
}

// slice has devices that are written as their name and the keys of their taints.
func slice(node string, devices ...string) *resourceapi.ResourceSlice {
	s := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: "example.com", NodeName: &node}}
	for _, text := range devices {
		words := strings.Fields(text)
		d := resourceapi.Device{Name: words[0], Taints: []resourceapi.DeviceTaint{}}
		for _, key := range words[1:] {
			d.Taints = append(d.Taints, resourceapi.DeviceTaint{Key: "example.com/" + key, Effect: resourceapi.DeviceTaintEffectNoSchedule})
		}
		s.Spec.Devices = append(s.Spec.Devices, d)
	}
	return s
}

func TestInEffect(t *testing.T) {
	published := []*resourceapi.ResourceSlice{
		slice("a", "gpu-0000000a cordoned", "gpu-0000000b cordoned", "gpu-0000000c health", "nic-0"),
		slice("a", "gpu-0000000a-mig-1g-10gb-0 health cordoned", "gpu-0000000b-mig-1g-10gb-0", "gpu-0000000d-mig-1g-10gb-0 cordoned"),
		slice("b", "gpu-0000000a", "gpu-0000000e cordoned"),
		{},
	}
	for gpus, want := range map[string]bool{
		"gpu-0000000a": true, "gpu-0000000a gpu-0000000d": true,
		"gpu-0000000a gpu-0000000b": false, "gpu-0000000c": false, "gpu-0000000e": false,
	} {
		if got := InEffect(published, "a", strings.Fields(gpus)); got != want {
			t.Errorf("for %s: %t", gpus, got)
		}
	}
}

func TestLifted(t *testing.T) {
	published := []*resourceapi.ResourceSlice{slice("a", "gpu-0000000a cordoned health", "gpu-0000000b cordoned"), slice("a", "gpu-0000000c health")}
	before := published[0].DeepCopy()
	got := Lifted(published)
	if diff := cmp.Diff(slice("a", "gpu-0000000a health", "gpu-0000000b"), got[0]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got[1] != published[1] || !cmp.Equal(before, published[0]) {
		t.Error("a slice without the taint was copied, or the input was modified")
	}
}

func TestTheTwoRequestsAddUp(t *testing.T) {
	now := time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)
	node := &corev1.Node{}
	node.Annotations = map[string]string{
		"apportion.dev/cordon-gpus": `{"gpus":["gpu-0000000b"],"holder":"defrag","until":"2026-01-02T15:02:00Z"}`,
		"apportion.dev/hold-gpus":   `{"gpus":["gpu-0000000a","gpu-0000000b"],"holder":"preemption","until":"2026-01-02T15:30:00Z"}`,
	}
	gpus, until, err := Wanted(node, now)
	if strings.Join(gpus, " ") != "gpu-0000000a gpu-0000000b" || until.Sub(now) != 2*time.Minute || err != nil {
		t.Errorf("%v until %s: %v", gpus, until, err)
	}
	node.Annotations["apportion.dev/cordon-gpus"] = "{"
	if gpus, _, err := Wanted(node, now); len(gpus) != 2 || err == nil {
		t.Errorf("beside a damaged request: %v, %v", gpus, err)
	}
}
