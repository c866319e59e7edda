package chart

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
	"apportion.dev/apportion/pkg/fleet/installer"
)

func TestTheOperatorMakesWhatThePlainChartHas(t *testing.T) {
	for _, test := range []struct{ common, fleet, plain string }{
		{"", "", ""},
		{"fake: {enabled: true}\nsharing: {maxShares: 4}", "", ""},
		{"exporter: {enabled: false}", "", ""},
		{"", "exporter: false", "exporter: {enabled: false}"},
		{"nvidiaDriverRoot: /opt/nvidia", "", ""},
		{"", "image: 'example.com/a:1', nodeSelector: {a: b}, tolerations: [{operator: Exists}], driver: {root: /run/nvidia/driver}",
			"image: {repository: example.com/a, tag: '1'}\nnodeSelector: {a: b}\ntolerations: [{operator: Exists}]\nnvidiaDriverRoot: /run/nvidia/driver"},
	} {
		objects := decode(t, mustRender(t, release, test.common+"\noperator: {enabled: true, fleet: {"+test.fleet+"}}"))
		if sets := every[*appsv1.DaemonSet](objects); len(sets) > 0 {
			t.Errorf("with the operator the chart has %d DaemonSets of its own", len(sets))
		}
		templates, err := daemonsets.Parse([]byte(only[*corev1.ConfigMap](t, objects).Data["templates.yaml"]))
		if err != nil {
			t.Fatal(err)
		}
		got, err := templates.Build(only[*fleet.GPUFleet](t, objects).Spec)
		want := every[*appsv1.DaemonSet](decode(t, mustRender(t, release, test.common+"\n"+test.plain)))
		for _, set := range want {
			// Without these Helm could not adopt the set when the operator is turned off, or would delete it.
			set.Annotations = labels.Merge(set.Annotations, installer.Keep())
			set.Annotations["meta.helm.sh/release-name"], set.Annotations["meta.helm.sh/release-namespace"] = release.Name, release.Namespace
		}
		// The checksums are those of the templates, before the GPUFleet is applied.
		checksums := cmpopts.IgnoreMapEntries(func(key, _ string) bool { return test.fleet != "" && strings.HasSuffix(key, "-checksum") })
		if diff := cmp.Diff(want, got, checksums); err != nil || diff != "" {
			t.Errorf("%+v: %v (-plain +operator):\n%s", test, err, diff)
		}
	}
}
