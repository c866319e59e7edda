package gpurequest

import (
	"strings"
	"testing"
)

func TestSeparateInitRequests(t *testing.T) {
	in := installed(t, "{}")
	for _, test := range []struct {
		main, spec string
		want       int
	}{
		{"MEMORY: 4Gi", withInit("MEMORY: 12Gi"), 1},
		{"PARTITION: 10Gi", withInit("MEMORY: 1Gi"), 1},
		{"MEMORY: 12Gi", withInit("MEMORY: 4Gi"), 0},
		{"MEMORY: 12Gi", withInit("cpu: 1"), 0},
		{"cpu: 1", withInit("MEMORY: 4Gi"), 0},
		{"MEMORY: 4Gi", strings.Replace(withInit("MEMORY: 12Gi"), "name:", "restartPolicy: Always, name:", 1), 0},
	} {
		pod := translated(t, in, podOf(t, "", test.spec, test.main)).Pod
		if got := in.SeparateInitRequests(pod); len(got) != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
