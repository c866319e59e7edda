package catalog

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/plan/allocator"
)

const driverName = "gpu.example.com"

// fakeMachine is a fake node with some GPUs of a product.
type fakeMachine struct {
	*fakegpu.Machine
	source *inventory.NVML
	policy Policy
}

// newFakeMachine makes a machine. If the policy asks for MIG mode, it is enabled on the GPUs that
// need a reset to change it.
func newFakeMachine(t *testing.T, product products.Product, gpus int, policy Policy) fakeMachine {
	t.Helper()
	m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{
		Node: "node-a", DriverVersion: policy.DriverVersion, GPUs: slices.Repeat([]string{product.Name}, gpus),
	})
	if err != nil {
		t.Fatal(err)
	}
	source := inventory.NewNVML(inventory.Options{Library: m.NVML(), SysFS: m.SysFS(), ProbeLimits: inventory.LimitsProbe(limitsWork)})
	t.Cleanup(func() {
		if err := source.Close(); err != nil {
			t.Error(err)
		}
	})
	machine := fakeMachine{Machine: m, source: source, policy: policy}
	if policy.MIGMode && modeNeedsReset(product) {
		for _, gpu := range machine.node(t, gpus).GPUs {
			if err := m.SetMIGMode(gpu.UUID, true); err != nil {
				t.Fatal(err)
			}
		}
	}
	return machine
}

func modeNeedsReset(product products.Product) bool {
	return product.MIG != nil && product.Architecture == "Ampere"
}

// node is the node as the node driver reads it, which must have the given number of GPUs.
func (m fakeMachine) node(t *testing.T, gpus int) inventory.Node {
	t.Helper()
	node, err := m.source.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(node.GPUs) != gpus {
		t.Fatalf("the fake machine has %d GPUs, want %d: %s", len(node.GPUs), gpus, node.Problem)
	}
	return node
}

// policies are what an administrator may decide.
func policies() map[string]devicemodel.Policy {
	return map[string]devicemodel.Policy{
		"default":       {},
		"no partitions": {NoPartitions: true},
		"cgroup v1":     {MemoryEnforcement: devicemodel.MemoryEnforcementNone},
		"exclusive":     {NoShares: true},
		"sharing":       {Sharing: devicemodel.SharingPolicy{MaxShares: 4, MinMemory: 3 << 30, ReservedMemory: 1 << 30}},
		"by product": {
			Exclude: []string{"NVIDIA L4*"},
			Products: []devicemodel.ProductPolicy{
				{Product: "*h100*", Disabled: true},
				{Product: "*", MaxShares: 2},
			},
		},
	}
}

// The slices of a template are those that the node driver publishes on a node of that kind, except
// for what only the node knows.
func TestTemplatesAreWhatTheNodePublishes(t *testing.T) {
	for _, product := range products.All() {
		t.Run(product.Name, func(t *testing.T) {
			for _, migMode := range []bool{false, true} {
				if migMode && !modeNeedsReset(product) {
					continue
				}
				policy := Policy{DriverName: driverName, DriverVersion: "580.95.05", CUDADriverVersion: "13.0", MIGMode: migMode}
				m := newFakeMachine(t, product, fakegpu.MaxGPUs, policy)
				all := m.node(t, fakegpu.MaxGPUs).GPUs
				for gpus := fakegpu.MaxGPUs; gpus > 0; gpus-- {
					// A slice has room for the partitions of two GPUs or more, and for eight
					// sets of counters.
					if slices.Contains([]int{1, 2, 3, 9, fakegpu.MaxGPUs}, gpus) {
						checkAll(t, m.node(t, gpus), InstanceType{Name: "test", Product: product, GPUs: gpus}, policy)
					}
					if err := m.RemoveGPU(all[gpus-1].UUID); err != nil {
						t.Fatal(err)
					}
				}
			}
		})
	}
}

// limitsWork is the probe of a node that is as templates expect it: with cgroup v2, and a C library
// for the hook.
func limitsWork(context.Context, []string) map[string]error { return nil }

// The same on machines that were built with the number of GPUs, and with a driver that
// can limit the memory of shares.
func TestTemplatesOfEveryInstanceType(t *testing.T) {
	// Types with the same product and number of GPUs differ at most in their PCIe roots.
	checked := map[string]bool{}
	for _, it := range Types() {
		key := fmt.Sprint(it.Product.Name, it.GPUs, it.PCIeRoots)
		if checked[key] {
			continue
		}
		checked[key] = true
		t.Run(it.Name, func(t *testing.T) {
			policy := Policy{DriverName: driverName, DriverVersion: "615.12", CUDADriverVersion: "13.4", MIGMode: true}
			m := newFakeMachine(t, it.Product, it.GPUs, policy)
			checkAll(t, m.node(t, it.GPUs), it, policy)
		})
	}
}

// checkAll checks the templates of an instance type under all policies against what a node
// publishes. Policies apply to single GPUs, so types with more than two get only the default.
func checkAll(t *testing.T, node inventory.Node, it InstanceType, policy Policy) {
	t.Helper()
	for name := range policies() {
		if it.GPUs <= 2 || name == "default" {
			check(t, node, it, policy, name)
		}
	}
}

// check does so under one policy of the node driver.
func check(t *testing.T, node inventory.Node, it InstanceType, policy Policy, name string) {
	t.Helper()
	policy.Devices = policies()[name]
	templates, err := Templates(it, policy)
	if err != nil {
		t.Fatal(err)
	}
	if len(templates) != 1 || templates[0].Driver != driverName || templates[0].Pool != "" {
		t.Fatalf("templates are %+v, want one of the driver", templates)
	}
	devices := policy.Devices
	devices.TaintDomain = driverName
	if devices.MemoryEnforcement == "" {
		// What the node driver finds out about a node with cgroup v2.
		devices.MemoryEnforcement = devicemodel.MemoryEnforcementNVML
	}
	model := devicemodel.Build(node, devices)
	what := fmt.Sprintf("%d GPUs, policy %q", it.GPUs, name)
	checkSlices(t, what, model, templates[0])
	checkBindings(t, what, model, templates[0])
}

