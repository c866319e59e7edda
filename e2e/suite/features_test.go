package suite

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/node/follow"
)

// Feature gates of Kubernetes that tests need.
const (
	partitionsGate = follow.PartitionsGate
	sharesGate     = follow.SharesGate
	taintsGate     = follow.TaintsGate
	extendedGate   = "DRAExtendedResource"
	healthGate     = "ResourceHealthStatus"
)

// featureGates has what the API server says of its feature gates: on or not. One that it does
// not know is missing.
var featureGates = sync.OnceValues(func() (map[string]bool, error) {
	metrics, err := client.CoreV1().RESTClient().Get().AbsPath("/metrics").DoRaw(context.Background())
	gates := map[string]bool{}
	for _, match := range regexp.MustCompile(`(?m)^kubernetes_feature_enabled\{name="(\w+)".*\} ([01])$`).FindAllStringSubmatch(string(metrics), -1) {
		gates[match[1]] = match[2] == "1"
	}
	if err == nil && len(gates) == 0 {
		err = fmt.Errorf("the API server's metrics name no feature gates")
	}
	return gates, err
})

func hasFeature(t *testing.T, gate string) bool {
	t.Helper()
	gates, err := featureGates()
	if err != nil {
		t.Fatal(err)
	}
	switch gate {
	case partitionsGate:
		return gates[gate] && takesCounters(t) && !crashesOnCounters(t)
	case sharesGate:
		return gates[gate] && takesCounters(t)
	}
	return gates[gate]
}

// crashesOnCounters says whether the scheduler crashes on a claim for all devices if they
// consume counters. Short of trying it, only the version tells.
func crashesOnCounters(t *testing.T) bool {
	t.Helper()
	version, err := client.Discovery().ServerVersion()
	must(t, err)
	return strings.HasPrefix(version.GitVersion, "v1.35.")
}

// atOnce is how many of some pods with shares may be created together, if a test needs each to get the
// first GPU that has room. See [cluster.CountsSharesTwice].
func atOnce(t *testing.T, pods int) int {
	t.Helper()
	twice, err := cluster.CountsSharesTwice(client)
	must(t, err)

	if twice {
		return 1
	}
	return pods
}

// takesCounters says whether the API server takes a device with counters of another slice.
// Kubernetes 1.34 does not, and its scheduler gives out only one GPU of a node whose GPUs can
// be shared.
func takesCounters(t *testing.T) bool {
	t.Helper()
	one := map[string]resourceapi.Counter{"one": {Value: quantity("1")}}
	_, err := client.ResourceV1().ResourceSlices().Create(t.Context(), &resourceapi.ResourceSlice{
		Name: "e2e-counters",
		Spec: resourceapi.ResourceSliceSpec{
			Driver: "counters.example.com", NodeName: new("node-a"), Pool: resourceapi.ResourcePool{Name: "e2e", ResourceSliceCount: 2},
			Devices: []resourceapi.Device{{Name: "one", ConsumesCounters: []resourceapi.DeviceCounterConsumption{{CounterSet: "elsewhere", Counters: one}}}},
		},
	}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil && !apierrors.IsInvalid(err) {
		t.Fatal(err)
	}
	return err == nil
}

// needs skips a test where the cluster lacks a feature.
func needs(t *testing.T, gates ...string) {
	t.Helper()
	for _, gate := range gates {
		if !hasFeature(t, gate) {
			t.Skipf("the cluster lacks %s", gate)
		}
	}
}

// slow leaves a test that takes minutes to make e2e-long.
func slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
}

// TestFeaturesOfTheCluster reports the cluster's version and features.
func TestFeaturesOfTheCluster(t *testing.T) {
	version, err := client.Discovery().ServerVersion()
	if err != nil {
		t.Fatal(err)
	}
	t.Attr("version", version.GitVersion)
	if on := os.Getenv("E2E_FEATURE_GATES"); on != "" {
		t.Attr("gates-on", on)
	}
	gates, err := featureGates()
	if err != nil {
		t.Fatal(err)
	}
	for gate, on := range gates {
		if strings.HasPrefix(gate, "DRA") || gate == "DynamicResourceAllocation" || gate == healthGate {
			t.Attr("gate/"+gate, map[bool]string{true: "on", false: "off"}[on])
		}
	}
}

