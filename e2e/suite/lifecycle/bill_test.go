package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/promtest"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

const (
	scrapeInterval = 15 * time.Second
	// settles is the time after which Prometheus has all that a new exporter has charged.
	settles = 3 * time.Minute
)

// billing is a Prometheus with the guide's scrape config.
type billing struct {
	*release
	prometheus *promtest.Server
	tokenFile  string
}

func (r *release) startBilling(t *testing.T) *billing {
	t.Helper()
	guide, err := os.ReadFile("../../../docs/guides/monitoring.md")
	must(t, err)
	var config struct {
		Jobs []map[string]any `json:"scrape_configs"`
	}
	must(t, yaml.Unmarshal(regexp.MustCompile("(?s)(scrape_configs:.*?)```").FindSubmatch(guide)[1], &config))

	// This build of Prometheus has no discovery for Kubernetes, so a file gives it the same labels.
	dir, job := t.TempDir(), config.Jobs[0]
	b := &billing{release: r, tokenFile: filepath.Join(dir, "token")}
	targets := filepath.Join(dir, "targets.json")
	delete(job, "kubernetes_sd_configs")
	job["file_sd_configs"] = []any{map[string]any{"files": []string{targets}}}
	authorization, _ := job["authorization"].(map[string]any)
	authorization["credentials_file"] = b.tokenFile
	b.copyToken(t)

	var discovering sync.WaitGroup
	t.Cleanup(discovering.Wait)
	discovering.Go(func() {
		for tick := time.Tick(time.Second); t.Context().Err() == nil; <-tick {
			if err := r.writeTargets(t.Context(), targets); err != nil && t.Context().Err() == nil {
				t.Error(err)
			}
		}
	})

	binary, err := cluster.BuildPrometheus(t.Context(), cluster.Options{})
	must(t, err)
	b.prometheus, err = promtest.Start(t.Context(), promtest.Options{Binary: binary, Dir: dir, Interval: scrapeInterval, Job: job})
	must(t, err)
	t.Cleanup(func() { must(t, b.prometheus.Stop()) })
	return b
}

func (r *release) writeTargets(ctx context.Context, file string) error {
	pods, err := r.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=exporter"})
	if err != nil {
		return fmt.Errorf("list the exporters: %w", err)
	}

	groups := []any{}
	for _, pod := range pods.Items {
		labels := map[string]string{"__meta_kubernetes_pod_container_port_name": "metrics", "__meta_kubernetes_pod_node_name": pod.Spec.NodeName}
		if pod.Status.PodIP != "" {
			groups = append(groups, map[string]any{"targets": []string{pod.Status.PodIP + ":9400"}, "labels": labels})
		}
	}
	data, err := json.Marshal(groups)
	if err != nil {
		return fmt.Errorf("encode the targets: %w", err)
	}
	return atomicfile.WriteVolatile(file, data, 0o600)
}

func (b *billing) copyToken(t *testing.T) {
	t.Helper()
	must(t, os.WriteFile(b.tokenFile, []byte(b.token(t)), 0o600))
}

// run starts a Job with a whole GPU, and end returns for how many seconds it has held it.
func (b *billing) run(t *testing.T, name string) (end func() float64) {
	t.Helper()
	must(t, b.cluster.Apply(t.Context(), fmt.Appendf(nil, `{apiVersion: batch/v1, kind: Job, metadata: {name: %s, namespace: default}, spec: {template: {spec: {
		restartPolicy: Never, terminationGracePeriodSeconds: 1, nodeSelector: {kubernetes.io/hostname: %s},
		containers: [{name: main, image: %q, command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 1}}}]}}}}`, name, nodeA, cluster.BusyboxImage)))
	b.awaitOutput(t, "Running", "get", "pods", "-l", "job-name="+name, "-o", "jsonpath={..phase}")
	began := time.Now()
	return func() float64 {
		b.kubectl(t, "delete", "job", name, "--cascade=foreground")
		return time.Since(began).Seconds()
	}
}

// billed is the answer of the guide's query, for one Job.
func (b *billing) billed(t *testing.T, name string) float64 {
	t.Helper()
	answer, err := b.prometheus.Query(t.Context(), `sum(increase(apportion_workload_gpu_seconds_total{namespace="default", workload="`+name+`"}[1d]))`, time.Now())
	must(t, err)
	if len(answer) != 1 {
		t.Fatalf("Job %s is not billed", name)
	}
	return answer[0].Samples[0].Value
}

// The test sleeps because time is what is billed.
func TestTheBill(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	r.deploy(t, current)
	b := r.startBilling(t)
	selectNodes := func(value string) {
		r.kubectl(t, "patch", "daemonset", "apportion-exporter", "-n", namespace, `--patch={"spec": {"template": {"spec": {"nodeSelector": {"none": `+value+`}}}}}`)
	}

	r.step(t, "an outage and an update", func(t *testing.T) {
		t.Helper()
		endLong := b.run(t, "long")
		time.Sleep(settles)
		selectNodes(`"true"`)
		time.Sleep(time.Minute)
		endShort := b.run(t, "short")
		time.Sleep(time.Minute)
		held := map[string]float64{"short": endShort()}
		time.Sleep(time.Minute)
		selectNodes("null")
		time.Sleep(settles)
		r.deploy(t, current, "podLabels.a=b", "exporter.podLabels.a=b")
		held["long"] = endLong()
		time.Sleep(settles)

		for name, seconds := range held {
			billed := b.billed(t, name)
			if t.Logf("%s has held its GPU for %.0f s, and is billed %.0f s", name, seconds, billed); math.Abs(billed-seconds) > 2*scrapeInterval.Seconds() {
				t.Error("that differs by more than two scrape intervals")
			}
		}
	})

	r.step(t, "a rollback and a second upgrade", func(t *testing.T) {
		t.Helper()
		r.loadPrevious(t, previousRelease)
		old := r.deploy(t, previousRelease)
		end := b.run(t, "across")
		for range 2 {
			time.Sleep(settles)
			r.deploy(t, current)
			b.copyToken(t)
			time.Sleep(settles)
			r.rollback(t, old, previousRelease)
		}

		held, billed := end(), b.billed(t, "across")
		if t.Logf("the Job has held its GPU for %.0f s, and is billed %.0f s", held, billed); billed > held || billed < held*2/3 {
			t.Error("want no more than that, and at least two thirds of it")
		}
	})
}
