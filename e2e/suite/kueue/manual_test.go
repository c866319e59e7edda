// Package kueue tests what docs/guides/schedulers.md says, with the files on that page.
package kueue

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

const (
	repository = "../../.."
	shareClass = "share." + workload.Driver
)

var must = shell.Must

// documented returns the block of the manual whose first line names the file.
func documented(t *testing.T, file string) []byte {
	t.Helper()
	for _, dir := range []string{"guides", "reference"} {
		page, err := os.ReadFile(filepath.Join(repository, "docs", dir, "schedulers.md"))
		must(t, err)
		if _, rest, found := strings.Cut(string(page), "```yaml\n# "+file+"\n"); found {
			block, _, _ := strings.Cut(rest, "```")
			return []byte(block)
		}
	}
	t.Fatalf("the manual has no %s", file)
	return nil
}

// ofDemo returns a file to which the manual links.
func ofDemo(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, "demo/kueue", file))
	must(t, err)
	return text
}

// release is what the chart makes of values.
type release struct {
	classes []resourceapi.DeviceClass
	// policy and publishUnavailable are the settings of its plugin.
	policy             devicemodel.Policy
	publishUnavailable bool
}

func render(t *testing.T, text []byte) release {
	t.Helper()
	values := map[string]any{}
	must(t, yaml.Unmarshal(text, &values))
	manifests, err := chart.Render(filepath.Join(repository, "deployments", "helm", "apportion"), chart.Release{Name: "apportion", Namespace: "apportion-system"}, values)
	must(t, err)
	var r release
	on := map[string]bool{}
	for document := range strings.SplitSeq(string(manifests), "\n---\n") {
		var object metav1.TypeMeta
		must(t, yaml.Unmarshal([]byte(document), &object))
		switch object.Kind {
		case "DeviceClass":
			var class resourceapi.DeviceClass
			must(t, yaml.UnmarshalStrict([]byte(document), &class))
			r.classes = append(r.classes, class)
		case "DaemonSet":
			var set appsv1.DaemonSet
			must(t, yaml.Unmarshal([]byte(document), &set))
			for _, container := range set.Spec.Template.Spec.Containers {
				for _, variable := range container.Env {
					on[variable.Name] = on[variable.Name] || variable.Value == "true"
				}
			}
		}
	}
	r.policy = devicemodel.Policy{NoPartitions: on["NO_PARTITIONS"], NoShares: on["NO_SHARES"]}.ForDriver(workload.Driver)
	r.publishUnavailable = on["PUBLISH_UNAVAILABLE_PARTITIONS"]
	return r
}

// class is nil if the release has none of that name.
func (r release) class(name string) *resourceapi.DeviceClass {
	for i := range r.classes {
		if r.classes[i].Name == name {
			return &r.classes[i]
		}
	}
	return nil
}

// h100s are the facts of a node with up to eight of them.
func h100s(t *testing.T, count int) inventory.Node {
	t.Helper()
	node, err := busynodes.Inventory()
	must(t, err)
	node.GPUs = node.GPUs[:count]
	return node
}

func published(node inventory.Node, policy devicemodel.Policy) (devices []resourceapi.Device) {
	for _, slice := range devicemodel.Build(node, policy).Slices(nil) {
		devices = append(devices, slice.Devices...)
	}
	return devices
}

// KAI's number of GPUs is that of the devices in a node's slices (populateDRAGPUs in its
// pkg/scheduler/cache/cluster_info).
func TestKAICountsEachGPUOnce(t *testing.T) {
	for name, test := range map[string]struct {
		values []byte
		want   int
	}{
		"with the manual's values": {documented(t, "kai-values.yaml"), 8},
		"but not by default":       {[]byte("{}"), 208},
	} {
		if got := len(published(h100s(t, 8), render(t, test.values).policy)); got != test.want {
			t.Errorf("%s: eight H100 are %d devices, want %d", name, got, test.want)
		}
	}
}

// A second class for the same GPUs would be a way around ResourceQuotas on the first.
func TestThereIsNoShareClassByDefault(t *testing.T) {
	if render(t, []byte("{}")).class(shareClass) != nil {
		t.Error("there is one")
	}
}

func TestTheShareClassHasTheSettingsOfTheGPUClass(t *testing.T) {
	r := render(t, []byte(`
driverName: gpu.example.com
deviceClasses:
  share: {enabled: true}
  gpu: {config: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, memory: {enforcement: Required}}}`))
	class := r.class("share.gpu.example.com")
	if class == nil || len(class.Spec.Config) != 1 {
		t.Fatalf("the class is %v", class)
	}
	if config := class.Spec.Config[0].Opaque; config.Driver != "gpu.example.com" || !strings.Contains(string(config.Parameters.Raw), `"enforcement":"Required"`) {
		t.Errorf("its settings are %s, for %s", config.Parameters.Raw, config.Driver)
	}
}

func TestTheShareClassGivesNoMoreThanIsCharged(t *testing.T) {
	class := render(t, documented(t, "change.yaml")).class(shareClass)
	if class == nil {
		t.Fatal("the manual's values make no share class")
	}
	// Kueue compiles selectors without any feature.
	selector := cel.GetCompiler(cel.Features{}).CompileCELExpression(class.Spec.Selectors[0].CEL.Expression, cel.Options{})
	if selector.Error != nil {
		t.Fatal(selector.Error)
	}
	sharing := func(s devicemodel.SharingPolicy) []resourceapi.Device {
		return published(h100s(t, 1), devicemodel.Policy{Sharing: s})
	}
	older, noMemory := sharing(devicemodel.SharingPolicy{}), h100s(t, 1)
	for _, device := range older {
		delete(device.Attributes, devicemodel.AttributeReplicas)
	}
	noMemory.GPUs[0].MemoryBytes = nil
	for _, test := range []struct {
		name, driver string
		devices      []resourceapi.Device
		want         int
	}{
		{"a GPU, and not its partitions", workload.Driver, sharing(devicemodel.SharingPolicy{}), 1},
		{"a plugin that knows no replicas", workload.Driver, older, 1},
		{"not shared", workload.Driver, sharing(devicemodel.SharingPolicy{Disabled: true}), 0},
		{"one share at most", workload.Driver, sharing(devicemodel.SharingPolicy{MaxShares: 1}), 0},
		{"replicas", workload.Driver, sharing(devicemodel.SharingPolicy{Replicas: 4}), 0},
		{"memory that cannot be read", workload.Driver, published(noMemory, devicemodel.Policy{}), 0},
		{"another driver", "net.example.com", []resourceapi.Device{{Name: "eth0"}}, 0},
	} {
		got := 0
		for _, d := range test.devices {
			matches, _, err := selector.DeviceMatches(t.Context(), cel.Device{Driver: test.driver, Attributes: d.Attributes, Capacity: d.Capacity})
			if err != nil {
				t.Errorf("%s: %s: %v", test.name, d.Name, err)
			}
			if matches {
				got++
			}
		}
		if got != test.want {
			t.Errorf("%s: the class has %d devices, want %d", test.name, got, test.want)
		}
	}
}
