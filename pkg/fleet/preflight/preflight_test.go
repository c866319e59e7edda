package preflight

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/deployments/helm"
)

// state is a cluster of testdata/clusters.yaml.
type state struct {
	Name, DriverName, Namespace string
	APIs, Want, Classes         []string
	Objects                     []json.RawMessage
	Values                      map[string]any
}

func states(t *testing.T) []state {
	t.Helper()
	data, err := os.ReadFile("testdata/clusters.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Clusters []state }
	if err := yaml.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	return file.Clusters
}

func decode[T any](t *testing.T, data []byte) T {
	t.Helper()
	var object T
	if err := json.Unmarshal(data, &object); err != nil {
		t.Fatalf("%s: %v", data, err)
	}
	return object
}

func (st state) snapshot(t *testing.T) (Snapshot, Options) {
	t.Helper()
	s := Snapshot{Version: version.Info{GitVersion: "v1.37.2"}, APIs: append([]string{"v1", "resource.k8s.io/v1"}, st.APIs...), Unread: map[Source]string{}}
	o := Options{DriverName: "gpu.apportion.dev", Namespace: "apportion-system", Presets: helm.Platforms}
	if st.DriverName != "" {
		o.DriverName = st.DriverName
	}
	if st.Namespace != "" {
		o.Namespace = st.Namespace
	}
	s.Namespaces = []corev1.Namespace{{Name: "default"}}
	s.Handlers = map[string]string{}
	var pools poolSums
	for _, data := range st.Objects {
		switch meta := decode[metav1.PartialObjectMetadata](t, data); meta.Kind {
		case "Node":
			s.Nodes = append(s.Nodes, decode[corev1.Node](t, data))
		case "Pod":
			pod := decode[corev1.Pod](t, data)
			if pod.Name == "direct" {
				pod.ManagedFields = []metav1.ManagedFieldsEntry{{FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:nodeName":{}}}`)}}
			}
			if prunePod(&pod) {
				s.Pods = append(s.Pods, pod)
			}
		case "Namespace":
			s.Namespaces = append(s.Namespaces, decode[corev1.Namespace](t, data))
			if meta.Name == o.Namespace {
				s.Namespace = new(decode[corev1.Namespace](t, data))
			}
		case "ResourceClaim":
			s.Claims = append(s.Claims, decode[resourceapi.ResourceClaim](t, data))
		case "ResourceClaimTemplate":
			s.Templates = append(s.Templates, decode[resourceapi.ResourceClaimTemplate](t, data))
		case "DaemonSet":
			s.DaemonSets = append(s.DaemonSets, decode[appsv1.DaemonSet](t, data))
		case "ConfigMap":
			if meta.Name == "cluster-autoscaler-status" {
				s.Autoscaler = "kube-system"
			} else {
				s.ConfigMaps = append(s.ConfigMaps, decode[corev1.ConfigMap](t, data))
			}
		case "ResourceQuota":
			s.Quotas = append(s.Quotas, decode[corev1.ResourceQuota](t, data))
		case "LimitRange":
			s.LimitRanges = append(s.LimitRanges, decode[corev1.LimitRange](t, data))
		case "DeviceClass":
			s.Classes = append(s.Classes, decode[resourceapi.DeviceClass](t, data))
		case "ResourceSlice":
			pools.add(new(decode[resourceapi.ResourceSlice](t, data)))
		case "ClusterPolicy":
			s.ClusterPolicies = append(s.ClusterPolicies, decode[ClusterPolicy](t, data))
		case "NodePool":
			s.NodePools = append(s.NodePools, decode[NodePool](t, data))
		case "ClusterQueue":
			s.ClusterQueues = append(s.ClusterQueues, decode[ClusterQueue](t, data))
		case "ResourceFlavor":
			s.Flavors = append(s.Flavors, decode[ResourceFlavor](t, data))
		case "RuntimeClass":
			s.Handlers[meta.Name] = decode[nodev1.RuntimeClass](t, data).Handler
		case "PriorityClass":
		default:
			t.Fatalf("unknown kind %q", meta.Kind)
		}
	}
	s.Pools = pools.pools
	return s, o
}

func named(t *testing.T, name string) (Snapshot, Options) {
	t.Helper()
	for _, st := range states(t) {
		if st.Name == name {
			return st.snapshot(t)
		}
	}
	t.Fatalf("there is no cluster %q", name)
	return Snapshot{}, Options{}
}

func wantFindings(t *testing.T, findings []Finding, want ...string) {
	t.Helper()
	var got []string
	for _, f := range findings {
		if f.Severity == Note {
			continue
		}
		got = append(got, fmt.Sprintf("%s %s: %s", f.Severity, f.Check, strings.Join(f.Objects, ", ")))
		if f.Message == "" || f.Remedy == "" {
			t.Errorf("%+v lacks its message or its remedy", f)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

func TestClusters(t *testing.T) {
	for _, st := range states(t) {
		t.Run(st.Name, func(t *testing.T) {
			r := Check(st.snapshot(t))
			wantFindings(t, r.Findings, st.Want...)
			if len(r.NotChecked) > 0 {
				t.Errorf("not checked: %v", r.NotChecked)
			}
			if diff := cmp.Diff(st.Values, r.Values); st.Values != nil && diff != "" {
				t.Errorf("values (-want +got):\n%s", diff)
			}
			var classes []string
			for _, class := range r.DeviceClasses {
				classes = append(classes, class.Name)
			}
			if !slices.Equal(classes, st.Classes) {
				t.Errorf("the classes are %v, want %v", classes, st.Classes)
			}
		})
	}
}

// The defaults are those of pkg/features/kube_features.go in Kubernetes 1.37.
func TestVersionsAndGates(t *testing.T) {
	const (
		noResource = "MigrationBlocker extended-resource: "
		noEviction = "Warning kubernetes-version: "
		noFeature  = "Warning feature-gates: "
		noReplicas = "MigrationBlocker feature-gates: Node a"
	)
	allOn := map[string]bool{gateExtendedResource: true, gateShares: true, gatePartitions: true, gateTaints: true}
	for _, test := range []struct {
		name     string
		version  version.Info
		gates    map[string]bool
		inferred int
		want     []string
	}{
		{"1.37 without metrics", version.Info{GitVersion: "v1.37.2"}, nil, 3, nil},
		{"1.36 without metrics", version.Info{GitVersion: "v1.36.5"}, nil, 4, []string{noEviction}},
		{"1.35 without metrics", version.Info{GitVersion: "v1.35.9-gke.100"}, nil, 4, []string{noResource, noReplicas, noEviction, noFeature, noFeature}},
		{"1.37 as 1.35", version.Info{GitVersion: "v1.37.2", EmulationMajor: "1", EmulationMinor: "35"}, nil, 4, []string{noResource, noReplicas, noFeature, noFeature}},
		{"1.35 with gates", version.Info{GitVersion: "v1.35.9"}, allOn, 0, []string{noEviction, noFeature}},
		{"1.34 with gates", version.Info{GitVersion: "v1.34.12"}, allOn, 0, []string{noReplicas, noEviction, noFeature}},
		{"1.36 with one gate off", version.Info{GitVersion: "v1.36.5"}, map[string]bool{gateExtendedResource: false}, 3, []string{noResource, noEviction}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s, o := named(t, "two replicas of two GPUs")
			s.Version, s.Gates = test.version, test.gates
			r := Check(s, o)
			wantFindings(t, r.Findings, test.want...)
			if got := len(slices.DeleteFunc(r.Gates, func(g Gate) bool { return !g.Inferred })); got != test.inferred {
				t.Errorf("%d gates are inferred, want %d", got, test.inferred)
			}
			if blockers := r.Blockers(); len(blockers) > 0 && strings.Contains(blockers[0].Message, "inferred") != (test.gates == nil) {
				t.Errorf("with the gates %v it says %q", test.gates, blockers[0].Message)
			}
		})
	}
}

func TestAClassWithTheResourceShowsThatItsGateIsOn(t *testing.T) {
	s, o := named(t, "clean and installed")
	s.Version.GitVersion = "v1.35.9"
	o.BlockersOnly = true
	wantFindings(t, Check(s, o).Blockers())
	s.Classes[0].Spec.ExtendedResourceName = nil
	wantFindings(t, Check(s, o).Blockers(), "MigrationBlocker extended-resource: ")
}

func TestAClusterWithoutTheAPIIsBlocked(t *testing.T) {
	s, o := named(t, "empty")
	s.Version.GitVersion, s.APIs = "v1.33.5", []string{"v1", "resource.k8s.io/v1beta2"}
	wantFindings(t, Check(s, o).Blockers(), "Blocker kubernetes-version: ")
}

func TestWhatWasNotReadIsNotClean(t *testing.T) {
	s, o := named(t, "Karpenter")
	s.NodePools, s.Unread[NodePools] = nil, "forbidden"
	r := Check(s, o)
	if diff := cmp.Diff([]Unchecked{{Source: NodePools, Checks: []Name{Karpenter}, Reason: "forbidden"}}, r.NotChecked); diff != "" || slices.Contains(r.Passed, Karpenter) {
		t.Errorf("passed %v; not checked (-want +got):\n%s", r.Passed, diff)
	}
	o.Ignore = []string{"karpenter"}
	if r := Check(s, o); len(r.NotChecked) > 0 || slices.Contains(r.Passed, Karpenter) {
		t.Errorf("ignored, it is in %v or %v", r.NotChecked, r.Passed)
	}
}

// A check that reads a source without naming it in its needs would change its answer here.
func TestNoFindingVanishesSilentlyWithASource(t *testing.T) {
	for source, drop := range map[Source]func(*Snapshot){
		Nodes: func(s *Snapshot) { s.Nodes = nil }, Pods: func(s *Snapshot) { s.Pods = nil },
		Namespaces: func(s *Snapshot) { s.Namespace, s.Namespaces = nil, nil }, ConfigMaps: func(s *Snapshot) { s.ConfigMaps = nil },
		AutoscalerStatus: func(s *Snapshot) { s.Autoscaler = "" }, ResourceQuotas: func(s *Snapshot) { s.Quotas = nil },
		DaemonSets: func(s *Snapshot) { s.DaemonSets = nil }, DeviceClasses: func(s *Snapshot) { s.Classes = nil },
		ResourceSlices: func(s *Snapshot) { s.Pools = nil }, ClusterPolicies: func(s *Snapshot) { s.ClusterPolicies = nil },
		NodePools: func(s *Snapshot) { s.NodePools = nil }, ClusterQueues: func(s *Snapshot) { s.ClusterQueues = nil },
		ResourceFlavors: func(s *Snapshot) { s.Flavors = nil },
	} {
		for _, st := range states(t) {
			s, o := st.snapshot(t)
			whole := Check(s, o)
			drop(&s)
			s.Unread[source] = "forbidden"
			partial := Check(s, o)
			for _, f := range whole.Findings {
				if slices.Contains(partial.Passed, f.Check) {
					t.Errorf("%s: without %s, %s passes", st.Name, source, f.Check)
				}
			}
			for _, f := range partial.Findings {
				if slices.Contains(whole.Passed, f.Check) {
					t.Errorf("%s: without %s, there is %s", st.Name, source, f)
				}
			}
		}
	}
}

func TestAnIgnoredCheckIsShownAndBlocksNothing(t *testing.T) {
	s, o := named(t, "Volcano")
	o.Ignore = []string{"volcano"}
	r := Check(s, o)
	text, err := r.Text()
	if err != nil || len(r.Blockers()) > 0 || r.Problems() != "" || !strings.Contains(text, "BLOCKS MIGRATION  volcano (ignored)") {
		t.Errorf("blockers %v, error %v, text:\n%s", r.Blockers(), err, text)
	}
	if !strings.Contains(text, "      migration:\n        preflight:\n          ignore:\n          - volcano\n") {
		t.Errorf("the values do not have the operator ignore it:\n%s", text)
	}
}

func TestTheOperatorsLabelIsTheOneThatCounts(t *testing.T) {
	const stays = "MigrationBlocker device-plugin-label: DaemonSet kube-system/nvidia-gpu-device-plugin-small-cos"
	s, o := named(t, "GKE with its own plugin and time-sharing")
	s.Fleets = []fleet.GPUFleet{{}}
	blockers := Check(s, o).Blockers()
	wantFindings(t, blockers, stays)
	if len(blockers) > 0 && !strings.Contains(blockers[0].Remedy, "{key: gke-no-default-nvidia-gpu-device-plugin") {
		t.Errorf("the remedy is %q", blockers[0].Remedy)
	}
	s.Fleets, o.BlockersOnly = nil, true
	wantFindings(t, Check(s, o).Blockers(), stays)
	o.DevicePluginOffLabel = &fleet.NodeLabel{Key: "gke-no-default-nvidia-gpu-device-plugin", Value: "true"}
	wantFindings(t, Check(s, o).Blockers())
}

func TestADaemonSetWithoutPodsDoesNotChooseTheValues(t *testing.T) {
	s, o := named(t, "clean with a device plugin")
	other := s.DaemonSets[0].DeepCopy()
	other.Namespace, other.Spec.Template.Spec.Affinity = "team", nil
	other.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "NVIDIA_DRIVER_ROOT", Value: "/home/team"}}
	s.DaemonSets[0].Status.CurrentNumberScheduled = 1
	s.DaemonSets = append(s.DaemonSets, *other)
	r := Check(s, o)
	wantFindings(t, r.Findings)
	if strings.Contains(fmt.Sprint(r.Values), "/home/team") {
		t.Errorf("the values are %v", r.Values)
	}
}

func TestOnlyTheLatestGenerationOfAPoolCounts(t *testing.T) {
	var sums poolSums
	for _, generation := range []int64{1, 2, 1, 2} {
		sums.add(&resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{
			Driver: "d", NodeName: new("a"), Pool: resourceapi.ResourcePool{Generation: generation},
			Devices: []resourceapi.Device{{Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
				"type": {StringValue: new("mig")}, "extendedResource": {StringValue: new("nvidia.com/mig-1g.10gb.me")},
			}}},
		}})
	}
	want := []Pool{{Driver: "d", Node: "a", Offers: []Offer{{Resource: "nvidia.com/mig-1g.10gb.me", Partitions: true, Devices: 2, Pods: 2}}}}
	if diff := cmp.Diff(want, sums.pools); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestWhichPoolsLaunchGPUs(t *testing.T) {
	for requirement, want := range map[string][2]bool{
		"karpenter.k8s.aws/instance-gpu-count Gt 0":                  {true, true},
		"karpenter.k8s.aws/instance-gpu-count DoesNotExist":          {false, false},
		"karpenter.k8s.aws/instance-gpu-manufacturer In nvidia":      {true, true},
		"karpenter.k8s.aws/instance-gpu-manufacturer In amd":         {false, false},
		"karpenter.k8s.aws/instance-gpu-manufacturer NotIn nvidia":   {false, false},
		"karpenter.k8s.aws/instance-gpu-manufacturer NotIn amd":      {false, true},
		"node.kubernetes.io/instance-type In m5.large p5.48xlarge":   {true, true},
		"node.kubernetes.io/instance-type In m5.large":               {false, false},
		"karpenter.azure.com/sku-family In N":                        {true, true},
		"karpenter.azure.com/sku-family In D":                        {false, false},
		"karpenter.azure.com/sku-name In Standard_NC24ads_A100_v4 x": {true, true},
		"kubernetes.io/arch In amd64":                                {false, true},
	} {
		words := strings.Fields(requirement)
		var pool NodePool
		pool.Spec.Template.Spec.Requirements = []corev1.NodeSelectorRequirement{{Key: words[0], Operator: corev1.NodeSelectorOperator(words[1]), Values: words[2:]}}
		if meant, allowed := pool.launchesGPUs(); [2]bool{meant, allowed} != want {
			t.Errorf("%s: meant %t and allowed %t, want %v", requirement, meant, allowed, want)
		}
	}
}

func TestUsersTextStaysTextAndFindingsAreBounded(t *testing.T) {
	s, o := named(t, "the plugin's chart with configs")
	s.ConfigMaps[0].Data["four"] = `{version: v1, sharing: {timeSlicing: {resources: [{name: "\e[2J\nNo blocker was found.", replicas: -1}]}}}`
	s.ConfigMaps[0].Data["\x1b[2J"] = "["
	s.Nodes[0].Labels = map[string]string{"nvidia.com/device-plugin.config": "four"}
	volcano, _ := named(t, "Volcano")
	for i := range 25 {
		pod := volcano.Pods[0]
		pod.Name = fmt.Sprint("train-", i)
		s.Pods = append(s.Pods, pod)
	}
	r := Check(s, o)
	blockers := r.Blockers()
	if len(blockers) != 2 || blockers[0].Check != Settings || blockers[1].Count != 25 || len(blockers[1].Objects) != 10 {
		t.Fatalf("the blockers are %+v", blockers)
	}
	text, err := r.Text()
	if err != nil {
		t.Fatal(err)
	}
	if all := text + r.Problems() + blockers[0].String(); strings.Contains(all, "\x1b") || strings.Contains(all, "\nNo blocker") {
		t.Errorf("it prints %q", all)
	}
	if !strings.Contains(text, "  - Pod default/train-9\n  - and 15 more\n") || !strings.Contains(blockers[1].String(), "(Pod default/train-0, Pod default/train-1, Pod default/train-2 and 22 more)") {
		t.Errorf("it prints %s\nand %s", text, blockers[1])
	}
}

// The versions and gates have tests of their own.
func TestTheGuideListsTheChecksAndEachBlockerHasACluster(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/guides/preflight.md")
	if err != nil {
		t.Fatal(err)
	}
	tested := map[string]bool{"Blocker kubernetes-version": true, "MigrationBlocker feature-gates": true}
	for _, st := range states(t) {
		for _, want := range st.Want {
			finding, _, _ := strings.Cut(want, ":")
			tested[finding] = true
		}
	}
	var listed []Name
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| ([a-z, ]+) \\|").FindAllStringSubmatch(string(guide), -1) {
		listed = append(listed, Name(row[1]))
		for word, severity := range map[string]Severity{"installation": Blocker, "migration": MigrationBlocker} {
			if said, seen := strings.Contains(row[2], word), tested[string(severity)+" "+row[1]]; said != seen {
				t.Errorf("%s blocks the %s: %t in the guide, %t in the tests", row[1], word, said, seen)
			}
		}
	}
	if diff := cmp.Diff(Names(), listed); diff != "" {
		t.Errorf("checks (-code +guide):\n%s", diff)
	}
}

// The patches are those of Kubernetes' changelogs.
func TestKnownBugsGoByThePatchRelease(t *testing.T) {
	for release, want := range map[string]string{
		"v1.36.1-gke.1200": "Blocker 1.36.2, Warning 1.36.5, Warning 1.37.2", "v1.36.2": "Warning 1.36.5, Warning 1.37.2", "v1.36.5+k3s1": "Warning 1.37.2",
		"v1.37.0": "Warning 1.37.1, Warning 1.37.2", "v1.37.1": "Warning 1.37.2", "v1.37.2": "", "v1.38.0": "", "v1.35.0": "Warning 1.35.9, Warning 1.35.1, Warning 1.37.2",
		"v1.34.1": "Warning 1.34.12, Warning 1.34.4, Warning 1.34.2, Warning 1.37.2",
	} {
		c := &cluster{Version: version.Info{GitVersion: release}}
		var got []string
		for _, finding := range c.knownBugs() {
			got = append(got, string(finding.Severity)+" "+strings.Fields(finding.Remedy)[3])
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, want %s", release, got, want)
		}
	}
}

func TestTheStrategySingleOfTheGPUOperatorIsReported(t *testing.T) {
	c := &cluster{gpuNodes: []*corev1.Node{{}}}
	for spec, want := range map[string]int{`"mig": {"strategy": "single"}`: 1, `"mig": {"strategy": "none"}`: 0, `"mig": {"strategy": "single"}, "gfd": {"enabled": false}`: 0} {
		if got := c.singleStrategy(new(decode[ClusterPolicy](t, []byte(`{"spec": {`+spec+`}}`)))); len(got) != want {
			t.Errorf("%s: got %v", spec, got)
		}
	}
}

// withoutDevices leaves the nodes as the kubelet does when a device plugin has disconnected.
func withoutDevices(s Snapshot) {
	for i := range s.Nodes {
		status := &s.Nodes[i].Status
		status.Capacity = status.Allocatable.DeepCopy()
		for _, name := range gpuResources(status.Capacity) {
			status.Allocatable[name] = resource.MustParse("0")
		}
	}
}

func TestARestartOfTheDevicePluginChangesNoReport(t *testing.T) {
	for _, name := range []string{"clean with a device plugin", "Volcano", "installed without the replicas", "the plugin's chart with configs"} {
		s, o := named(t, name)
		want := Check(s, o)

		withoutDevices(s)
		if diff := cmp.Diff(want, Check(s, o)); diff != "" {
			t.Errorf("%s (-running +restarting):\n%s", name, diff)
		}
		if len(advertised(&s.Nodes[0])) > 0 {
			t.Errorf("%s: Check has changed the snapshot", name)
		}
	}
}

func TestADevicePluginWithoutCapacityIsNotTakenForNone(t *testing.T) {
	s, o := named(t, "clean with a device plugin")
	withoutDevices(s)
	s.Nodes[0].Status.Capacity = s.Nodes[0].Status.Allocatable
	wantFindings(t, Check(s, o).Blockers(), "MigrationBlocker device-plugin-label: Node a")
}

func TestTheStaleCapacityOfAMigratedNodeBlocksNothing(t *testing.T) {
	s, o := named(t, "Volcano")
	withoutDevices(s)
	s.Nodes[0].Labels[fleet.LabelDevicePlugin] = "false"
	wantFindings(t, Check(s, o).Blockers())
}

func TestOnlyANoExecuteTaintRemovesADevicePlugin(t *testing.T) {
	for effect, stays := range map[corev1.TaintEffect]bool{corev1.TaintEffectNoSchedule: true, corev1.TaintEffectNoExecute: false} {
		node := &corev1.Node{Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: "maintenance", Effect: effect}}}}
		if runsOn(&appsv1.DaemonSet{})(node) != stays {
			t.Errorf("with %s, the device plugin stays: %t", effect, !stays)
		}
	}
}

func TestALabeledNodeOutsideTheAutoscalersGroupsIsReported(t *testing.T) {
	for key, test := range map[string]struct{ platform, remedy string }{
		"kubernetes.azure.com/accelerator": {aks, "equal minimum and maximum"},
		"cluster-api/accelerator":          {openShift, "Remove the label"},
	} {
		node := &corev1.Node{Name: "a", Labels: map[string]string{key: "nvidia"}}
		c := &cluster{gpuNodes: []*corev1.Node{node}, platform: platform{name: test.platform}}
		c.Autoscaler = "kube-system"

		got := c.clusterAutoscaler()[0]
		if !strings.Contains(got.Message, "not autoscaled stops the scaling of all") || !strings.Contains(got.Remedy, test.remedy) {
			t.Errorf("%s: got %+v", key, got)
		}
	}
}
