package gpurequest

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"
)

func parse[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

// warnsOnlyOf reports whether there is one warning with the text, or none if the text is empty.
func warnsOnlyOf(warnings []string, text string) bool {
	return len(warnings) == min(1, len(text)) && strings.Contains(strings.Join(warnings, ""), text)
}

func TestWarningsAboutAClaim(t *testing.T) {
	const (
		class        = "deviceClassName: gpu.apportion.dev, "
		gpu          = "{name: a, exactly: {" + class + "count: 1}}"
		partition    = "{name: a, exactly: {" + class + `selectors: [{cel: {expression: 'x.type == "mig"'}}]}}`
		alternatives = "{name: a, firstAvailable: [{" + class + "name: big}, {" + class + "name: small}]}"
		nvidia       = "opaque: {driver: gpu.nvidia.com}"
	)
	with := func(fields string) string { return "{name: b, exactly: {" + class + fields + "}}" }
	share := func(amounts string) string { return with("capacity: {requests: {" + amounts + "}}") }
	mps := func(kind, fields string) string {
		return "{requests: [a], opaque: {driver: gpu.apportion.dev, parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: " + kind + ", sharing: {mps: {" + fields + "}}}}}"
	}

	for _, test := range []struct{ settings, requests, config, constraints, want string }{
		{requests: share("memory: 1Gi, computePercent: 1")},
		{requests: share("memory: 1023Mi"), want: "request b asks for less than 1Gi of GPU memory"},
		{requests: share("memory: 1048575"), want: "request b asks for 1048575 bytes"},
		{requests: share("gpu.apportion.dev/memory: 1Gi"), want: "write the capacity memory without its domain"},
		{requests: share("Memory: 1Gi"), want: "the nearest valid name is memory"},
		{requests: share("gpu.example.com/memory: 1Gi"), want: "the nearest valid name is memory"},
		{requests: share("memory: 1Gi, compute_percent: 30"), want: "the nearest valid name is computePercent"},
		{requests: share("memory: 1Gi, cores: 30"), want: `the capacity "cores", which no device has: a share asks for memory, and for computePercent`},
		{requests: share("vram: 1Gi"), want: "which no device has: a share asks for memory"},
		{requests: share("memo: 1Gi"), want: "the nearest valid name is memory"},
		{requests: share("mem: 1Gi"), want: "which no device has: a share asks for memory"},
		{requests: share("computePercent: 1"), want: "without memory"},
		{requests: "{exactly: {deviceClassName: nic, capacity: {requests: {memory: 1}}}}"},
		{requests: "{exactly: {deviceClassName: gpu.nvidia.com}}", want: "does not exist"},

		{requests: share("gpu.nvidia.com/memory: 1500Mi"), want: "another DRA driver"},
		{requests: with(`selectors: [{cel: {expression: 'device.attributes["gpu.nvidia.com"].x'}}]`), want: "another DRA driver"},
		{requests: gpu, constraints: "{matchAttribute: gpu.nvidia.com/uuid}", want: "another DRA driver"},
		{requests: alternatives, constraints: "{requests: [a/small], distinctAttribute: gpu.nvidia.com/uuid}", want: "another DRA driver"},
		{requests: gpu, constraints: "{requests: [b], matchAttribute: gpu.nvidia.com/uuid}, {matchAttribute: gpu.apportion.dev/uuid}"},
		{requests: alternatives, config: "{}, {requests: [a], " + nvidia + "}", want: "will not be applied"},
		{requests: gpu, config: "{requests: [b], " + nvidia + "}"},

		{requests: gpu + ", {exactly: {deviceClassName: nic}}, {firstAvailable: []}, " + share("memory: 1500Mi"), config: mps("GPUConfig", "")},
		{requests: gpu + ", " + with(""), config: mps("GPUConfig", ""), want: "MPS serves one GPU"},
		{requests: strings.Replace(gpu, "count: 1", "count: 2", 1), config: mps("GPUConfig", ""), want: "MPS serves one GPU"},
		{requests: strings.Replace(gpu, "count: 1", "allocationMode: All", 1), config: mps("GPUConfig", ""), want: "MPS serves one GPU"},
		{requests: gpu, config: mps("GPUConfig", ""), settings: `{"noMPS": true}`, want: "mps.enabled"},
		{requests: gpu, config: mps("GPUConfig", "enforcement: None"), settings: `{"noMPS": true}`},
		{requests: partition, config: mps("MIGConfig", ""), want: "MPS in a partition"},
		{requests: partition, config: mps("GPUConfig", ""), want: "other type of device"},
		{requests: gpu, config: mps("MIGConfig", ""), want: "other type of device"},
		{requests: gpu + ", " + with(""), config: mps("MIGConfig", "")},
		{requests: alternatives, config: mps("MIGConfig", "")},
	} {
		claim := parse[resourceapi.DeviceClaim](t, "{requests: ["+test.requests+"], config: ["+test.config+"], constraints: ["+test.constraints+"]}")
		if got := installed(t, cmp.Or(test.settings, "{}")).Warnings(claim); !warnsOnlyOf(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestMemoryWithADomainAndWithoutAUnitGetsBothWarnings(t *testing.T) {
	claim := parse[resourceapi.DeviceClaim](t, "{requests: [{name: b, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {gpu.apportion.dev/memory: 1}}}}]}")

	got := installed(t, "{}").Warnings(claim)
	if len(got) != 2 || !strings.Contains(got[0], "add a unit") || !strings.Contains(got[1], "without its domain") {
		t.Errorf("got %q", got)
	}
}

func TestWarningsAboutAClass(t *testing.T) {
	const (
		ours   = `device.driver == "gpu.apportion.dev"`
		nvidia = `device.driver == "gpu.nvidia.com"`
	)
	for _, test := range []struct{ settings, otherClass, name, selector, config, want string }{
		{selector: ours, want: "partitions as well as GPUs"},
		{selector: ours, settings: `{"noPartitions": true}`, config: "{}, {opaque: {driver: gpu.apportion.dev}}"},
		{selector: ours + ` && x.type == "gpu"`, config: "{opaque: {driver: gpu.nvidia.com}}", want: "will not be applied"},
		{selector: nvidia, want: "matches none"},
		{selector: nvidia, otherClass: "gpu.nvidia.com"},
		{selector: nvidia, name: "mig.nvidia.com"},
		{selector: `device.driver == "nic"`},
	} {
		class := parse[*resourceapi.DeviceClass](t, "{metadata: {name: '"+test.name+"'}, spec: {selectors: [{cel: {expression: '"+test.selector+"'}}], config: ["+test.config+"]}}")
		if got := installed(t, cmp.Or(test.settings, "{}"), test.otherClass).ClassWarnings(class); !warnsOnlyOf(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestReviewNamesEachObjectButNoClaimFromATemplate(t *testing.T) {
	const spec = "spec: {devices: {requests: [{exactly: {deviceClassName: gpu.nvidia.com}}]}}"
	in := installed(t, "{}")
	templates := parse[[]*resourceapi.ResourceClaimTemplate](t, "[{metadata: {namespace: team, name: t}, spec: {"+spec+"}}]")
	claims := parse[[]*resourceapi.ResourceClaim](t, "[{metadata: {ownerReferences: [{}]}, "+spec+"}, {metadata: {namespace: team, name: c}, "+spec+"}]")

	got := in.Review([]*resourceapi.DeviceClass{in.Class}, templates, claims)
	if !slices.EqualFunc(got, []string{"DeviceClass gpu.apportion.dev: ", "ResourceClaimTemplate team/t: ", "ResourceClaim team/c: "}, strings.HasPrefix) {
		t.Errorf("got %q", got)
	}
}
