package doctor

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// teams is the cluster of docs/guides/quotas.md: two nodes with eight H100s, which three teams own.
type teams struct{ *apiServer }

func (s teams) create(resource string, object runtime.Object, format string, values ...any) {
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, values...), object); err != nil {
		s.t.Fatal(err)
	}
	s.add(resource, object)
}

func (s teams) team(name, pool, owned string) {
	s.create("namespaces", &corev1.Namespace{}, `metadata: {name: %s, labels: {apportion.dev/memory-quota: "true", apportion.dev/node-pool: %q}}`, name, pool)
	s.quota(name, "NotIn", "borrowed", owned)
	s.quota(name, "In", "borrowed", "1280Gi")
}

func (s teams) quota(namespace, operator, class, hard string) {
	s.create("resourcequotas", &corev1.ResourceQuota{}, `{metadata: {namespace: %s}, spec: {hard: {limits.apportion.dev/gpu-memory: %s},
  scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: %s, values: [%s]}]}}}`, namespace, hard, operator, class)
}

// pod runs in production, with a device of a driver.
func (s teams) pod(node, class, driver string) {
	s.create("pods", &corev1.Pod{}, `{metadata: {namespace: production, name: chat, uid: chat}, status: {phase: Running},
  spec: {nodeName: %s, priorityClassName: %q, containers: [{resources: {claims: [{name: gpu}]}}], resourceClaims: [{name: gpu, resourceClaimName: gpu}]}}`, node, class)
	s.create("resourceclaims", &resourceapi.ResourceClaim{}, `{metadata: {namespace: production, name: gpu},
  status: {reservedFor: [{uid: chat}], allocation: {devices: {results: [{driver: %s}]}}}}`, driver)
}

func newTeams(t *testing.T) teams {
	s := teams{newAPIServer(t)}
	s.missing = "v1 cluster-autoscaler-status"
	for i, pool := range []string{"small", "large"} {
		node := s.objects["nodes"][i].(*corev1.Node)
		node.Labels = map[string]string{"apportion.dev/node-pool": pool}
		var gpus []string
		for gpu := range 8 {
			gpus = append(gpus, fmt.Sprintf("{name: gpu-%d, capacity: {memory: {value: 81559Mi}}}", gpu))
		}
		s.create("resourceslices", &resourceapi.ResourceSlice{}, "spec: {driver: gpu.apportion.dev, nodeName: %s, pool: {name: %[1]s}, devices: [%s]}", node.Name, strings.Join(gpus, ","))
	}
	s.team("production", "small", "480Gi")
	s.team("research", "large", "640Gi")
	s.team("teaching", "small", "160Gi")
	return s
}

func TestDoctorNamesWhatDefeatsAGuarantee(t *testing.T) {
	const ours, tooMuch = "gpu.apportion.dev", "^The guarantees in the node pool large add up to 641Gi, but its GPUs have 640Gi"
	for name, test := range map[string]struct {
		change func(teams)
		want   string
	}{
		"the guide's teams": {func(s teams) { s.pod("a", "", ours) }, "^$"},
		"a new team without a pool": {
			func(s teams) { s.team("vision", "", "160Gi") },
			"no node pool.*: vision. Run kubectl label namespace vision .*\nThe guarantees in the cluster add up to 1440Gi, but its GPUs have 1280Gi",
		},
		"no team has a pool": {func(s teams) {
			for _, namespace := range s.objects["namespaces"] {
				delete(namespace.(*corev1.Namespace).Labels, "apportion.dev/node-pool")
			}
		}, "^$"},
		"a guarantee above the pool":     {func(s teams) { s.team("vision", "large", "1Gi") }, tooMuch},
		"a guarantee in a second pool":   {func(s teams) { s.quota("teaching", "In", "pool-large", "1Gi") }, tooMuch},
		"a ceiling for another class":    {func(s teams) { s.quota("teaching", "In", "low", "1Ti") }, "^$"},
		"Karpenter may add nodes":        {func(s teams) { s.team("vision", "large", "1Gi"); s.missing = "cluster-autoscaler-status" }, "^$"},
		"cluster-autoscaler may":         {func(s teams) { s.team("vision", "large", "1Gi"); s.missing = "v1" }, "^$"},
		"a node publishes nothing":       {func(s teams) { s.objects["resourceslices"] = s.objects["resourceslices"][:1] }, "^$"},
		"an owned pod outside its pool":  {func(s teams) { s.pod("b", "", ours) }, "outside their node pool.*: production/chat"},
		"a borrower there":               {func(s teams) { s.pod("b", "borrowed", ours) }, "^$"},
		"a pod in its second pool":       {func(s teams) { s.pod("b", "pool-large", ours) }, "^$"},
		"a pod with other devices there": {func(s teams) { s.pod("b", "", "nic.example.com") }, "^$"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTeams(t)
			test.change(s)
			if got := strings.Join(s.check("").Warnings, "\n"); !regexp.MustCompile(test.want).MatchString(got) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
