package scrape

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestASidecarDoesNotHideTheExporter(t *testing.T) {
	pod := &corev1.Pod{
		Namespace: "system", Labels: map[string]string{"app.kubernetes.io/component": "exporter"},
		Spec: corev1.PodSpec{Containers: []corev1.Container{
			{Name: "proxy", Ports: []corev1.ContainerPort{{Name: "metrics", ContainerPort: 15020}}},
			{Name: "exporter", Ports: []corev1.ContainerPort{{Name: "metrics", ContainerPort: 9400}}},
		}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning},
	}

	want := Exporter{"system", "", "", "9400"}
	if got := (Scraper{Namespace: "system"}).Among([]*corev1.Pod{pod}); got == nil || *got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
