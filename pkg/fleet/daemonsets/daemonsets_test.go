package daemonsets

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

const chart = `
plugin:
  spec:
    selector: {}
    template:
      spec:
        nodeSelector: {kubernetes.io/os: linux, pool: old}
        tolerations: [{operator: Exists}, {key: apportion.dev/dra-only, operator: Exists}, {operator: Exists, effect: NoExecute}]
        containers:
        - args: [--nvidia-driver-root=/, --find-driver-root]
          env: [{name: HEALTH_EFFECTS, value: lost=NoExecute}, {name: IGNORE_XIDS, value: "13,31"}]
`

func build(t *testing.T, text string) ([]*appsv1.DaemonSet, error) {
	t.Helper()
	var spec fleet.GPUFleetSpec
	if err := yaml.UnmarshalStrict([]byte(text), &spec); err != nil {
		t.Fatal(err)
	}
	templates, err := Parse([]byte(chart))
	if err != nil {
		t.Fatal(err)
	}
	return templates.Build(spec)
}

func TestArgumentsOfTheLastDaemonSet(t *testing.T) {
	const auto = "--nvidia-driver-root=/ --find-driver-root"
	for spec, want := range map[string]string{
		"{}":                          auto,
		"driver: {root: /opt/nvidia}": "--nvidia-driver-root=/opt/nvidia",

		"health: {effects: {degraded: NoSchedule}}": auto + " --health-effects=lost=NoExecute --health-effects=degraded=NoSchedule",

		"{health: {ignoreXIDs: [48]}, profiles: [{name: a, config: {health: {ignoreXIDs: [63]}}}]}": auto + " --ignore-xids=13,31 --ignore-xids=48 --ignore-xids=63",

		"profiles: [{name: a, config: {partitions: {wholeGPUsFirst: true}}}]":  auto + " --whole-gpus-first=true",
		"profiles: [{name: a, config: {partitions: {wholeGPUsFirst: false}}}]": auto + " --whole-gpus-first=false",

		"profiles: [{name: a, config: {sharing: {replicas: 4, strategy: time-slicing, rename: true}, partitions: {strategy: single}}}]": auto +
			" --sharing-replicas=4 --sharing-rename=true --sharing-strategy=time-slicing --partition-strategy=single",

		"profiles: [{name: a, config: {products: [{product: L4, replicas: 2}, {product: T4, enabled: false}], partitions: {replicas: [{profile: 1g.5gb, replicas: 3}]}}}]": auto +
			` --sharing-products=[{"product":"L4","replicas":2},{"product":"T4","disabled":true}] --partition-replicas=[{"profile":"1g.5gb","replicas":3}]`,
	} {
		sets, err := build(t, spec)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(sets[len(sets)-1].Spec.Template.Spec.Containers[0].Args, " "); got != want {
			t.Errorf("%s:\n got %s\nwant %s", spec, got, want)
		}
	}
}

func TestAFleetCannotDropWhatKeepsThePluginOnItsNodes(t *testing.T) {
	sets, err := build(t, "{nodeSelector: {use: gpu}, tolerations: [{key: own, operator: Exists}]}")
	if err != nil {
		t.Fatal(err)
	}
	got := sets[0].Spec.Template.Spec
	want := corev1.PodSpec{
		Containers: got.Containers, NodeSelector: map[string]string{"kubernetes.io/os": "linux", "use": "gpu"},
		Tolerations: []corev1.Toleration{{Key: "own", Operator: "Exists"}, {Key: "apportion.dev/dra-only", Operator: "Exists"}, {Operator: "Exists", Effect: "NoExecute"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAProfileThatWouldFlapIsRefused(t *testing.T) {
	const eight, excludes = `nodeSelector: {nvidia.com/gpu.count: "8"}`, `config: {exclude: ["0000:07:00.0"]}`
	for spec, refused := range map[string]bool{
		"profiles: [{name: a, " + eight + ", " + excludes + "}]":                  true,
		"profiles: [{name: a, " + eight + "}, {name: b, " + excludes + "}]":       true,
		"profiles: [{name: b, " + excludes + "}, {name: a, " + eight + "}]":       false,
		"{labels: false, profiles: [{name: a, " + eight + ", " + excludes + "}]}": false,
	} {
		if _, err := build(t, spec); (err != nil) != refused || refused && !strings.Contains(err.Error(), "profile a selects the label nvidia.com/gpu.count") {
			t.Errorf("%s: %v, want refused = %t", spec, err, refused)
		}
	}
}

// With replicas the product's label ends in -SHARED, so the node would leave the profile at once.
func TestAProfileThatChangesTheLabelItSelectsIsRefused(t *testing.T) {
	const product, replicas = "nodeSelector: {nvidia.com/gpu.product: Tesla-T4}", "config: {sharing: {replicas: 4}}"
	for spec, refused := range map[string]bool{
		"profiles: [{name: a, " + product + ", " + replicas + "}]":                               true,
		"profiles: [{name: a, " + product + ", config: {partitions: {strategy: single}}}]":       true,
		"profiles: [{name: a, " + product + "}, {name: b, " + replicas + "}]":                    true,
		"profiles: [{name: b, " + replicas + "}, {name: a, " + product + "}]":                    false,
		"profiles: [{name: a, " + product + ", config: {sharing: {enabled: false}}}]":            false,
		"profiles: [{name: a, nodeSelector: {nvidia.com/gpu.family: turing}, " + replicas + "}]": false,
	} {
		if _, err := build(t, spec); (err != nil) != refused || refused && !strings.Contains(err.Error(), "profile a selects the label nvidia.com/gpu.product") {
			t.Errorf("%s: %v, want refused = %t", spec, err, refused)
		}
	}
}
