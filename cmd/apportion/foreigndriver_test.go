package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/why"
)

const (
	nvidiaDriver = "gpu.nvidia.com"
	nvidiaNotice = "Showing the devices of NVIDIA's DRA driver, gpu.nvidia.com."
)

func classOfType(name, driver, deviceType string) *resourceapi.DeviceClass {
	expression := fmt.Sprintf("device.driver == '%s' && device.attributes['%[1]s'].type == '%s'", driver, deviceType)
	return &resourceapi.DeviceClass{
		APIVersion: "resource.k8s.io/v1", Kind: "DeviceClass",
		Name: name,
		Spec: resourceapi.DeviceClassSpec{Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: expression}}}},
	}
}

// nvidiaDevice has the shape in which NVIDIA's DRA driver publishes a GPU or, with a profile, a static MIG
// device. Neither has counters, and a GPU in MIG mode is not published itself.
func nvidiaDevice(gpu int, profile, placement, memory string) resourceapi.Device {
	uuid := fmt.Sprintf("GPU-0000000%d-0000-4000-8000-000000000000", gpu)
	d := resourceapi.Device{
		Name: fmt.Sprint("gpu-", gpu),
		Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			"type": {StringValue: new("gpu")}, "uuid": {StringValue: &uuid}, "productName": {StringValue: new("NVIDIA H100 80GB HBM3")},
		},
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"memory": {Value: resource.MustParse(memory)}},
	}
	if profile == "" {
		return d
	}

	d.Name += "-mig-" + strings.ReplaceAll(profile, ".", "") + "-" + placement
	for name, value := range map[resourceapi.QualifiedName]string{"type": "mig", "uuid": "MIG-" + d.Name, "parentUUID": uuid, "profile": profile} {
		d.Attributes[name] = resourceapi.DeviceAttribute{StringValue: &value}
	}
	return d
}

// foreignCluster is a cluster of a driver that is not Apportion, built up by its methods.
type foreignCluster struct {
	driver  string
	objects []runtime.Object
}

func (c *foreignCluster) addNode(name string, devices ...resourceapi.Device) {
	node := &corev1.Node{APIVersion: "v1", Kind: "Node", Name: name}
	node.Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("110")}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}

	slice := sliceOf(name, devices...)
	slice.TypeMeta = metav1.TypeMeta{APIVersion: "resource.k8s.io/v1", Kind: "ResourceSlice"}
	slice.Spec.Driver = c.driver
	slice.Spec.SharedCounters = nil
	c.objects = append(c.objects, node, slice)
}

// addPod adds a pod of a ReplicaSet with its claim. Without a node, the pod is pending.
func (c *foreignCluster) addPod(name, class string, count int64, node, device string) *corev1.Pod {
	pod := madeBy(podWith("default", name, name, "main"), "apps/v1", "ReplicaSet", name)
	pod.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}
	pod.CreationTimestamp = metav1.NewTime(noon)
	pod.UID = types.UID("Pod-" + name) // as madeBy names an owner
	pod.Spec.NodeName = node

	claim := claimOn("default", name, node, device, "0", 0, pod)
	claim.TypeMeta = metav1.TypeMeta{APIVersion: "resource.k8s.io/v1", Kind: "ResourceClaim"}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: class, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: count,
	}}}
	claim.Status.Allocation.Devices.Results[0] = resourceapi.DeviceRequestAllocationResult{Request: "gpu", Driver: c.driver, Pool: node, Device: device}
	claim.Status.Allocation.NodeSelector = &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: []string{node}}},
	}}}
	if node == "" {
		pod.Status.Phase = corev1.PodPending
		pod.Spec.Priority = new(int32(1000))
		claim.Status = resourceapi.ResourceClaimStatus{}
	}

	// Only a pod whose claim comes from a template can be moved.
	template := &resourceapi.ResourceClaimTemplate{
		APIVersion: "resource.k8s.io/v1", Kind: "ResourceClaimTemplate",
		Namespace: "default", Name: name,
		Spec: resourceapi.ResourceClaimTemplateSpec{Spec: claim.Spec},
	}
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: &name}}
	pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "gpu", ResourceClaimName: &name}}
	c.objects = append(c.objects, pod, template, madeBy(claim, "v1", "Pod", name))
	return pod
}

// withOneGPUFreeOnEachNode has two nodes with two GPUs each, and the pod "train", which waits for two GPUs.
func withOneGPUFreeOnEachNode(driver string) *foreignCluster {
	c := &foreignCluster{driver, []runtime.Object{classOfType(driver, driver, "gpu")}}
	for _, node := range []string{"a", "b"} {
		c.addNode(node, nvidiaDevice(0, "", "", "80Gi"), nvidiaDevice(1, "", "", "80Gi"))
		c.addPod("on-"+node, driver, 1, node, "gpu-0")
	}
	c.addPod("train", driver, 2, "", "")
	return c
}

