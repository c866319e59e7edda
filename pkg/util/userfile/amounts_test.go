package userfile_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/util/userfile"
)

func TestAmountsAreCheckedBeforeTheyAreParsed(t *testing.T) {
	limits := func(text string) string {
		return `{"spec": {"containers": [{}, {"resources": {"limits": {` + text + `}}}]}}`
	}
	const path = "spec.containers[1].resources.limits."
	for _, test := range []struct {
		target     any
		text, want string
	}{
		{&corev1.Pod{}, limits(`"nvidia.com/gpu": -1`), path + "nvidia.com/gpu: -1 is negative"},
		{&corev1.Pod{}, limits(`"nvidia.com/gpu": 0.5`), path + "nvidia.com/gpu: 0.5 is a fraction"},
		{&corev1.Pod{}, limits(`"nvidia.com/gpu": "1500m"`), path + "nvidia.com/gpu: 1500m is a fraction"},
		{&corev1.Pod{}, limits(`"cpu:1": null`), path + "cpu:1: this is read as one name"},
		{&corev1.ResourceRequirements{}, `{"limits": "cpu:1"}`, `limits: "cpu:1" is text where names and values are needed`},
		{&corev1.Pod{}, limits(`"memory": "16GB"`), path + `memory: "16GB" is not a quantity`},
		{&corev1.Pod{}, limits(`"cpu": " 1e-2000000000"`), path + `cpu: "1e-2000000000" has a huge exponent`},
		{&corev1.Pod{}, limits(`"cpu": "1E+100"`), path + `cpu: "1E+100" has a huge exponent`},
		{&corev1.Pod{}, limits(`"cpu": 1e19`), path + "cpu: 1e+19 is too large"},
		{&corev1.Pod{}, limits(`"cpu": "` + strings.Repeat("9", 1e6) + `"`), path + `cpu: "99999999999999999999"... has 1000000 characters`},
		{&corev1.Pod{}, `{"spec": {"volumes": [{"emptyDir": {"SizeLimit": "1e999"}}]}}`, "spec.volumes[0].emptyDir.SizeLimit: "},
		{&resourceapi.ExactDeviceRequest{}, `{"count": -1}`, "count: -1 is negative"},
		{&resourceapi.ExactDeviceRequest{}, `{"capacity": {"requests": {"memory": "-5Gi"}}}`, "capacity.requests.memory: -5Gi is negative"},
		{&resourceapi.DeviceRequestAllocationResult{}, `{"consumedCapacity": {"memory": "-20Gi"}}`, "consumedCapacity.memory: -20Gi is negative"},
		{&resourceapi.CounterSet{}, `{"counters": {"a": {"value": "-1"}}}`, "counters.a.value: -1 is negative"},
	} {
		if _, err := userfile.Checked([]byte(test.text), test.target); err == nil || !strings.HasPrefix(err.Error(), test.want) {
			t.Errorf("%.100s: %v, want %s", test.text, err, test.want)
		}
	}
	// A commit's hash may look like a number, and a priority may be negative.
	const text = `{"metadata": {"labels": {"commit": "1e234567"}}, "spec": {"priority": -1.0, "overhead": {"cpu": "1e-999999999", "cpu": 0.5, "a/b": "2000m"}}}`
	const want = `{"metadata":{"labels":{"commit":"1e234567"}},"spec":{"overhead":{"a/b":"2000m","cpu":0.5},"priority":-1}}`
	if got, err := userfile.Checked([]byte(text), &corev1.Pod{}); err != nil || string(got) != want {
		t.Errorf("%s, %v", got, err)
	}
}

func TestSingleLosesNoText(t *testing.T) {
	for text, want := range map[string]string{
		"":                                      "null",
		"\ufeff# c\r---\ra: 1\r...\r---\r":      `{"a":1}`,
		`{"a": "b\/c"}`:                         `{"a":"b/c"}`,
		"- &x {a: 1, b: 2}\n- {<<: *x, a: 3}\n": `[{"a":1,"b":2},{"a":3,"b":2}]`,
		"a: 1\na: 2\n":                          `line 1: key "a" appears again on line 2: remove one`,
		`{"a": 1, "a": 2}`:                      `duplicate field "a": remove one`,
		"a: 1\n---\nb: 2\n":                     "line 3 starts a second document: join them, or give each a file of its own",
		" a: 1\nb: 2\n":                         "the document that starts on line 1 is followed by text that does not count: put --- between them, or correct the indentation",
	} {
		got, err := userfile.Single([]byte(text))
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestAHugeFileIsRefusedUnread(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "huge"))
	if err != nil {
		t.Fatal(err)
	}
	if err := file.Truncate(userfile.MaxBytes + 1); err != nil {
		t.Fatal(err)
	}
	if _, err := userfile.Read(file); err == nil || !strings.Contains(err.Error(), "larger than 512 MiB") {
		t.Errorf("error %v", err)
	}
	if at, err := file.Seek(0, io.SeekCurrent); at != 0 || err != nil {
		t.Errorf("%d bytes were read, %v", at, err)
	}
	if err := file.Close(); err != nil {
		t.Error(err)
	}
}
