package chart

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	dracel "k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

const withExtendedClasses = "deviceClasses: {extended: {enabled: true}}\n"

func renderedClasses(t *testing.T, values string) []*resourcev1.DeviceClass {
	t.Helper()
	return every[*resourcev1.DeviceClass](decode(t, mustRender(t, release, values)))
}

// schedulerView is kube-scheduler's map from resources to classes, and the classes of its cluster.
type schedulerView struct {
	*extendedresourcecache.ExtendedResourceCache
	classes map[string]*resourcev1.DeviceClass
	created int64
}

// upgrade does what Helm does in an upgrade or rollback: it creates or changes objects in the order
// of the manifests, and then deletes the others.
func (v *schedulerView) upgrade(classes []*resourcev1.DeviceClass) {
	before := v.classes
	v.classes = map[string]*resourcev1.DeviceClass{}
	for _, class := range classes {
		class = class.DeepCopy()
		v.classes[class.Name] = class
		old, exists := before[class.Name]
		if !exists {
			v.created++
			class.CreationTimestamp = metav1.NewTime(time.Unix(v.created, 0))
			v.OnAdd(class, false)
			continue
		}
		class.CreationTimestamp = old.CreationTimestamp
		if !cmp.Equal(old.Spec, class.Spec) {
			v.OnUpdate(old, class)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if v.classes[name] == nil {
			v.OnDelete(before[name])
		}
	}
}

func (v *schedulerView) serving(resource corev1.ResourceName) string {
	if class := v.GetDeviceClass(resource); class != nil {
		return class.Name
	}
	return ""
}

func TestTheSchedulerFollowsTheResourceFromClassToClass(t *testing.T) {
	revisions := map[string][]*resourcev1.DeviceClass{
		"off": renderedClasses(t, ""), "on": renderedClasses(t, withExtendedClasses),
		// A chart from before the extended classes.
		"old": manifests.DriverClasses(catalog.DefaultDriverName),
	}
	const plain, extended = "gpu.apportion.dev", "extended.gpu.apportion.dev"
	for history, want := range map[string]string{
		"on": extended, "off on": extended, "old on": extended, "old off on": extended, "on off on": extended,
		"off": plain, "on off": plain, "off on off": plain, "old on off": plain, "old on off old": plain,
		// The manual has the remedy.
		"old on old": "",
	} {
		v := schedulerView{ExtendedResourceCache: extendedresourcecache.NewExtendedResourceCache(klog.FromContext(t.Context()))}
		for revision := range strings.FieldsSeq(history) {
			v.upgrade(revisions[revision])
		}
		if got := v.serving("nvidia.com/gpu"); got != want {
			t.Errorf("after %s, class %q serves nvidia.com/gpu, want %q", history, got, want)
		}
		if want == "" {
			v.OnUpdate(v.classes[plain], v.classes[plain]) // An annotation is set.
			if got := v.serving("nvidia.com/gpu"); got != plain {
				t.Errorf("after %s and an annotation, class %q serves nvidia.com/gpu", history, got)
			}
		}
	}
}

func TestExtendedClassesSelectByResourceAlsoOnNodesOfAnOlderPlugin(t *testing.T) {
	for device, want := range map[string]string{
		"gpu":                       "nvidia.com/gpu",
		"mig":                       "",
		"gpu nvidia.com/gpu":        "nvidia.com/gpu",
		"gpu nvidia.com/gpu.shared": "nvidia.com/gpu.shared",
		"gpu none":                  "",
		"mig nvidia.com/gpu":        "nvidia.com/gpu",
		"mig nvidia.com/gpu.shared": "nvidia.com/gpu.shared",
		"mig nvidia.com/mig-1g.5gb": "",
	} {
		kind, resource, known := strings.Cut(device, " ")
		attributes := map[resourcev1.QualifiedName]resourcev1.DeviceAttribute{"type": {StringValue: &kind}}
		if known {
			attributes["extendedResource"] = resourcev1.DeviceAttribute{StringValue: &resource}
		}
		got := ""
		for _, class := range manifests.ExtendedClasses(catalog.DefaultDriverName)[2:] {
			program := dracel.GetCompiler(dracel.Features{}).CompileCELExpression(class.Spec.Selectors[0].CEL.Expression, dracel.Options{})
			if program.Error != nil {
				t.Fatal(program.Error)
			}
			matches, _, err := program.DeviceMatches(t.Context(), dracel.Device{Driver: catalog.DefaultDriverName, Attributes: attributes})
			if err != nil {
				t.Errorf("class %s on %s: %v", class.Name, device, err)
			}
			if matches {
				got += *class.Spec.ExtendedResourceName
			}
		}
		if got != want {
			t.Errorf("%s serves %q, want %q", device, got, want)
		}
	}
}

func TestThePlannersExtendedClassesAreThoseOfTheChart(t *testing.T) {
	specs := func(classes []*resourcev1.DeviceClass) map[string]resourcev1.DeviceClassSpec {
		byName := map[string]resourcev1.DeviceClassSpec{}
		for _, class := range classes {
			byName[class.Name] = class.Spec
		}
		return byName
	}
	if diff := cmp.Diff(specs(renderedClasses(t, withExtendedClasses+"driverName: gpu.nvidia.com")), specs(manifests.ExtendedClasses("gpu.nvidia.com"))); diff != "" {
		t.Errorf("(-chart +planner):\n%s", diff)
	}
}

func TestExtendedClassesHaveTheDefaultsOfBothOtherClasses(t *testing.T) {
	const config = "{config: {apiVersion: resource.apportion.dev/v1alpha1, kind: %s}}"
	classes := renderedClasses(t, fmt.Sprintf("deviceClasses: {extended: {enabled: true}, gpu: "+config+", mig: "+config+"}", "GPUConfig", "MIGConfig"))
	want := slices.Concat(classes[0].Spec.Config, classes[1].Spec.Config)
	if len(classes) != 4 || len(want) != 2 {
		t.Fatalf("there are %d classes, and the first two have %d configs", len(classes), len(want))
	}
	for _, class := range classes[2:] {
		if diff := cmp.Diff(want, class.Spec.Config); diff != "" {
			t.Errorf("%s (-want +got):\n%s", class.Name, diff)
		}
	}
}

func TestReplicasThatCannotWorkAreRefused(t *testing.T) {
	for values, want := range map[string]string{
		"sharing: {replicas: 4, rename: true}":                                         "sharing: with rename, no class would serve nvidia.com/gpu.shared",
		"sharing: {products: [{product: a, replicas: 2, rename: true}]}":               "sharing.products[0]: with rename",
		"partitions: {strategy: single}":                                               "set deviceClasses.extended.enabled",
		"partitions: {strategy: none}":                                                 "/partitions/strategy",
		"sharing: {replicas: 4, enabled: false}":                                       "sharing: replicas are shares",
		"sharing: {replicas: 4, maxShares: 2}":                                         "4 replicas do not fit in at most 2 shares",
		"sharing: {replicas: 49, strategy: mps}":                                       "more than the 48 clients",
		"sharing: {replicas: 4, strategy: mps}\nmps: {enabled: false}":                 "set mps.enabled",
		"sharing: {maxShares: 2}\npartitions: {replicas: [{profile: a, replicas: 3}]}": "partitions.replicas[0]: 3 replicas do not fit",
		withExtendedClasses + "extendedResourceName: ''":                               "extendedResourceName, which is empty",
	} {
		if _, err := Render(chartDir, release, parseValues(t, values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", values, err, want)
		}
	}
}

func TestTheOperatorKnowsWhatTheChartAllowsAProfile(t *testing.T) {
	for _, test := range []struct{ values, config, refusal string }{
		{"", "{sharing: {replicas: 4, strategy: mps}}", ""},
		{"", "{sharing: {replicas: 4, rename: true}}", "deviceClasses.extended.enabled"},
		{"", "{products: [{product: a, replicas: 4, rename: true}]}", "deviceClasses.extended.enabled"},
		{"", "{partitions: {strategy: single}}", "deviceClasses.extended.enabled"},
		{withExtendedClasses, "{partitions: {strategy: single}, sharing: {replicas: 4, rename: true}}", ""},
		{"extendedResourceName: ''", "{partitions: {strategy: single}}", ""},
		{"mps: {enabled: false}", "{sharing: {replicas: 4, strategy: mps}}", "mps.enabled"},
		{"sharing: {maxShares: 2}", "{sharing: {replicas: 4}}", "4 replicas do not fit"},
		{"sharing: {replicas: 2, strategy: mps}", "{sharing: {replicas: 64}}", "48 clients"},
		{"partitions: {replicas: [{profile: 1g.5gb, replicas: 3}]}", "{sharing: {maxShares: 2}}", "3 replicas do not fit"},
		{"sharing: {replicas: 4}", "{sharing: {enabled: false}}", ""},
		{"sharing: {products: [{product: T4, replicas: 4}]}", "{sharing: {enabled: false}}, nodeSelector: {nvidia.com/gpu.replicas: '4'}", "selects the label nvidia.com/gpu.replicas"},
	} {
		objects := decode(t, mustRender(t, release, test.values+"\noperator: {enabled: true, fleet: {profiles: [{name: a, config: "+test.config+"}]}}"))
		templates, err := daemonsets.Parse([]byte(only[*corev1.ConfigMap](t, objects).Data["templates.yaml"]))
		if err != nil {
			t.Fatal(err)
		}
		_, err = templates.Build(only[*fleet.GPUFleet](t, objects).Spec)
		if (err == nil) != (test.refusal == "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%s with %s: error %v, want %q", test.values, test.config, err, test.refusal)
		}
	}
}

func TestTheMapsWhatIfHasThePluginsSettings(t *testing.T) {
	objects := decode(t, mustRender(t, release, `
map: {enabled: true}
ignoreXIDs: [94]
sharing: {replicas: 4, products: [{product: "NVIDIA L4*", maxShares: 2}]}
partitions: {profiles: [1g.10gb, 3g.*], publishUnavailable: true, wholeGPUsFirst: true}`))
	args := only[*appsv1.Deployment](t, component(t, objects, "map")).Spec.Template.Spec.Containers[0].Args
	want := []string{"--prometheus=", "--partition-profiles=1g.10gb,3g.*", "--whole-gpus-first=true", "--sharing-replicas=4", `--sharing-products=[{"maxShares":2,"product":"NVIDIA L4*"}]`}
	if diff := cmp.Diff(want, args[len(args)-len(want):]); diff != "" {
		t.Errorf("the last arguments (-want +got):\n%s", diff)
	}
}

func TestThePluginMayWriteTheLabelsOfTheStrategySingle(t *testing.T) {
	pattern := ""
	for _, policy := range every[*admissionv1.ValidatingAdmissionPolicy](decode(t, mustRender(t, release, ""))) {
		for _, variable := range policy.Spec.Variables {
			if variable.Name == "gpuLabel" {
				pattern = strings.Trim(strings.TrimPrefix(variable.Expression, "r"), `"`)
			}
		}
	}
	p5, err := catalog.Lookup("p5.48xlarge")
	if err != nil {
		t.Fatal(err)
	}
	node := catalog.Node(p5)
	model := devicemodel.Build(node, devicemodel.Policy{MIGStrategy: devicemodel.MIGStrategySingle, Profiles: []string{"1g.10gb"}})
	labels := nodelabels.Of(node, model, nil, nodelabels.Options{})
	if pattern == "" || labels["nvidia.com/gpu.slices.gi"] == "" {
		t.Fatalf("the policy's pattern is %q, and the labels are %v", pattern, labels)
	}
	allowed := regexp.MustCompile(pattern)
	for key := range labels {
		if !allowed.MatchString(key) {
			t.Errorf("the policy refuses the label %s", key)
		}
	}
}
