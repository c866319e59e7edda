package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/gpunode"
)

// secret is in every place of the test's cluster that a bundle must not copy.
const secret = "s3cr3t"

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: namespace, Name: name,
		Labels:      map[string]string{"app.kubernetes.io/name": "apportion", "app.kubernetes.io/instance": "prod", "app.kubernetes.io/component": "kubelet-plugin"},
		Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: secret, "evil-apportion.dev/x": secret, "apportion.dev/note": "kept"},
	}
}

func pluginPod(node string) *corev1.Pod {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	pod := &corev1.Pod{
		ObjectMeta: meta("system", "plugin-"+node),
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{
			{Name: "plugin", Image: "apportion:1", Args: []string{"--container-driver-root=/driver-root"}, Env: []corev1.EnvVar{{Name: "PROXY", Value: secret}}},
			{Name: "injected", Image: "mesh:2", Args: []string{"--token=" + secret}},
		}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
			{Name: "plugin", State: running, LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}},
			{Name: "injected", State: running},
		}},
	}
	pod.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}
	return pod
}

func gpuNode(name, stage string) fleet.GPUNode {
	return fleet.GPUNode{ObjectMeta: meta("", name), Status: fleet.GPUNodeStatus{Stage: stage, DriverVersion: "580.95.05"}}
}

// testCluster has one node.
func testCluster(t *testing.T) (Cluster, *fake.Clientset) {
	t.Helper()
	pod := pluginPod("node-a")
	client := fake.NewClientset(
		pod,
		&appsv1.DaemonSet{ObjectMeta: meta("system", "plugin"), Spec: appsv1.DaemonSetSpec{Template: corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}}},
		&corev1.Node{ObjectMeta: meta("", "node-a")},
		&corev1.Pod{Namespace: "system", Name: secret},
		&corev1.Event{ObjectMeta: meta("system", "event"), Reason: "GPUUnhealthy"},
		&resourceapi.ResourceSlice{ObjectMeta: meta("", "slice")},
		&resourceapi.DeviceClass{ObjectMeta: meta("", "class"), Spec: resourceapi.DeviceClassSpec{Config: []resourceapi.DeviceClassConfiguration{{
			Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: secret},
		}}}},
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var list runtime.Object = &fleet.GPUNodeList{Items: []fleet.GPUNode{gpuNode("node-a", fleet.StageReady)}}
		if path.Base(r.URL.Path) == "gpufleets" {
			list = &fleet.GPUFleetList{Items: []fleet.GPUFleet{{ObjectMeta: meta("", "default")}}}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(list); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	gpuNodes, err := gpunode.NewClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	exec := func(_ context.Context, pod *corev1.Pod, container string, command []string) ([]byte, error) {
		return fmt.Append(nil, pod.Name, " ", container, " ", command), nil
	}
	return Cluster{Client: client, GPUNodes: gpuNodes, Exec: exec}, client
}

// collect returns the files of a bundle as tar reads them.
func collect(t *testing.T, c Cluster) map[string]string {
	t.Helper()
	files, err := c.Files(t.Context(), Scope{Version: "1.2.3"})
	if err != nil {
		t.Fatal(err)
	}
	var archive Archive
	archive.Add(t.Context(), time.Minute, files...)
	var written bytes.Buffer
	if err := archive.Write(&written, "bundle", time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	plain, err := gzip.NewReader(&written)
	if err != nil {
		t.Fatal(err)
	}
	contents := map[string]string{}
	for reader := tar.NewReader(plain); ; {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return contents
		} else if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(reader)
		if err != nil {
			t.Fatal(err)
		}
		contents[strings.TrimPrefix(header.Name, "bundle/")] = string(content)
	}
}

