package provision_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/typefile"
)

const (
	aws       = "karpenter.k8s.aws/instance-"
	ec2Class  = "{group: karpenter.k8s.aws, kind: EC2NodeClass, name: gpu}"
	aksClass  = "{group: karpenter.azure.com, kind: AKSNodeClass, name: gpu}"
	kwokClass = "{group: karpenter.kwok.sh, kind: KWOKNodeClass, name: gpu}"
	zoneKey   = corev1.LabelTopologyZone
	typeKey   = corev1.LabelInstanceTypeStable
)

var wholeCatalog = sync.OnceValues(func() ([]*simulate.InstanceType, error) { return typefile.Load(nil, typefile.Options{}) })

// cloud is a cluster with one NodePool and a provisioner that has the whole catalog.
type cloud struct {
	*testing.T
	provision.Cluster
	options provision.Options
	// events are those of the last plan, as "Reason name: message".
	events []string
}

func decode[T any](t *testing.T, text string, values ...any) *T {
	t.Helper()
	object := new(T)
	if err := yaml.Unmarshal(fmt.Appendf(nil, text, values...), object); err != nil {
		t.Fatal(err)
	}
	return object
}

// poolWith reads a pool as the controller does. A requirement is "key operator values...", and may end
// in minValues=N.
func poolWith(t *testing.T, class string, requirements ...string) *karpenterv1.NodePool {
	t.Helper()
	var all []string
	for _, r := range requirements {
		r, least, _ := strings.Cut(r, " minValues=")
		words := strings.Fields(r)
		values := ""
		for _, value := range words[2:] {
			values += fmt.Sprintf("%q,", value)
		}
		all = append(all, fmt.Sprintf("{key: %s, operator: %s, values: [%s], minValues: %s}", words[0], words[1], values, least))
	}
	content := decode[map[string]any](t, `{metadata: {name: gpu, uid: gpu, labels: {apportion.dev/provision: "true"}}, spec: {template: {spec: {nodeClassRef: %s, requirements: [%s]}}}}`, class, strings.Join(all, ","))
	pool := &karpenterv1.NodePool{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(*content, pool); err != nil {
		t.Fatal(err)
	}
	return pool
}

func newCloud(t *testing.T, class string, requirements ...string) *cloud {
	types, err := wholeCatalog()
	if err != nil {
		t.Fatal(err)
	}
	c := &cloud{T: t, options: provision.Options{InstanceTypes: types, ExtendedResources: true}, Cluster: *decode[provision.Cluster](t, `
Now: "2026-07-01T12:00:00Z"
Classes: [{metadata: {name: gpu}, spec: {extendedResourceName: nvidia.com/gpu, selectors: [{cel: {expression: 'device.attributes["gpu.apportion.dev"].type == "gpu"'}}]}}]
ClaimTemplates: [{metadata: {name: one}, spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 1}}]}}}}]`)}
	c.NodePools = []*karpenterv1.NodePool{poolWith(t, class, requirements...)}
	if err := c.options.Validate(); err != nil {
		t.Fatal(err)
	}
	return c
}

// addPod adds one that waits for a GPU, and has more fields in its spec.
func (c *cloud) addPod(spec string) *corev1.Pod {
	pod := decode[corev1.Pod](c.T, `{metadata: {name: p%d, uid: p%[1]d, labels: {app: a}}, spec: {resourceClaims: [{name: c, resourceClaimTemplateName: one}], %s},
  status: {conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]}}`, len(c.Pods), spec)
	c.Pods = append(c.Pods, pod)
	return pod
}

func (c *cloud) addNodesIn(zones ...string) {
	for _, zone := range zones {
		c.Nodes = append(c.Nodes, decode[corev1.Node](c.T, "metadata: {name: cpu-%s, labels: {%s: %[1]s}}", zone, zoneKey))
	}
}

// plan returns the NodeClaims that a new provisioner creates.
func (c *cloud) plan() (claims []*karpenterv1.NodeClaim) {
	c.Helper()
	own := c.Cluster
	steps, err := provision.New(c.options).Plan(c.Context(), &own)
	if err != nil {
		c.Fatal(err)
	}
	c.events = nil
	for _, step := range steps {
		if step.Create != nil {
			step.Create.CreationTimestamp.Time = c.Now
			claims = append(claims, step.Create)
		}
		if e := step.Event; len(e.About) > 0 {
			c.events = append(c.events, fmt.Sprintf("%s %s: %s", e.Reason, e.About[0].Name, e.Message))
		}
	}
	return claims
}

func (c *cloud) planOne() *karpenterv1.NodeClaim {
	c.Helper()
	claims := c.plan()
	if len(claims) != 1 {
		c.Fatalf("%d NodeClaims, want 1: %q", len(claims), c.events)
	}
	return claims[0]
}

func (c *cloud) told(prefix, words string) bool {
	return slices.ContainsFunc(c.events, func(e string) bool { return strings.HasPrefix(e, prefix) && strings.Contains(e, words) })
}

// required is what a NodeClaim's requirements say of a label.
func required(claim *karpenterv1.NodeClaim, key string) string {
	var all []string
	for _, r := range claim.Spec.Requirements {
		if r.Key == key {
			all = slices.Concat(all, []string{string(r.Operator)}, slices.Sorted(slices.Values(r.Values)))
		}
	}
	return strings.Join(all, " ")
}

func TestAnOrdinaryNodePoolIsEnough(t *testing.T) {
	for _, test := range []struct {
		class        string
		requirements []string
		want         string
	}{
		{ec2Class, []string{aws + "family In g5"}, "g5.2xlarge g5.xlarge"},
		{kwokClass, []string{aws + "category In g p", aws + "family In g4dn g5", aws + "generation Gt 4", aws + "gpu-manufacturer In nvidia"}, "g5.2xlarge g5.xlarge"},
		{ec2Class, []string{aws + "family In p5", aws + "gpu-count Gt 4"}, "p5.48xlarge"},
		{ec2Class, []string{aws + "gpu-name In l4", aws + "cpu Gte 48", aws + "cpu Lte 48", aws + "gpu-count Exists"}, "g6.12xlarge"},
		{ec2Class, []string{aws + "gpu-name In t4 a10g", aws + "family NotIn g5", aws + "cpu Lt 8"}, "g4dn.xlarge"},
		{ec2Class, []string{"beta.kubernetes.io/arch In arm64", aws + "size In xlarge"}, "g5g.xlarge"},
		{ec2Class, []string{aws + "size In xlarge"}, "g4dn.xlarge g6.xlarge"}, // no Arm type, and no vGPU
		{ec2Class, []string{aws + "size In xlarge", aws + "family Exists minValues=4"}, "g4dn.xlarge g5.xlarge g6.xlarge g6e.xlarge"},
		{ec2Class, []string{aws + "family In g6", typeKey + " Exists minValues=4"}, "g6.xlarge g6.2xlarge g6.4xlarge g6.8xlarge"},
		{ec2Class, []string{typeKey + " In g6.xlarge m5.large", "topology.kubernetes.io/region In eu-west-1", "karpenter.k8s.aws/capacity-reservation-id NotIn cr-1"}, "g6.xlarge"},
		{aksClass, []string{"karpenter.azure.com/sku-family In N", "karpenter.azure.com/sku-gpu-name In T4", "karpenter.azure.com/sku-cpu Lt 5"}, "Standard_NC4as_T4_v3"},
	} {
		t.Run(strings.Join(test.requirements, ","), func(t *testing.T) {
			c := newCloud(t, test.class, test.requirements...)
			c.addPod("")
			claim := c.planOne()
			if got, want := required(claim, typeKey), "In "+strings.Join(slices.Sorted(strings.FieldsSeq(test.want)), " "); got != want || c.told("Misconfigured", "") {
				t.Errorf("got %s, want %s: %q", got, want, c.events)
			}
			if got := required(claim, zoneKey) + required(claim, simulate.CapacityTypeLabel); got != "" {
				t.Errorf("Karpenter may not choose: %s", got)
			}
			for key := range claim.Labels {
				if strings.HasPrefix(key, aws) || key == typeKey {
					t.Errorf("label %s would override the provider's", key)
				}
			}
		})
	}
}

func TestAPoolThatCannotServeIsToldWhy(t *testing.T) {
	for _, test := range []struct{ class, requirement, says string }{
		{ec2Class, aws + "category In c m r", "allow none"},
		{ec2Class, aws + "gpu-count DoesNotExist", "allow none"},
		{ec2Class, aws + "gpu-manufacturer In amd", "allow none"},
		{ec2Class, "kubernetes.io/os In windows", "allow none"},
		{ec2Class, typeKey + " In Standard_NC4as_T4_v3", "allow none"},
		{ec2Class, aws + "ebs-bandwidth Gt 5000", aws + "ebs-bandwidth"},
		{ec2Class, aws + "ebs-bandwidth NotIn 5000", aws + "ebs-bandwidth"},
		{kwokClass, "karpenter.kwok.sh/instance-size In large", "karpenter.kwok.sh/instance-size"},
		{kwokClass, "kubernetes.io/arch In amd64", "tell the cloud"},
		{"{group: eks.amazonaws.com, kind: NodeClass, name: default}", "kubernetes.io/arch In amd64", "Auto Mode"},
	} {
		t.Run(test.requirement, func(t *testing.T) {
			c := newCloud(t, test.class, test.requirement)
			c.addPod("")
			if claims := c.plan(); len(claims) > 0 || !c.told("Misconfigured gpu", test.says) {
				t.Errorf("%d NodeClaims, and %q", len(claims), c.events)
			}
		})
	}
	c := newCloud(t, ec2Class)
	c.NodePools[0] = decode[karpenterv1.NodePool](t, `{metadata: {name: gpu, labels: {apportion.dev/provision: "true"}}, spec: {replicas: 0}}`)
	c.addPod("")
	if claims := c.plan(); len(claims) > 0 || !c.told("Misconfigured gpu", "replicas") {
		t.Errorf("a static pool: %d NodeClaims, and %q", len(claims), c.events)
	}
}

func TestListedTypesMeetTheProvidersLabelsAndKeepTheirOffering(t *testing.T) {
	file, text := filepath.Join(t.TempDir(), "types.yaml"), "instanceTypes:\n"
	for name, price := range map[string]float64{"g4dn.2xlarge": 0.7, "g6.2xlarge": 1, "g6.4xlarge": 1.3, "p4d.24xlarge": 30} {
		text += fmt.Sprintf("- {name: %s, allocatable: {cpu: 7, memory: 28Gi, pods: 50}, offerings: [{zone: b, capacityType: spot, price: %v}]}\n", name, price)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := newCloud(t, ec2Class, aws+"family In g6")
	var err error
	if c.options.InstanceTypes, err = typefile.Load([]string{file}, typefile.Options{}); err != nil {
		t.Fatal(err)
	}
	c.addPod("")
	claim := c.planOne()
	got := []string{required(claim, typeKey), required(claim, aws+"family"), required(claim, zoneKey), required(claim, simulate.CapacityTypeLabel), claim.Labels["karpenter.k8s.aws/ec2nodeclass"]}
	if diff := cmp.Diff([]string{"In g6.2xlarge g6.4xlarge", "In g6", "In b", "In spot", "gpu"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestKarpenterChoosesZoneAndCapacityTypeUnlessAPodNeedsOne(t *testing.T) {
	affinity := func(key, operator, values string) string {
		return fmt.Sprintf("affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: %s, operator: %s, values: [%s]}]}]}}}", key, operator, values)
	}
	const volume = "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]"
	for name, test := range map[string]struct {
		requirement, pod   string
		nodes              []string
		volumeKey          string
		zone, capacityType string
	}{
		"nothing needed":            {nodes: []string{"a", "b"}},
		"the pool's own zones":      {requirement: zoneKey + " NotIn a", nodes: []string{"a", "b"}, zone: "NotIn a"},
		"a selector":                {pod: "nodeSelector: {" + zoneKey + ": b}", nodes: []string{"a", "b"}, zone: "In b"},
		"the only zone known":       {pod: "nodeSelector: {" + zoneKey + ": b}", nodes: []string{"b"}, zone: "In b"},
		"a zone that the pool has":  {requirement: zoneKey + " In a c", pod: "nodeSelector: {" + zoneKey + ": c}", nodes: []string{"a"}, zone: "In c"},
		"all zones but one":         {pod: affinity(zoneKey, "NotIn", "a"), nodes: []string{"a", "b", "c"}, zone: "In b c"},
		"a volume":                  {pod: volume, volumeKey: zoneKey, zone: "In d"},
		"a volume of an old driver": {pod: volume, volumeKey: "topology.ebs.csi.aws.com/zone", nodes: []string{"a"}, zone: "In d"},
		"no spot":                   {pod: affinity(simulate.CapacityTypeLabel, "NotIn", "spot"), capacityType: "In on-demand"},
		"no reservation":            {pod: affinity(simulate.CapacityTypeLabel, "NotIn", "reserved"), capacityType: "In on-demand spot"},
		"the pool's capacity types": {requirement: simulate.CapacityTypeLabel + " In spot reserved", capacityType: "In reserved spot"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, ec2Class, slices.DeleteFunc([]string{aws + "family In g5", test.requirement}, func(r string) bool { return r == "" })...)
			c.addNodesIn(test.nodes...)
			if test.volumeKey != "" {
				c.VolumeClaims = append(c.VolumeClaims, decode[corev1.PersistentVolumeClaim](t, `{metadata: {name: data, annotations: {pv.kubernetes.io/bind-completed: "yes"}}, spec: {volumeName: pv}, status: {phase: Bound}}`))
				c.Volumes = append(c.Volumes, decode[corev1.PersistentVolume](t, "{metadata: {name: pv}, spec: {nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: %s, operator: In, values: [d]}]}]}}}}", test.volumeKey))
			}
			c.addPod(test.pod)
			claim := c.planOne()
			if zone, capacityType := required(claim, zoneKey), required(claim, simulate.CapacityTypeLabel); zone != test.zone || capacityType != test.capacityType {
				t.Errorf("zone %q and capacity type %q, want %q and %q", zone, capacityType, test.zone, test.capacityType)
			}
		})
	}
}

func TestPodsAreSpreadOverTheZonesOfTheSubnets(t *testing.T) {
	c := newCloud(t, ec2Class, aws+"family In g5", "topology.k8s.aws/zone-id NotIn id-d")
	c.addNodesIn("elsewhere")
	c.Nodes[0].Spec.Taints = []corev1.Taint{{Key: "other", Effect: corev1.TaintEffectNoSchedule}}
	c.EC2NodeClasses = append(c.EC2NodeClasses, decode[karpenterv1.EC2NodeClass](t, "{metadata: {name: gpu}, status: {subnets: [{zone: a, zoneID: id-a}, {zone: b, zoneID: id-b}, {zone: d, zoneID: id-d}]}}"))
	for range 2 {
		c.addPod("topologySpreadConstraints: [{maxSkew: 1, topologyKey: " + zoneKey + ", whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: a}}}]")
	}
	for _, zone := range []string{"elsewhere", "d"} {
		c.addPod("nodeSelector: {" + zoneKey + ": " + zone + "}").Labels = nil
	}
	var zones []string
	for _, claim := range c.plan() {
		zones = append(zones, required(claim, zoneKey))
	}
	if slices.Sort(zones); !slices.Equal(zones, []string{"In a", "In b"}) || !c.told("NoNodePlanned p2", "") || !c.told("NoNodePlanned p3", "") {
		t.Errorf("zones %q, and %q", zones, c.events)
	}
}

func TestANodeClaimHasTheLabelsThatItsPoolDemands(t *testing.T) {
	c := newCloud(t, ec2Class, aws+"size In xlarge", "team Exists", "tier In gold silver", "rank Gt 7", "legacy DoesNotExist", "nvidia.com/gpu.product In Tesla-T4 NVIDIA-L4")
	c.addPod("nodeSelector: {team: red, tier: silver}")
	claim := c.planOne()
	got := []string{claim.Labels["team"], claim.Labels["tier"], claim.Labels["rank"], claim.Labels["legacy"], claim.Labels["nvidia.com/gpu.product"], required(claim, typeKey)}
	if diff := cmp.Diff([]string{"red", "silver", "8", "", "Tesla-T4", "In g4dn.xlarge"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestALabelOfTheTemplateNeedsNoInstanceTypeToHaveIt(t *testing.T) {
	c := newCloud(t, aksClass, "karpenter.azure.com/sku-gpu-name In T4")
	c.NodePools[0].Spec.Template.Labels = map[string]string{"kubernetes.azure.com/ebpf-dataplane": "cilium", "karpenter.azure.com/sku-cpu": "16"}
	c.addPod("nodeSelector: {kubernetes.azure.com/ebpf-dataplane: cilium}")
	if got := required(c.planOne(), typeKey); got != "In Standard_NC16as_T4_v3" {
		t.Error(got)
	}
}

func TestFailedLaunchesLeadToDearerTypesButNotToArm(t *testing.T) {
	c := newCloud(t, ec2Class, typeKey+" In g5g.xlarge g4dn.xlarge g6e.xlarge", "karpenter.sh/capacity-type In on-demand")
	c.addPod("")
	provisioner := provision.New(c.options)
	var got []string
	for range 3 { // Each NodeClaim is gone by the next plan, as when there is no capacity.
		steps, err := provisioner.Plan(t.Context(), new(c.Cluster))
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range steps {
			if provisioner.Done(step); step.Create != nil {
				got = append(got, required(step.Create, typeKey))
			}
		}
	}
	if !slices.Equal(got, []string{"In g4dn.xlarge", "In g6e.xlarge"}) {
		t.Errorf("got %q", got)
	}
}

func TestNoChoiceOfKarpentersExceedsALimit(t *testing.T) {
	// Two g5.xlarge have 8 CPUs, and a g5.2xlarge in place of one has 4 more.
	c := newCloud(t, ec2Class, typeKey+" In g5.xlarge g5.2xlarge")
	c.NodePools[0].Spec.Limits = *decode[corev1.ResourceList](t, "cpu: 13")
	c.addPod("")
	c.addPod("")
	c.NodeClaims = c.plan()
	var got []string
	for _, claim := range c.NodeClaims {
		got = append(got, required(claim, typeKey))
	}
	if !slices.Equal(got, []string{"In g5.2xlarge g5.xlarge", "In g5.xlarge"}) {
		t.Fatalf("got %q", got)
	}
	c.addPod("")
	if more := c.plan(); len(more) > 0 {
		t.Errorf("a third NodeClaim while the first may become the larger type: %q", c.events)
	}
	c.launch(c.NodeClaims[0], "g5.xlarge", "a")
	c.planOne()
}

// launch does what Karpenter does once the cloud has chosen.
func (c *cloud) launch(claim *karpenterv1.NodeClaim, instanceType, zone string) {
	claim.Labels[typeKey], claim.Labels[zoneKey], claim.Labels[simulate.CapacityTypeLabel] = instanceType, zone, "spot"
	claim.Status.Conditions = []metav1.Condition{{Type: karpenterv1.Launched, Status: metav1.ConditionTrue}}
}

func TestLaterPodsCountOnlyOnWhatWasLaunched(t *testing.T) {
	c := newCloud(t, ec2Class, typeKey+" In g4dn.12xlarge g5.12xlarge")
	c.addNodesIn("a", "b")
	c.addPod("")
	c.NodeClaims = c.plan()
	c.addPod("nodeSelector: {" + aws + "family: g4dn}")
	if claims := c.plan(); len(claims) > 0 || len(c.events) > 0 {
		t.Fatalf("before the launch: %q", c.events)
	}
	c.launch(c.NodeClaims[0], "g5.12xlarge", "b")
	c.addPod("nodeSelector: {" + aws + "family: g5, " + zoneKey + ": b}")
	if claim := c.planOne(); required(claim, typeKey) != "In g4dn.12xlarge" || !c.told("NodeAwaited p2", "g5.12xlarge, spot in b") {
		t.Errorf("after the launch: %q", c.events)
	}
}

func TestNodesCorrectTheEstimateOfWhatIsAllocatable(t *testing.T) {
	c := newCloud(t, ec2Class, typeKey+" In g5.xlarge g5.2xlarge")
	c.addPod("containers: [{resources: {requests: {memory: 10Gi, ephemeral-storage: 5Gi}}}]")
	if claim := c.planOne(); required(claim, typeKey) != "In g5.2xlarge g5.xlarge" || claim.Spec.Resources.Requests.StorageEphemeral().String() != "5Gi" {
		t.Fatalf("by the estimate: %+v", claim.Spec)
	}
	c.NodeClaims = append(c.NodeClaims, decode[karpenterv1.NodeClaim](t, `{spec: {nodeClassRef: %s}, status: {providerID: id, conditions: [{type: Initialized, status: "True"}]}}`, ec2Class))
	c.Nodes = append(c.Nodes, decode[corev1.Node](t, "{metadata: {name: node, labels: {%s: g5.xlarge}}, spec: {providerID: id}, status: {allocatable: {cpu: 3, memory: 9Gi, pods: 20}}}", typeKey))
	if got := required(c.planOne(), typeKey); got != "In g5.2xlarge" {
		t.Errorf("with a node that has less: %s", got)
	}
}

func TestPoolsFromWhichKarpenterLaunchesGPUsAreReported(t *testing.T) {
	for name, test := range map[string]struct {
		requirement, limits string
		reported            bool
	}{
		"for GPUs":      {aws + "family In p5", "{}", true},
		"for anything":  {"kubernetes.io/arch In amd64", "{}", true},
		"undecided":     {aws + "ebs-bandwidth Gt 1", "{}", true},
		"for CPUs":      {aws + "category In c m r", "{}", false},
		"without GPUs":  {aws + "gpu-count DoesNotExist", "{}", false},
		"with no quota": {aws + "family In p5", "nvidia.com/gpu: 0", false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, ec2Class, typeKey+" In g5.xlarge")
			c.options.InstanceTypes = slices.DeleteFunc(slices.Clone(c.options.InstanceTypes), func(it *simulate.InstanceType) bool { return it.Name != "g5.xlarge" })
			own := poolWith(t, ec2Class, test.requirement)
			own.Name, own.UID, own.Labels, own.Spec.Limits = "own", "own", nil, *decode[corev1.ResourceList](t, "%s", test.limits)
			c.NodePools = append(c.NodePools, own)
			c.addPod("containers: [{resources: {requests: {nvidia.com/gpu: 1}}}]").Spec.ResourceClaims = nil
			if claim := c.planOne(); claim.Labels[karpenterv1.NodePoolLabel] != "gpu" || c.told("Misconfigured own", "two nodes") != test.reported || c.told("Misconfigured gpu", "") {
				t.Errorf("got %q", c.events)
			}
			c.NodeClaims = append(c.NodeClaims, decode[karpenterv1.NodeClaim](t, "{metadata: {labels: {karpenter.sh/nodepool: gpu}}, spec: {resources: {requests: {nvidia.com/gpu: 1}}}}"))
			if c.plan(); !c.told("Misconfigured gpu", "two nodes") {
				t.Errorf("once Karpenter has launched from the provisioner's pool: %q", c.events)
			}
			c.Classes[0].Spec.ExtendedResourceName = nil
			if claims := c.plan(); len(claims) > 0 || len(c.events) > 0 {
				t.Errorf("where no class serves the name: %q", c.events)
			}
		})
	}
}

func TestKarpentersOwnNodeIsMarkedAsInitializedOnceNoPodWaitsForIt(t *testing.T) {
	const waiting = `{metadata: {creationTimestamp: %q}, spec: {%s containers: [{resources: {requests: {nvidia.com/gpu: %d}}}]}}`
	pending := func(created, spec string, gpus int) func(*cloud) {
		return func(c *cloud) { c.Pods = append(c.Pods, decode[corev1.Pod](c.T, waiting, created, spec, gpus)) }
	}
	limited := func(limits string) func(*cloud) {
		return func(c *cloud) {
			c.NodeClaims[0].Labels = map[string]string{karpenterv1.NodePoolLabel: c.NodePools[0].Name}
			c.NodePools[0].Spec.Limits = *decode[corev1.ResourceList](c.T, "%s", limits)
		}
	}
	offers := func(requested int, devices string) func(*cloud) {
		return func(c *cloud) {
			c.NodeClaims[0].Spec.Resources.Requests = *decode[corev1.ResourceList](c.T, "{nvidia.com/gpu: %d}", requested)
			c.Slices[0].Spec.Devices = *decode[[]resourceapi.Device](c.T, "[%s]", devices)
		}
	}
	down := func(since time.Duration, more ...func(*cloud)) func(*cloud) {
		return func(c *cloud) {
			c.NodeClaims[0].Status.Conditions[0].Reason = "NodeNotReady"
			c.Nodes[0].Status.Conditions = *decode[[]corev1.NodeCondition](c.T, "[{type: Ready, status: Unknown, lastTransitionTime: %q}]", c.Now.Add(-since).Format(time.RFC3339))
			for _, change := range more {
				change(c)
			}
		}
	}
	ruleFor := func(pool string) func(*cloud) {
		return func(c *cloud) {
			c.Slices[0].Spec.Pool.Name = "node"
			c.TaintRules = append(c.TaintRules, decode[resourceapi.DeviceTaintRule](c.T, "{spec: {deviceSelector: {pool: %s}, taint: {key: example.com/burn-in, effect: NoSchedule}}}", pool))
		}
	}
	const fenced = "{name: g0, taints: [{key: gpu.apportion.dev/device-plugin, effect: NoSchedule}]}"
	const broken = "{name: g0, taints: [{key: gpu.apportion.dev/health, effect: NoExecute}]}"
	const before, after = "2026-07-01T11:59:58Z", "2026-07-01T12:00:30Z"
	for name, test := range map[string]struct {
		change func(*cloud)
		age    time.Duration
		want   string
	}{
		"nobody waits":              {want: "NodeInitialized"},
		"its pod runs":              {change: pending(before, "nodeName: node,", 1), want: "NodeInitialized"},
		"its pod waits":             {change: pending(before, "", 1)},
		"its pod waits long":        {change: pending(before, "", 1), age: 89 * time.Minute, want: "Misconfigured"},
		"its pod never binds":       {change: pending(before, "", 1), age: 90 * time.Minute, want: "NodeInitialized"},
		"a later pod waits":         {change: pending(after, "", 1), want: "NodeInitialized"},
		"a larger pod waits":        {change: pending(before, "", 8), want: "NodeInitialized"},
		"a pod waits for elsewhere": {change: pending(before, "nodeSelector: {a: b},", 1), want: "NodeInitialized"},
		"the driver is not there":   {change: func(c *cloud) { c.Slices[0].Spec.Driver = "other" }},
		"the driver never comes":    {change: func(c *cloud) { c.Slices = nil }, age: time.Hour, want: "Misconfigured"},
		"no class serves the name":  {change: func(c *cloud) { c.Classes = nil }, age: time.Hour},
		"a device plugin has come":  {change: func(c *cloud) { c.Nodes[0].Status.Allocatable = c.NodeClaims[0].Spec.Resources.Requests }},
		"it waits for EFA too": {change: func(c *cloud) {
			c.NodeClaims[0].Spec.Resources.Requests = *decode[corev1.ResourceList](c.T, "{nvidia.com/gpu: 1, vpc.amazonaws.com/efa: 1}")
		}},
		"its pool limits GPUs":   {change: limited("{nvidia.com/gpu: 8}"), age: time.Hour, want: "Misconfigured"},
		"its pool is closed":     {change: limited("{nvidia.com/gpu: 0}"), want: "NodeInitialized"},
		"its pool limits CPUs":   {change: limited("{cpu: 8}"), want: "NodeInitialized"},
		"it has a startup taint": {change: func(c *cloud) { c.NodeClaims[0].Status.Conditions[0].Reason = "StartupTaintsExist" }},

		"its GPU is fenced":                 {change: offers(1, fenced)},
		"its GPU is broken":                 {change: offers(1, broken), age: 89 * time.Minute, want: "Misconfigured"},
		"its GPU stays broken":              {change: offers(1, broken), age: 90 * time.Minute, want: "NodeInitialized"},
		"a rule taints its GPU":             {change: ruleFor("node")},
		"a rule taints another node's GPU":  {change: ruleFor("other"), want: "NodeInitialized"},
		"a GPU that it needs is broken":     {change: offers(2, broken+", {name: g1}, {name: g1-mig-1g}")},
		"a spare GPU is broken":             {change: offers(2, broken+", {name: g1}, {name: g2}"), want: "NodeInitialized"},
		"its GPU has enough replicas":       {change: offers(2, "{name: g0, attributes: {replicas: {int: 2}}}"), want: "NodeInitialized"},
		"its GPU's taint has no effect":     {change: offers(1, "{name: g0, taints: [{key: gpu.apportion.dev/health, effect: None}]}"), want: "NodeInitialized"},
		"only its partitions are not ready": {change: offers(1, "{name: g0-mig-1g, taints: [{key: gpu.apportion.dev/not-ready, effect: NoSchedule}]}, {name: g0}"), want: "NodeInitialized"},

		"it is dead":                  {change: down(5 * time.Minute), age: 90 * time.Minute, want: "NodeInitialized"},
		"it is dead, without slices":  {change: down(time.Hour, func(c *cloud) { c.Slices = nil }), age: 2 * time.Hour, want: "NodeInitialized"},
		"it is dead, but young":       {change: down(time.Hour), age: 89 * time.Minute, want: "Misconfigured"},
		"it is dead, under a limit":   {change: down(time.Hour, limited("{nvidia.com/gpu: 8}")), age: 2 * time.Hour, want: "Misconfigured"},
		"it is dead, and has no GPUs": {change: down(time.Hour, offers(0, "")), age: 2 * time.Hour},
		"it reboots":                  {change: down(4 * time.Minute), age: 2 * time.Hour},
		"it is back":                  {change: down(time.Hour, func(c *cloud) { c.Nodes[0].Status.Conditions[0].Status = "True" }), age: 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, ec2Class)
			stuck := decode[provision.Cluster](t, `
NodeClaims: [{metadata: {name: own, uid: own, creationTimestamp: "2026-07-01T12:00:00Z"}, spec: {resources: {requests: {cpu: 1, nvidia.com/gpu: 1}}},
  status: {providerID: id, conditions: [{type: Initialized, status: Unknown, reason: ResourceNotRegistered}]}}]
Nodes: [{metadata: {name: node, labels: {karpenter.sh/registered: "true"}}, spec: {providerID: id}, status: {allocatable: {cpu: 4}}}]
Slices: [{spec: {driver: gpu.apportion.dev, nodeName: node, devices: [{name: g0}]}}]`)
			c.NodeClaims, c.Nodes, c.Slices, c.Now = stuck.NodeClaims, stuck.Nodes, stuck.Slices, c.Now.Add(test.age)
			if test.change != nil {
				test.change(c)
			}
			initializer, got := provision.NewInitializer(c.options), ""
			for _, step := range initializer.Check(&c.Cluster) {
				if got += string(step.Event.Reason); step.NodeClaim != nil {
					c.NodeClaims[0] = step.NodeClaim
				}
			}
			marked := test.want == "NodeInitialized"
			if got != test.want || c.NodeClaims[0].Is(karpenterv1.Initialized) != marked {
				t.Fatalf("got %q with %v, want %q", got, c.NodeClaims[0].Status.Conditions, test.want)
			}
			// Nothing is said twice, but the node's label is made up for if that write was lost.
			again := initializer.Check(&c.Cluster)
			if marked && (len(again) != 1 || again[0].Node == nil || again[0].NodeClaim != nil) || !marked && len(again) > 0 {
				t.Errorf("then: %+v", again)
			}
		})
	}
}

func TestAPodWithEFAGetsATypeThatHasEnough(t *testing.T) {
	c := newCloud(t, ec2Class, "karpenter.k8s.aws/instance-family In p5")
	c.addPod("containers: [{resources: {requests: {vpc.amazonaws.com/efa: 32}}}]")
	claim := c.planOne()
	if efa := claim.Spec.Resources.Requests["vpc.amazonaws.com/efa"]; required(claim, typeKey) != "In p5.48xlarge" || efa.Value() != 32 {
		t.Errorf("%s with %v", required(claim, typeKey), claim.Spec.Resources.Requests)
	}
}

func TestALabelWhoseValueIsUnknownStillExists(t *testing.T) {
	c := newCloud(t, "{group: karpenter.k8s.gcp, kind: GCENodeClass, name: gpu}", "karpenter.k8s.gcp/instance-gpu-count Exists")
	c.addPod("containers: [{resources: {requests: {cpu: 2, memory: 8Gi, nvidia.com/gpu: 2}}}]").Spec.ResourceClaims = nil
	if got := required(c.planOne(), typeKey); !strings.Contains(got, "g2-standard-24") || c.told("Misconfigured", "") {
		t.Errorf("types %s, Events %q", got, c.events)
	}
}

func TestAMachineIsNotLaunchedForGPUsThatWouldHaveToBeAttached(t *testing.T) {
	c := newCloud(t, "{group: karpenter.k8s.gcp, kind: GCENodeClass, name: gpu}", "karpenter.k8s.gcp/instance-family In n1")
	c.addPod("")
	if claims := c.plan(); len(claims) > 0 {
		t.Errorf("launched %v", claims)
	}
}

func TestAPodGetsANodeOnlyIfItsGPUAndItsCardCanMatch(t *testing.T) {
	for attribute, want := range map[string]int{"pcieRoot": 1, "numaNode": 0} {
		c := newCloud(t, ec2Class)
		var err error
		if c.options.InstanceTypes, err = typefile.Load([]string{"../../../demo/simulate/layout.yaml"}, typefile.Options{}); err != nil {
			t.Fatal(err)
		}
		c.Classes = append(c.Classes, decode[resourceapi.DeviceClass](t, `{metadata: {name: card}, spec: {selectors: [{cel: {expression: 'device.driver == "dra.net"'}}]}}`))
		c.Classes[0].Spec.Selectors[0].CEL.Expression = `device.driver == "gpu.apportion.dev"`
		c.ClaimTemplates[0].Spec.Spec.Devices = *decode[resourceapi.DeviceClaim](t, `{constraints: [{matchAttribute: resource.kubernetes.io/%s}], requests: [
  {name: gpu, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 1}}, {name: card, exactly: {deviceClassName: card, allocationMode: ExactCount, count: 1}}]}`, attribute)
		c.addPod("")
		if got := len(c.plan()); got != want {
			t.Errorf("by %s: %d NodeClaims, want %d: %q", attribute, got, want, c.events)
		}
	}
}
