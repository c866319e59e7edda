package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// stuckCluster has a Job's pod that cannot end, and a pod whose container the runtime refuses.
func stuckCluster(changes map[string]string) map[string]string {
	const (
		since = `"2020-01-01T00:00:00Z"`
		pods  = `{"items":[
			{"metadata":{"namespace":"team","name":"done","uid":"done","ownerReferences":[{"kind":"Job","name":"train","controller":true}]},
			"spec":{"nodeName":"n","restartPolicy":"Never","resourceClaims":[{"name":"gpu","resourceClaimName":"c"}],"containers":[{"resources":{"claims":[{"name":"gpu"}]}}]},
			"status":{"phase":"Running","conditions":[{"type":"PodReadyToStartContainers","status":"False","lastTransitionTime":` + since + `}],
				"containerStatuses":[{"state":{"terminated":{"finishedAt":` + since + `}}}]}},
			{"metadata":{"namespace":"team","name":"refused","uid":"refused"},
			"spec":{"nodeName":"n","resourceClaims":[{"name":"gpu","resourceClaimName":"c"}],"containers":[{"resources":{"claims":[{"name":"gpu"}]}}]},
			"status":{"phase":"Pending","conditions":[{"type":"ContainersReady","status":"False","lastTransitionTime":` + since + `}],
				"containerStatuses":[{"name":"main","state":{"waiting":{"reason":"RunContainerError","message":"run --token=s3cr3t"}}}]}}]}`
		claims = `{"items":[{"metadata":{"namespace":"team","name":"c","uid":"c"},"status":{"reservedFor":[{"uid":"done"},{"uid":"refused"}],
			"allocation":{"devices":{"results":[{"driver":"gpu.apportion.dev"}]}}}}]}`
		events = `{"items":[{"metadata":{"namespace":"team"},"involvedObject":{"namespace":"team","name":"done","uid":"c"},"reason":"UnprepareFailed","message":"no\u001b[2J","lastTimestamp":` + since + `}]}`
	)
	cluster := map[string]string{
		"/apis/fleet.apportion.dev/v1alpha1/gpunodes": `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready"}}]}`,
		"/api/v1/nodes": "", // Without nodes, the missing plugin is not noticed.
		"/api/v1/pods":  pods, "/api/v1/namespaces/team/pods": pods,
		"/api/v1/events": events, "/api/v1/namespaces/team/events": events,
		"/apis/resource.k8s.io/v1/resourceclaims": claims, "/apis/resource.k8s.io/v1/namespaces/team/resourceclaims": claims,
	}
	maps.Copy(cluster, changes)
	return cluster
}

func TestTheCommandsQuoteAFailingUnprepare(t *testing.T) {
	const quote = `has been unable to end since 2020-01-01T00:00:00Z, and keeps its GPUs. Its claim's Event UnprepareFailed says: "no\x1b[2J"`
	admin := map[string]string{"/api/v1/nodes": `{"items":[]}`}
	for _, test := range []struct {
		args    string
		changes map[string]string
		code    int
	}{
		{"doctor", nil, 3},
		{"doctor n", nil, 3},
		{"explain done", admin, 1},
		{"explain job/train", admin, 1},
		{"explain done", nil, 1},
	} {
		code, said := asPlugin(t, strings.Fields(test.args+" --context gpus --kubeconfig "+kubeconfigFor(t, stuckCluster(test.changes)))...)
		if code != test.code || !strings.Contains(said, quote) {
			t.Errorf("%s ends with %d, and says: %s", test.args, code, said)
		}
	}
}

func TestAPodThatIsJustEndingIsNotCalledStuck(t *testing.T) {
	for _, test := range []struct {
		ago      time.Duration
		hasEvent bool
		want     string
	}{
		{time.Second, false, "ran out of RAM"},
		{time.Second, true, "unable to end"},
		{time.Minute, false, "unable to end"},
	} {
		ended := time.Now().Add(-test.ago).UTC().Format(time.RFC3339)
		edit := strings.NewReplacer("2020-01-01T00:00:00Z", ended, `"terminated":{`, `"terminated":{"reason":"OOMKilled","exitCode":137,`)
		cluster := stuckCluster(nil)
		for path, objects := range cluster {
			cluster[path] = edit.Replace(objects)
		}
		if !test.hasEvent {
			cluster["/api/v1/namespaces/team/events"] = `{"items":[]}`
		}

		for _, name := range []string{"done", "job/train"} {
			if _, said := asPlugin(t, "explain", name, "--context", "gpus", "--kubeconfig", kubeconfigFor(t, cluster)); !strings.Contains(said, test.want) {
				t.Errorf("%+v: about %s it says: %s", test, name, said)
			}
		}
	}
}

func TestASupportBundleHasTheFindingsButNotTheRuntimesMessages(t *testing.T) {
	file := filepath.Join(t.TempDir(), "bundle.tar.gz")
	kubeconfig := kubeconfigFor(t, stuckCluster(nil))
	if code, said := asPlugin(t, "support-bundle", "--check=false", "--file", file, "--context", "gpus", "--kubeconfig", kubeconfig); code != 0 {
		t.Fatal(said)
	}

	files := unpack(t, file)
	for name, want := range map[string]string{"doctor.txt": "Pod team/refused has not been ready", "missing.txt": "doctor.txt: A node whose plugin is dead may be shown as Ready"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q:\n%s", name, want, files[name])
		}
	}
	for name, content := range files {
		if strings.Contains(content, "s3cr3t") {
			t.Errorf("%s quotes the runtime:\n%s", name, content)
		}
	}
}

// unpack returns the contents of an archive's files, by their base names.
func unpack(t *testing.T, file string) map[string]string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}

	files := map[string]string{}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		content, readErr := io.ReadAll(archive)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		files[path.Base(header.Name)] = string(content)
	}
}