// TestWhatUsersSeeWithoutAFeature is about the features that the cluster lacks.
func TestWhatUsersSeeWithoutAFeature(t *testing.T) {
	for gate, look := range map[string]func(*space) string{
		partitionsGate: seenWithoutPartitions,
		sharesGate:     seenWithoutShares,
		extendedGate:   seenWithoutExtendedResources,
		taintsGate:     seenWithoutTaints,
		healthGate:     seenWithoutHealth,
	} {
		t.Run(gate, func(t *testing.T) {
			if hasFeature(t, gate) {
				t.Skip("the cluster has it")
			}
			t.Attr("seen/"+gate, strings.Join(strings.Fields(look(newSpace(t))), " "))
		})
	}
}

func seenWithoutPartitions(s *space) string {
	s.template("partition", asks(request("gpu", wanted(migClass, ""))))
	s.start(usesTemplate("pod", "partition"))
	return "A pod that asks for a partition stays Pending: " + s.whyPending("pod") + " " + nodeEvent(s.t, partitionsGate)
}

func seenWithoutShares(s *space) string {
	s.template("share", asks(request("gpu", shareOf("10Gi", ""))))
	s.start(usesTemplate("one", "share"), usesTemplate("two", "share"))
	s.running("one")
	s.running("two")
	if one, two := s.resultsOf("one")[0], s.resultsOf("two")[0]; one.Pool == two.Pool && one.Device == two.Device {
		s.t.Errorf("both pods have %s, which is not shared", one.Device)
	}
	return "A pod that asks for a share gets a whole GPU. " + nodeEvent(s.t, sharesGate)
}

func seenWithoutExtendedResources(s *space) string {
	s.apply(devicePluginPod, map[string]any{"Name": "pod"})
	return "A pod that asks for nvidia.com/gpu stays Pending: " + s.whyPending("pod") + " " + nodeEvent(s.t, extendedGate)
}

func seenWithoutTaints(s *space) string {
	_, machine := node(s.t, "node-b")
	lost := summary(s.t, machine).GPUs[0].UUID
	if err := machine.LoseGPU(lost); err != nil {
		s.t.Fatal(err)
	}
	isPublished := func(ctx context.Context) (bool, error) {
		devices, err := published(ctx, "node-b")
		return slices.ContainsFunc(devices, func(d resourceapi.Device) bool { return text(d, "uuid") == lost }), err
	}
	defer func() {
		if err := machine.RestoreGPU(lost); err != nil {
			s.t.Error(err)
		}
		waitFor(s.t, "the GPU is published after its probation", isPublished)
	}()
	waitFor(s.t, "the lost GPU is not published", func(ctx context.Context) (bool, error) {
		still, err := isPublished(ctx)
		return err == nil && !still, err
	})
	return "A lost GPU is no longer published. " + nodeEvent(s.t, taintsGate)
}

func seenWithoutHealth(s *space) string {
	s.apply(namedClaim, map[string]any{"Name": "gpu"})
	s.apply(twoContainers, map[string]any{"Name": "pod", "Claim": "gpu", "Containers": []string{"work"}})
	for _, c := range s.running("pod").Status.ContainerStatuses {
		if len(c.AllocatedResourcesStatus) > 0 {
			s.t.Errorf("the pod's status has %+v", c.AllocatedResourcesStatus)
		}
	}
	return "The pod's status does not say how well its GPU is; Events on the node and the metrics do."
}

// whyPending waits until the scheduler has said that the pod fits nowhere, and returns why.
func (s *space) whyPending(pod string) string {
	s.t.Helper()
	s.pending(pod)
	for _, c := range s.pod(pod).Status.Conditions {
		if c.Type == corev1.PodScheduled {
			said, _, _ := strings.Cut(c.Message, ". ")
			return said + "."
		}
	}
	return ""
}

// nodeEvent waits for the driver's Event about a node that names a feature gate.
func nodeEvent(t *testing.T, gate string) (message string) {
	t.Helper()
	waitFor(t, "an Event on the node names "+gate, func(ctx context.Context) (bool, error) {
		events, err := client.CoreV1().Events(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{
			FieldSelector: "involvedObject.kind=Node,type=Warning",
		})
		if err != nil {
			return false, err
		}
		for _, e := range events.Items {
			if strings.Contains(e.Message, gate) {
				message = fmt.Sprintf("Event %s on the node: %s.", e.Reason, e.Message)
				return true, nil
			}
		}
		return false, fmt.Errorf("%d events", len(events.Items))
	})
	return message
}
