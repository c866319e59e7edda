package check

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// inUse has, by node, the GPUs of which a claim holds any part.
type inUse map[string]sets.Set[devicemodel.Name]

// add takes note of claims. Admin access holds nothing.
func (u inUse) add(claim *resourceapi.ResourceClaim) {
	if claim.Status.Allocation == nil {
		return
	}
	for _, result := range claim.Status.Allocation.Devices.Results {
		name, err := devicemodel.Parse(result.Device)
		if err != nil || ptr.Deref(result.AdminAccess, false) {
			continue
		}
		if u[result.Pool] == nil {
			u[result.Pool] = sets.New[devicemodel.Name]()
		}
		u[result.Pool].Insert(name.Whole())
	}
}

func (u inUse) free(n *node, d device) bool { return d.usable() && !u[n.name].Has(d.name.Whole()) }

// mostNodes bounds the nodes whose pods and slices are read.
const mostNodes = 8

// shortlist picks the nodes that are worth reading, the most promising first: for each product and
// NVIDIA driver the node with the most free GPUs, and so on in turn. A node that could prepare no
// claim comes before all, because that is what the check is there to find.
func shortlist(all []fleet.GPUNode, used inUse) []fleet.GPUNode {
	free := func(n fleet.GPUNode) int {
		fenced := !slices.Contains([]string{"", fleet.MigrationDraining, fleet.MigrationMigrated}, n.Status.Migration)
		if fenced || n.Status.Stage == fleet.StageUnknown || prepareProblem(n.Status) != nil {
			return 0
		}
		return max(0, int(n.Status.HealthyGPUs)-used[n.Name].Len())
	}
	nodes := slices.DeleteFunc(slices.Clone(all), func(n fleet.GPUNode) bool { return hasNoGPUs(n.Status) })
	slices.SortFunc(nodes, func(a, b fleet.GPUNode) int {
		return cmp.Or(cmp.Compare(free(b), free(a)), cmp.Compare(a.Name, b.Name))
	})
	turn, ofKind := map[string]int{}, map[[2]string]int{}
	for _, n := range nodes {
		kind := [2]string{n.Status.Product, n.Status.DriverVersion}
		turn[n.Name] = ofKind[kind]
		ofKind[kind]++
		if free(n) == 0 {
			turn[n.Name] += len(nodes)
		}
	}
	if i := slices.IndexFunc(nodes, func(n fleet.GPUNode) bool { return prepareProblem(n.Status) != nil }); i >= 0 {
		turn[nodes[i].Name] = -1
	}
	slices.SortStableFunc(nodes, func(a, b fleet.GPUNode) int { return cmp.Compare(turn[a.Name], turn[b.Name]) })
	return nodes[:min(len(nodes), mostNodes)]
}

// target is where a row's pod may run: on any of some devices of a node, which are alike. The
// scheduler chooses among them, since it knows best what is free by then.
type target struct {
	node    *node
	devices []device
}

// need is one condition that a row has for its device, with what to say if no device meets it.
type need struct {
	met            func(*node, device) bool
	reason, advice string
}

// needs are the conditions of each row, the most basic first.
var needs = map[Feature][]need{
	WholeGPU: {needWhole},
	Partition: {{
		func(_ *node, d device) bool {
			return !d.whole() || ptr.Deref(d.Attributes[devicemodel.AttributeMIGCapable].BoolValue, false)
		},
		"no GPU supports MIG", "",
	}, {
		func(n *node, d device) bool { return !d.whole() || !n.hasFlag("NO_PARTITIONS") },
		"partitions are turned off", "set the chart value partitions.enabled",
	}, {
		// In MIG mode, such a GPU is not offered whole.
		func(_ *node, d device) bool { return !d.whole() || computeMajor(d) != ampere },
		"the GPUs are not in MIG mode", "an A100 or A30 enters it only with a reset; see docs/guides/driver-upgrades.md",
	}, needFree, {
		func(_ *node, d device) bool { return !d.whole() },
		"no free GPU offers partitions", "the Node's Event PartitionsNotOffered says why",
	}},
	Share: {needWhole, {
		func(n *node, d device) bool { return d.shareable() || !n.hasFlag("NO_SHARES") },
		"shares are turned off", "set the chart value sharing.enabled",
	}, {
		func(_ *node, d device) bool { return d.shareable() },
		"no GPU offers shares", "unless sharing.products turns them off, the cluster lacks the feature gate DRAConsumableCapacity",
	}, {
		func(_ *node, d device) bool { return d.memory() > 0 },
		"GPUs whose memory is not known are shared by count, without limits", "",
	}},
	Overrun: {needWhole, {
		func(n *node, d device) bool { return sharedByMemory(n, d) && overrunShare(d) <= d.memory()/4 },
		"no GPU offers small shares by memory", "",
	}, {
		func(n *node, d device) bool { return !d.limited() && !n.hasFlag("MPS_LIMIT_SHARES") },
		"a limit keeps each container within its share", "",
	}, {
		func(n *node, _ device) bool {
			return argument(container(n.plugin.Spec.Containers, pluginContainer), "--ownership") != "false"
		},
		"the watchdog is turned off", "set the chart value ownership.enabled",
	}},
	MPS: {needWhole, {
		func(n *node, _ device) bool { return container(n.plugin.Spec.Containers, mpsContainer) != nil },
		"MPS is turned off", "set the chart value mps.enabled",
	}, {
		func(_ *node, d device) bool { return !beforeVolta(d) },
		"GPUs before Volta do not support MPS compute limits", "",
	}},
	Metrics: {{
		func(n *node, _ device) bool { return n.exporter != nil },
		"the exporter has no pod there", "set the chart value exporter.enabled",
	}},
}