// withStaticMIG adds a node on which one GPU is full, one is a quarter full and one is free. So 3.25 of
// the cluster's 7 GPUs are held.
func withStaticMIG() []runtime.Object {
	c := withOneGPUFreeOnEachNode(nvidiaDriver)
	c.objects = append(c.objects, classOfType("mig.nvidia.com", nvidiaDriver, "mig"))
	c.addNode("c",
		nvidiaDevice(2, "3g.40gb", "9-0", "40Gi"), nvidiaDevice(2, "3g.40gb", "9-4", "40Gi"),
		nvidiaDevice(3, "2g.20gb", "14-0", "20Gi"), nvidiaDevice(3, "2g.20gb", "14-2", "20Gi"), nvidiaDevice(3, "3g.40gb", "9-4", "40Gi"),
		nvidiaDevice(4, "7g.80gb", "0-0", "80Gi"))
	c.addPod("left", "mig.nvidia.com", 1, "c", "gpu-2-mig-3g40gb-9-0")
	c.addPod("right", "mig.nvidia.com", 1, "c", "gpu-2-mig-3g40gb-9-4")
	c.addPod("small", "mig.nvidia.com", 1, "c", "gpu-3-mig-2g20gb-14-2")
	return c.objects
}

func TestOwnersShowsNVIDIAsDriverWithoutAFlag(t *testing.T) {
	s := around(fakeCluster(t, withStaticMIG()...))
	got, stderr := printed(t, s, "--by", "node")
	check(t, got, `
NODE    GPUS   USED   FREE   SHARE   CLAIMS   PODS
a       2      1      1      50.0%   1        1
b       2      1      1      50.0%   1        1
c       3      1.25   1.75   41.7%   3        3
TOTAL   7      3.25   3.75   46.4%   5        5
`)
	check(t, stderr, nvidiaNotice+"\n")

	// A GPU in MIG mode has the name that the map shows.
	if got, _ := printed(t, s, "--gpu", "gpu-2"); !strings.Contains(got, "left") || !strings.Contains(got, "right") || strings.Contains(got, "small") {
		t.Errorf("the owners of gpu-2:\n%s", got)
	}
	if _, err := owners(t.Context(), s, io.Discard, "--idle"); err == nil || !strings.Contains(err.Error(), "not known which GPUs are idle") {
		t.Errorf("--idle: %v", err)
	}
}

func TestTopShowsNVIDIAsDriverWithoutAFlag(t *testing.T) {
	var out bytes.Buffer
	if _, err := execute(t.Context(), around(fakeCluster(t, withStaticMIG()...)), &out, "top", "--once"); err != nil {
		t.Fatal(err)
	}

	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"GPUs 7: used 3.2, free 3.8,",
		nvidiaNotice + " Health is unknown. Utilization is unknown",
		"c gpu-2 H100 80GB HBM3 full ####==== 100% - -",
		"c gpu-3 H100 80GB HBM3 partial ##...... 25% - -",
		"c gpu-4 H100 80GB HBM3 free ........ 0% - -",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}

// With unlimited shares, NVIDIA's driver lets a claim hold a GPU without consuming any of its memory.
func TestAGPUWithAShareOfUnknownSizeIsNotFree(t *testing.T) {
	c := &foreignCluster{nvidiaDriver, []runtime.Object{classOfType(nvidiaDriver, nvidiaDriver, "gpu")}}
	c.addNode("a", nvidiaDevice(0, "", "", "80Gi"))
	c.addPod("share", nvidiaDriver, 1, "a", "gpu-0")
	claim := c.objects[len(c.objects)-1].(*resourceapi.ResourceClaim)
	claim.Status.Allocation.Devices.Results[0].ShareID = new(types.UID("share"))

	var out bytes.Buffer
	_, err := execute(t.Context(), around(fakeCluster(t, c.objects...)), &out, "top", "--once")
	if err != nil || !strings.Contains(out.String(), " partial  ........  0% ") {
		t.Errorf("%v:\n%s", err, &out)
	}
}

func TestExplainOffersNothingOfApportionOnNVIDIAsDriver(t *testing.T) {
	c := withOneGPUFreeOnEachNode(nvidiaDriver)
	c.addPod("hami", nvidiaDriver, 1, "", "").Spec.Containers[0].Resources.Requests = corev1.ResourceList{"nvidia.com/gpumem": resource.MustParse("1000")}
	c.addPod("volcano", nvidiaDriver, 2, "", "").Spec.SchedulerName = "volcano"
	kai := c.addPod("kai", nvidiaDriver, 1, "", "")
	kai.Annotations = map[string]string{"gpu-fraction": "0.5"}
	kai.Spec.ResourceClaims = nil

	for pod, wanted := range map[string][]string{
		"train":   {"Move default/on-", "Evict default/on-"},
		"hami":    {"nothing offers the resource nvidia.com/gpumem."},
		"kai":     {"which a DRA driver does not read."},
		"volcano": {"fits on none of the 2 nodes"},
	} {
		var out bytes.Buffer
		stderr, err := execute(t.Context(), around(fakeCluster(t, c.objects...)), &out, "explain", pod, "--instance-types", "p5.48xlarge")
		got := strings.Join(strings.Fields(stderr+out.String()), " ")
		if !errors.Is(err, errNotPlaced) {
			t.Errorf("%s: got %v, want the status for a pod without a place", pod, err)
		}
		for _, want := range append(wanted, nvidiaNotice) {
			if !strings.Contains(got, want) {
				t.Errorf("%s: want %q in: %s", pod, want, got)
			}
		}
		for _, unwanted := range []string{"p5.48xlarge", "defrag", "Apportion", "apportion.dev", "chart"} {
			if strings.Contains(got, unwanted) {
				t.Errorf("%s: want no %q in: %s", pod, unwanted, got)
			}
		}
	}
}