// placeholders maps the names of a node's GPUs to those of a template's.
func placeholders(model *devicemodel.Model) *strings.Replacer {
	var pairs []string
	seen := map[string]bool{}
	for _, d := range model.Devices {
		whole := d.Name.Whole().String()
		if !seen[whole] {
			pairs = append(pairs, whole, fmt.Sprintf("gpu-%08x", len(seen)))
			seen[whole] = true
		}
	}
	return strings.NewReplacer(pairs...)
}

// onlyTheNodeKnows are the names of attributes that a template lacks.
var onlyTheNodeKnows = []resourceapi.QualifiedName{
	"uuid", "parentUUID", "resource.kubernetes.io/pciBusID", "resource.kubernetes.io/pcieRoot", "resource.kubernetes.io/numaNode",
}

func checkSlices(t *testing.T, what string, model *devicemodel.Model, template allocator.Template) {
	t.Helper()
	names := placeholders(model)
	var want []allocator.TemplateSlice
	for _, published := range model.Slices(nil) {
		want = append(want, withoutTheNode(published, names))
	}
	// Diff is slow.
	if !bytes.Equal(encoded(t, want), encoded(t, template.Slices)) {
		t.Fatalf("%s: slices (-node +template):\n%s", what, cmp.Diff(want, template.Slices))
	}
}

// encoded is what the API server would be sent.
func encoded(t *testing.T, slices []allocator.TemplateSlice) []byte {
	t.Helper()
	var all []byte
	for _, slice := range slices {
		spec, err := (&resourceapi.ResourceSliceSpec{Devices: slice.Devices, SharedCounters: slice.SharedCounters}).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		all = fmt.Appendf(all, "%d:%s", len(spec), spec)
	}
	return all
}

func withoutTheNode(slice devicemodel.Slice, names *strings.Replacer) allocator.TemplateSlice {
	published := (&resourceapi.ResourceSliceSpec{Devices: slice.Devices, SharedCounters: slice.SharedCounters}).DeepCopy()
	for i := range published.SharedCounters {
		published.SharedCounters[i].Name = names.Replace(published.SharedCounters[i].Name)
	}
	for i := range published.Devices {
		d := &published.Devices[i]
		d.Name = names.Replace(d.Name)
		for j := range d.ConsumesCounters {
			d.ConsumesCounters[j].CounterSet = names.Replace(d.ConsumesCounters[j].CounterSet)
		}
		for _, name := range onlyTheNodeKnows {
			delete(d.Attributes, name)
		}
		if domain := d.Attributes["nvlinkDomain"].StringValue; domain != nil && strings.HasPrefix(*domain, "nvlink-") {
			delete(d.Attributes, "nvlinkDomain")
		}
	}
	return allocator.TemplateSlice{Devices: published.Devices, SharedCounters: published.SharedCounters}
}

// checkBindings checks that the bindings are true of the node, and that they say all that can be
// said about the attributes that a template lacks: all devices of a GPU, all partitions of a GPU,
// the GPU that shares belong to, and all GPUs of an NVLink domain are bound.
func checkBindings(t *testing.T, what string, model *devicemodel.Model, template allocator.Template) {
	t.Helper()
	names := placeholders(model)
	byName := map[string]devicemodel.Device{}
	byGPU, byDomain := map[string][]string{}, map[string][]string{}
	partitions, whole := map[string][]string{}, map[string][]string{}
	for _, d := range model.Devices {
		name := names.Replace(d.API.Name)
		byName[name] = d
		byGPU[d.GPUUUID] = append(byGPU[d.GPUUUID], name)
		if d.Partition != nil {
			partitions[d.GPUUUID] = append(partitions[d.GPUUUID], name)
		} else {
			whole[d.GPUUUID] = append(whole[d.GPUUUID], name)
		}
		if domain := d.API.Attributes["nvlinkDomain"].StringValue; domain != nil && strings.HasPrefix(*domain, "nvlink-") {
			byDomain[*domain] = append(byDomain[*domain], name)
		}
	}
	got := map[string]bool{}
	for _, b := range template.Bindings {
		// The driver's own attributes are published without its domain.
		attribute := resourceapi.QualifiedName(strings.TrimPrefix(string(b.Attribute), driverName+"/"))
		first := byName[b.Devices[0]].API.Attributes[attribute]
		if first.StringValue == nil {
			t.Fatalf("%s: device %s has no %s, which a binding names", what, b.Devices[0], attribute)
		}
		for _, name := range b.Devices {
			if other := byName[name].API.Attributes[attribute].StringValue; other == nil || *other != *first.StringValue {
				t.Fatalf("%s: %s of %s and %s differ: %s", what, attribute, b.Devices[0], name, *first.StringValue)
			}
		}
		got[fmt.Sprint(b.Attribute, b.Devices)] = true
	}
	want := map[string]bool{}
	expect := func(attribute string, groups map[string][]string) {
		for _, group := range groups {
			want[fmt.Sprint(attribute, group)] = true
		}
	}
	expect("resource.kubernetes.io/pciBusID", byGPU)
	expect("resource.kubernetes.io/pcieRoot", byGPU)
	expect(driverName+"/uuid", whole)
	expect(driverName+"/parentUUID", partitions)
	expect(driverName+"/nvlinkDomain", byDomain)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s: bindings (-node +template):\n%s", what, diff)
	}
}