func TestABundleHasWhatAReportNeedsAndNoSecrets(t *testing.T) {
	c, client := testCluster(t)
	want := map[string]string{
		"versions.yaml":                    "cli: 1.2.3\nimages:\n- apportion:1\n- mesh:2\n",
		"daemonsets.yaml":                  "--container-driver-root=/driver-root",
		"pods.yaml":                        "name: plugin-node-a",
		"gpunodes.yaml":                    "driverVersion: 580.95.05",
		"gpufleets.yaml":                   "name: default",
		"deviceclasses.yaml":               "name: class",
		"events.yaml":                      "reason: GPUUnhealthy",
		"nodes/node-a/node.yaml":           "apportion.dev/note: kept",
		"nodes/node-a/resourceslices.yaml": "name: slice",
		"nodes/node-a/inventory.yaml":      "plugin-node-a plugin [/usr/bin/apportion inventory --output=yaml --driver-root=/driver-root]",

		"logs/system/plugin-node-a/plugin.log":          "fake logs",
		"logs/system/plugin-node-a/plugin.previous.log": "fake logs",
	}
	got := collect(t, c)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))); diff != "" {
		t.Errorf("files (-want +got):\n%s%s", diff, got["missing.txt"])
	}
	for name, content := range got {
		if strings.Count(content, want[name]) != 1 || strings.Contains(content, secret) {
			t.Errorf("%s should have %q once and no %s:\n%s", name, want[name], secret, content)
		}
	}
	for _, action := range client.Actions() {
		if resource := action.GetResource().Resource; resource == "secrets" || resource == "configmaps" || action.GetVerb() != "get" && action.GetVerb() != "list" {
			t.Errorf("it did %s %s", action.GetVerb(), resource)
		}
	}
}

func TestWhatCannotBeReadIsNamedAndTheRestIsKept(t *testing.T) {
	c, client := testCluster(t)
	client.PrependReactor("list", "resourceslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(action.GetResource().GroupResource(), "", errors.New("no role"))
	})
	got := collect(t, c)
	want := "nodes/node-a/resourceslices.yaml: resourceslices.resource.k8s.io is forbidden: no role\n"
	if _, there := got["nodes/node-a/resourceslices.yaml"]; there || got["missing.txt"] != want || got["nodes/node-a/node.yaml"] == "" {
		t.Errorf("files are %v, and missing is %q", slices.Sorted(maps.Keys(got)), got["missing.txt"])
	}
}

func TestAFileThatHangsCostsOnlyItself(t *testing.T) {
	var archive Archive
	archive.Add(t.Context(), time.Millisecond,
		File{"hangs", func(ctx context.Context) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }}, value("works", 1, nil))
	if len(archive.files) != 1 || !slices.Equal(archive.Missing, []string{"hangs: context deadline exceeded"}) {
		t.Errorf("files %v, missing %v", archive.files, archive.Missing)
	}
}

func TestAnUnknownNodeIsRefused(t *testing.T) {
	c, _ := testCluster(t)
	if _, err := c.Files(t.Context(), Scope{Node: "node-z"}); !apierrors.IsNotFound(err) {
		t.Errorf("error is %v", err)
	}
}

func TestNodesWithAProblemComeFirst(t *testing.T) {
	gpuNodes := []fleet.GPUNode{gpuNode("a-without-gpus", fleet.StageHardware), gpuNode("x-not-ready", fleet.StageHardware), gpuNode("y-crashed", fleet.StageReady)}
	gpuNodes[0].Status.BlockedBy = string(fleet.NoGPUs)
	for i := range 20 {
		gpuNodes = append(gpuNodes, gpuNode(fmt.Sprintf("n%02d", i), fleet.StageReady))
	}
	crashed := pluginPod("y-crashed")
	crashed.Status.ContainerStatuses[0].State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{}}
	got := chooseNodes(gpuNodes, []corev1.Pod{*crashed, *pluginPod("z-never-reported"), *pluginPod("n19")})
	want := []string{"x-not-ready", "y-crashed", "z-never-reported", "n00", "n01", "n02", "n03", "n04", "n05", "n06"}
	if !slices.Equal(got, want) {
		t.Errorf("nodes are %v, want %v", got, want)
	}
}

func TestATenantsDaemonSetIsNotCollected(t *testing.T) {
	c, client := testCluster(t)
	copied := &appsv1.DaemonSet{ObjectMeta: meta("tenant", "plugin"), Spec: appsv1.DaemonSetSpec{Template: corev1.PodTemplateSpec{Spec: pluginPod("").Spec}}}
	if err := client.Tracker().Add(copied); err != nil {
		t.Fatal(err)
	}

	sets, err := c.daemonSets(t.Context(), Scope{Trusted: []string{"system"}})
	if err != nil || len(sets) != 1 || sets[0].Namespace != "system" {
		t.Errorf("the DaemonSets are %+v (%v)", sets, err)
	}
}