var (
	needWhole = need{
		func(_ *node, d device) bool { return d.whole() },
		"no GPU is offered whole", "a GPU is not offered whole while it has an administrator's partitions, or if it is an A100 or A30 in MIG mode",
	}
	// needFree has no function, because it depends on the claims. It is every row's last need too.
	needFree = need{nil, "no suitable GPU is free", `wait until a GPU is free, or name another node; "apportion owners" shows who holds them`}
)

// Major compute capabilities.
const (
	volta  = 7
	ampere = 8
)

func beforeVolta(d device) bool { return computeMajor(d) > 0 && computeMajor(d) < volta }

func computeMajor(d device) int {
	return major(ptr.Deref(d.Attributes[devicemodel.AttributeCUDAComputeCapability].VersionValue, ""))
}

// major is the first number of a version, 0 if it has none.
func major(version string) int {
	first, _, _ := strings.Cut(version, ".")
	if n, err := strconv.Atoi(first); err == nil {
		return n
	}
	return 0
}

func (d device) limited() bool {
	return d.text(devicemodel.AttributeMemoryEnforcement) == devicemodel.MemoryEnforcementNVML
}

// hasFlag says whether the plugin has a switch on: as the chart's variable, or as a profile's flag, which wins.
func (n *node) hasFlag(variable string) bool {
	plugin := container(n.plugin.Spec.Containers, pluginContainer)
	if flag := argument(plugin, "--"+strings.ReplaceAll(strings.ToLower(variable), "_", "-")); flag != "" {
		return flag == "true"
	}
	return slices.Contains(plugin.Env, corev1.EnvVar{Name: variable, Value: "true"})
}

// choose finds the first node with a free device for a row. Without one, the target is nil and the
// row says why.
func choose(feature Feature, nodes []*node, used inUse) (*target, Row) {
	working := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.obstacle() != "" })
	if i := slices.IndexFunc(nodes, func(n *node) bool {
		return n.obstacle() != "" && (len(working) == 0 || prepareProblem(n.status) != nil)
	}); i >= 0 && feature == WholeGPU {
		return nil, nodes[i].obstructed()
	}
	if len(working) == 0 && len(nodes) > 0 {
		return nil, skipped("", "no claim can get a GPU")
	}
	all := slices.Concat([]need{{func(*node, device) bool { return true }, "no GPU is published", `run "apportion doctor"`}}, needs[feature], []need{needFree})
	furthest := 0
	for _, n := range working {
		devices := slices.Clone(n.devices)
		for i, need := range all {
			devices = slices.DeleteFunc(devices, func(d device) bool {
				if need.met == nil {
					return !used.free(n, d)
				}
				return !need.met(n, d)
			})
			if len(devices) == 0 {
				furthest = max(furthest, i)
				break
			}
		}
		if len(devices) > 0 {
			return &target{n, alike(devices)}, Row{}
		}
	}
	return nil, skipped(all[furthest].advice, all[furthest].reason)
}

// alike picks one kind among devices: whole GPUs, else partitions that are created on demand, else
// others; and of those the smallest.
func alike(devices []device) []device {
	rank := func(d device) int { return slices.Index([]bool{d.whole(), d.onDemand(), true}, true) }
	best := slices.MinFunc(devices, func(a, b device) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.memory(), b.memory()), cmp.Compare(a.name.Profile, b.name.Profile))
	})
	return slices.DeleteFunc(devices, func(d device) bool {
		return rank(d) != rank(best) || d.product() != best.product() || d.name.Profile != best.name.Profile || d.memory() != best.memory()
	})
}