// firstExplainedMap runs "map" until it has said why a pod is pending.
func firstExplainedMap(t *testing.T, objects []runtime.Object) (m gpumap.Map) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	s := around(fakeCluster(t, objects...))
	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		_, err := execute(ctx, s, out, "map", "--no-browser", "--instance-types", "p5.48xlarge")
		ended <- errors.Join(err, out.CloseWithError(err))
	}()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()

	lines := bufio.NewScanner(printed)
	lines.Scan()
	address, token, _ := strings.Cut(strings.TrimPrefix(lines.Text(), "The map is at "), "#token=")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"api/v1/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }() // The stream is only read.

	for lines = bufio.NewScanner(response.Body); lines.Scan(); {
		data, isData := strings.CutPrefix(lines.Text(), "data: ")
		if !isData {
			continue
		}
		if err := json.Unmarshal([]byte(data), &m); err != nil {
			t.Fatal(err)
		}
		if len(m.Pending) > 0 && m.Pending[0].Why != nil {
			return m
		}
	}
	t.Fatalf("the stream ended with status %s: %v", response.Status, lines.Err())
	return m
}

func TestTheMapProposesNewNodesOnlyWhereApportionHasNVIDIAsName(t *testing.T) {
	proposesNodes := func(m gpumap.Map) bool {
		return slices.ContainsFunc(m.Pending[0].Why.Text.Help, func(s why.Sentence) bool { return s.Kind == why.HelpNewNode })
	}

	objects := withStaticMIG()
	m := firstExplainedMap(t, objects)
	if want := (gpumap.Parts{Used: 3.25, Free: 3.75}); m.Totals.Parts != want || proposesNodes(m) || len(m.Warnings) != 1 || !strings.HasPrefix(m.Warnings[0], nvidiaNotice) {
		t.Errorf("on NVIDIA's driver: %+v, warnings %q, %+v", m.Totals, m.Warnings, m.Pending[0].Why.Text)
	}

	objects[0].(*resourceapi.DeviceClass).Labels = map[string]string{"helm.sh/chart": "apportion-1.0.0"}
	m = firstExplainedMap(t, objects)
	if !proposesNodes(m) || len(m.Warnings) > 0 {
		t.Errorf("on Apportion: warnings %q, %+v", m.Warnings, m.Pending[0].Why.Text)
	}
}

func TestNVIDIAsDriverIsNotAdoptedBesideApportionOrAgainstAFlag(t *testing.T) {
	alone := withStaticMIG()
	both := append(withStaticMIG(), classOfType(testDriver, testDriver, "gpu"))
	for name, test := range map[string]struct {
		objects []runtime.Object
		args    []string
		want    string
	}{
		"beside Apportion": {both, nil, "Nobody holds a GPU\n"},
		"named beside it":  {both, []string{"--driver-name", nvidiaDriver}, nvidiaNotice + "\n"},
		"against a flag":   {alone, []string{"--driver-name", testDriver}, "Nobody holds a GPU\n"},
	} {
		if _, stderr := printed(t, around(fakeCluster(t, test.objects...)), test.args...); stderr != test.want {
			t.Errorf("%s: got %q, want %q", name, stderr, test.want)
		}
	}
}

func TestDefragDoesNotAdoptNVIDIAsDriver(t *testing.T) {
	_, err := execute(t.Context(), around(fakeCluster(t, withStaticMIG()...)), io.Discard, "defrag", "--pod", "train", "--apply")
	if err == nil || !strings.Contains(err.Error(), "no node has ResourceSlices of driver "+testDriver) {
		t.Errorf("got %v", err)
	}
}

func TestNoNVIDIANodeIsPlannedForAnotherVendorsPod(t *testing.T) {
	list, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": withOneGPUFreeOnEachNode("gpu.amd.com").objects})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "cluster.json")
	if err := os.WriteFile(file, list, 0o600); err != nil {
		t.Fatal(err)
	}

	code, stdout, stderr := call(t, "simulate", "-f", file, "--driver-name", "gpu.amd.com", "--instance-types", "p5.48xlarge")
	if code != int(errNotPlaced) || strings.Contains(stdout, "p5.48xlarge") || !strings.Contains(stderr, "gpu.amd.com, which is not Apportion") {
		t.Errorf("status %d:\n%s%s", code, stdout, stderr)
	}
}
