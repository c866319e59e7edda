package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/ownership/report"
)

// metricsPage is what an exporter answers.
type metricsPage string

func (p metricsPage) DoRaw(context.Context) ([]byte, error) { return []byte(p), nil }

func (p metricsPage) Stream(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(string(p))), nil
}

func idleLine(claim, device string, seconds int) metricsPage {
	return metricsPage(fmt.Sprintf("apportion_idle_seconds{claim_uid=\"claim-%s\",device=%q,share_id=\"share-%[1]s\"} %[3]d\n", claim, device, seconds))
}

// withExporters is the cluster of testObjects with exporters, by node.
func withExporters(t *testing.T, pages map[string]metricsPage) *clients {
	t.Helper()
	objects := testObjects()
	for node := range pages {
		objects = append(objects, &corev1.Pod{
			Namespace: "gpus", Name: node, Labels: map[string]string{"app.kubernetes.io/name": "apportion", "app.kubernetes.io/component": "exporter"},
			Spec:   corev1.PodSpec{NodeName: node, HostPID: true, Containers: []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "metrics", ContainerPort: 9400}}}}},
			Status: corev1.PodStatus{Phase: corev1.PodRunning},
		})
	}
	typed := fake.NewClientset(objects...)
	typed.PrependProxyReactor("pods", func(action clienttesting.Action) (bool, rest.ResponseWrapper, error) {
		get, ok := action.(clienttesting.ProxyGetAction)
		return ok, pages[get.GetName()], nil
	})
	return &clients{typed: typed, metadata: fakeMetadata(t)}
}

func idlePages() map[string]metricsPage {
	return map[string]metricsPage{
		"node-a": idleLine("embed", "gpu-4f3a1b2c", 0) + idleLine("notebook", "gpu-4f3a1b2c", 11*24*3600) + idleLine("small", "gpu-0badcafe-mig-1g-5gb-0", 45) +
			idleLine("ended", "gpu-4f3a1b2c", 9999),
		"node-b": idleLine("train", "gpu-cccccccc", 150*60),
	}
}

func TestIdleOwners(t *testing.T) {
	s := around(withExporters(t, idlePages()))
	stdout, stderr := printed(t, s, "--idle")
	check(t, stdout+stderr, `
IDLE   GPUS   MEMORY   NAMESPACE   POD                STATE     NODE
11d    0.5    20Gi     team-b      (claim notebook)   -         node-a
150m   1      80Gi     team-a      train-28-x2x9z     Running   node-b
GPUs held but idle: 1.5
`)
	stdout, _ = printed(t, s, "--idle", "--for=1h", "-n", "team-b", "-o", "json")
	var list report.IdleList
	if err := json.Unmarshal([]byte(stdout), &list); err != nil || len(list.Owners) != 1 || list.Owners[0].Claim.Name != "notebook" || list.Owners[0].IdleSeconds != 950400 {
		t.Errorf("%v: %s", err, stdout)
	}
	stdout, stderr = printed(t, s, "--idle", "--for=720h")
	check(t, stdout+stderr, "No holder is known to have been idle for 30d\n")
}

func TestIdleOwnersThatAreNotMeasured(t *testing.T) {
	pages := idlePages()
	delete(pages, "node-b")
	_, stderr := printed(t, around(withExporters(t, pages)), "--idle")
	check(t, stderr, `
1 of 4 holders are not measured: found no running exporter on node-b: set the chart's exporter.enabled, or specify --prometheus
GPUs held but idle: 0.5
`)
	for want, pages := range map[string]map[string]metricsPage{
		"found no running exporter on node-a": nil,
		"older than this command":             {"node-a": "up 1\n", "node-b": "up 1\n"},
		"or specify --prometheus":             {"node-a": "<html>\n", "node-b": "<html>\n"},
	} {
		var out strings.Builder
		_, err := owners(t.Context(), around(withExporters(t, pages)), &out, "--idle")
		if err == nil || !strings.Contains(err.Error(), want) || out.Len() > 0 {
			t.Errorf("got %v and %q, want an error with %q", err, &out, want)
		}
	}
}

func TestIdleOwnersFromPrometheus(t *testing.T) {
	prometheus := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// An exporter and its successor, which has not seen as much.
		const series = `{"metric": {"claim_uid": "claim-train", "device": "gpu-cccccccc", "share_id": "share-train", "instance": %q}, "value": [0, %q]}`
		_, err := fmt.Fprintf(w, `{"status": "success", "data": {"resultType": "vector", "result": [`+series+","+series+"]}}", "old", "7200", "new", "60")
		if query := r.FormValue("query"); err != nil || query != "apportion_idle_seconds" {
			t.Errorf("query %q: %v", query, err)
		}
	}))
	defer prometheus.Close()
	stdout, _ := printed(t, around(withExporters(t, nil)), "--idle", "--node=node-b", "--prometheus", prometheus.URL)
	check(t, stdout, `
IDLE   GPUS   MEMORY   NAMESPACE   POD              STATE     NODE
60s    1      80Gi     team-a      train-28-x2x9z   Running   node-b
`)
}
