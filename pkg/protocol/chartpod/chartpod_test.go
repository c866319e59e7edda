package chartpod

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestASidecarInFirstPlaceIsNotTheProgram(t *testing.T) {
	for names, want := range map[string]string{"proxy plugin mps": "plugin", "proxy exporter": "exporter", "plugin proxy": "plugin", "other proxy": "other"} {
		var pod corev1.PodSpec
		for name := range strings.FieldsSeq(names) {
			pod.Containers = append(pod.Containers, corev1.Container{Name: name})
		}

		if got := Program(&pod).Name; got != want {
			t.Errorf("of %s, the program is %s, want %s", names, got, want)
		}
	}
}
