package gpumap

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/dynamic-resource-allocation/deviceattribute"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// poolLabels name a node's pool: Karpenter's, and those of EKS, GKE and AKS.
var poolLabels = []string{"karpenter.sh/nodepool", "eks.amazonaws.com/nodegroup", "cloud.google.com/gke-nodepool", "kubernetes.azure.com/agentpool"}

// NodeOf maps one node. in has its Node, slices, claims and pods, and all taint rules; status is
// from its GPUNode, if any. The result is nil for a node that has no GPUs and should have none.
func NodeOf(driver, name string, in *simulate.Input, status fleet.GPUNodeStatus) *Node {
	n := &Node{Name: name, Closed: "gone", DriverVersion: status.DriverVersion, Stage: status.Stage, Migration: status.Migration, GPUs: []GPU{}}
	if problem := status.Problem(); problem != nil && problem.Reason != string(fleet.NoGPUs) {
		n.Problem = problem.Message
	}
	for _, node := range in.Nodes {
		n.describe(node)
	}
	for _, b := range boardsOf(driver, in) {
		g := b.gpu()
		if len(b.devices) == 0 && !b.poolComplete {
			g.markUnpublished()
		} else {
			b.judge(&g, driver, n.Closed != "")
		}
		if c := meta.FindStatusCondition(status.Conditions, fleet.StageHardware); c != nil && g.Health != nil && g.Health.Partitions == nil {
			if cause, found := strings.CutPrefix(c.Message, "GPU "+g.UUID+": "); found {
				g.Health.Cause = cause
			}
		}
		n.GPUs, n.DriverVersion = append(n.GPUs, g), cmp.Or(n.DriverVersion, b.attribute(devicemodel.AttributeDriverVersion))
	}
	if len(n.GPUs) == 0 && n.Problem == "" {
		return nil
	}
	return n
}

// markUnpublished is for a GPU that only claims tell of, while its node's slices are missing. That says
// nothing about its health: the kubelet removes the slices when the plugin stops.
func (g *GPU) markUnpublished() {
	g.State = Blocked
	g.Parts = Parts{Used: g.Used, Blocked: rounded(1 - g.Used)}
	g.Fragments = nil
	g.Note = "Its node does not publish its GPUs at the moment, for example because the kubelet plugin is being replaced. If this lasts, run `apportion doctor`."
}

func (n *Node) describe(node *corev1.Node) {
	n.Zone, n.InstanceType, n.Closed = node.Labels[corev1.LabelTopologyZone], node.Labels[corev1.LabelInstanceTypeStable], deviceset.Closed(node)
	for _, label := range poolLabels {
		n.Pool = cmp.Or(n.Pool, node.Labels[label])
	}
	// The taint keeps pods off with or without a record.
	if record, held := reservation.Held(node); held || reservation.Tainted(node) {
		n.Reserved = &Reservation{Until: record.Deadline.UTC()}
		for _, pod := range record.Pods {
			n.Reserved.Pods = append(n.Reserved.Pods, PodName{pod.Namespace, pod.Name})
		}
	}
}

// board is what one GPU publishes and what claims hold on it.
type board struct {
	name      string
	published *ownership.Published
	pool      string
	counters  map[string]resourceapi.Counter
	devices   []*resourceapi.Device
	owners    []ownership.Owner
	// poolComplete says that all slices of its node are there, so that a GPU which they lack is really gone.
	poolComplete bool
}

func boardsOf(driver string, in *simulate.Input) []*board {
	current := ownership.CurrentSlices(simulate.WithTaintRules(in.Slices, in.TaintRules), driver)
	published, boards := ownership.NewPublished(driver, current), map[string]*board{}
	complete := len(current) > 0 && int64(len(current)) >= current[len(current)-1].Spec.Pool.ResourceSliceCount
	of := func(pool, name string) *board {
		name = deviceset.GPUOf(name)
		if boards[name] == nil {
			boards[name] = &board{name: name, published: published, pool: pool, poolComplete: complete}
		}
		return boards[name]
	}
	seen := map[string]bool{}
	for _, slice := range slices.Backward(current) { // the newest generation first
		for _, set := range slice.Spec.SharedCounters {
			of(slice.Spec.Pool.Name, set.Name).counters = set.Counters
		}
		for i := range slice.Spec.Devices {
			if d := &slice.Spec.Devices[i]; !seen[d.Name] {
				b := of(slice.Spec.Pool.Name, d.Name)
				b.devices, seen[d.Name] = append(b.devices, d), true
			}
		}
	}
	for _, o := range ownership.Join(published.Held(in.Claims), in.Claims, in.Pods, nil) {
		b := of(o.Device.Pool, o.Device.Name)
		b.owners = append(b.owners, o)
	}
	maps.DeleteFunc(boards, func(_ string, b *board) bool { return len(b.devices)+len(b.owners) == 0 })
	const address = deviceattribute.StandardDeviceAttributePCIBusID
	return slices.SortedFunc(maps.Values(boards), func(a, b *board) int {
		return cmp.Or(cmp.Compare(a.attribute(address), b.attribute(address)), cmp.Compare(a.name, b.name))
	})
}

// attribute returns an attribute that all devices of a GPU have in common.
func (b *board) attribute(name resourceapi.QualifiedName) string {
	if len(b.devices) == 0 {
		return ""
	}
	a := b.devices[0].Attributes[name]
	return ptr.Deref(cmp.Or(a.StringValue, a.VersionValue), "")
}

func (b *board) gpu() GPU {
	g := GPU{Name: b.name, Product: b.attribute(devicemodel.AttributeProductName)}
	largest := 0.0
	for _, d := range b.devices {
		device := b.published.Device(b.pool, d.Name, "", nil)
		g.UUID = device.GPUUUID()
		if memory, known := b.published.Memory(b.pool, d.Name); known && (device.Fraction > largest || !device.IsPartition()) {
			g.MemoryBytes, largest = int64(memory.AsApproximateFloat64()/device.Fraction), device.Fraction
		}
	}
	slices.SortStableFunc(b.owners, func(x, y ownership.Owner) int { return x.Since.Compare(y.Since) })
	// Sums are rounded last, or many small shares would not fill their GPU.
	ends, used := map[string]float64{}, 0.0
	for _, o := range b.owners {
		h, start := b.hold(o), used
		if len(b.counters) > 0 { // Without counters it is not known where partitions lie.
			start = max(ends[o.Device.Name], b.start(o.Device.Name))
		}
		h.Start, ends[o.Device.Name], used = rounded(start), start+o.Device.Fraction, min(1, used+o.Device.Fraction)
		g.Holds, g.UUID = append(g.Holds, h), cmp.Or(g.UUID, o.Device.GPUUUID())
	}
	g.Used = rounded(used)
	slices.SortStableFunc(g.Holds, func(x, y Hold) int { return cmp.Compare(x.Start, y.Start) })
	g.Holds, g.Fragments = slices.Clone(g.Holds), b.fragments() // without spare capacity, as it is kept
	for _, span := range g.Fragments {
		g.Fragmented += span.Size
	}
	g.Free = max(0, rounded(1-g.Used-g.Fragmented))
	return g
}

func (b *board) start(device string) float64 {
	name, err := devicemodel.Parse(device)
	if err != nil || name.Start == 0 {
		return 0
	}
	return float64(name.Start) / float64(max(1, len(devicemodel.MemorySlices(b.counters))))
}

func (b *board) hold(o ownership.Owner) Hold {
	h := Hold{
		Size: rounded(o.Device.Fraction), Kind: "gpu", Profile: o.Device.Profile,
		Namespace: o.Claim.Namespace, Claim: o.Claim.Name, Request: o.Request, Since: o.Since, ID: HoldID{string(o.Claim.UID), o.Device.Name, string(o.Device.ShareID)},
	}
	if o.Device.IsPartition() {
		h.Kind, h.UUID = "partition", o.Device.UUID
	}
	switch part := b.published.PartOfDevice(&o); {
	case o.AdminAccess:
		h.Kind = "admin"
	case part < 1 && (part > 0 || o.Device.Fraction < b.published.Device(b.pool, o.Device.Name, "", nil).Fraction):
		h.Kind, h.Memory = "share", o.Consumed[devicemodel.CapacityMemory]
		if h.Memory == "0" {
			h.Memory = ""
		}
		if all := b.published.Replicas(b.pool, o.Device.Name); all > 0 {
			h.Replicas = fmt.Sprintf("%s of %d", o.Consumed[devicemodel.CapacityShares], all)
		} else if percent := cmp.Or(o.Consumed[devicemodel.CapacityComputePercent], "0"); percent != "0" {
			h.Compute = percent + "%"
		}
	}
	for _, c := range o.Consumers {
		pod := Pod{Name: c.Name, State: string(c.State), Workload: WorkloadName(c.Workload)}
		for _, container := range c.Containers {
			pod.Containers = append(pod.Containers, container.Name)
		}
		h.Pods = append(h.Pods, pod)
	}
	return h
}

// fragments returns the memory slices covered neither by a held device nor by one that still fits.
func (b *board) fragments() []Span {
	var held []*resourceapi.Device
	for _, d := range b.devices {
		if slices.ContainsFunc(b.owners, func(o ownership.Owner) bool { return o.Device.Name == d.Name && !o.AdminAccess }) {
			held = append(held, d)
		}
	}
	all := devicemodel.MemorySlices(b.counters)
	size := 1 / float64(len(all))
	for _, d := range append(held, deviceset.WithRoom(b.counters, b.devices, held)...) {
		for _, consumption := range d.ConsumesCounters {
			covered := devicemodel.MemorySlices(consumption.Counters)
			all = slices.DeleteFunc(all, func(slice int) bool { return slices.Contains(covered, slice) })
		}
	}
	var spans []Span
	for _, slice := range all {
		spans = append(spans, Span{float64(slice) * size, size})
	}
	return spans
}

// noteOn explains a reason for which a GPU is not ready. Unlike a node's problem, all viewers see it.
func noteOn(reason fleet.Reason) string {
	problem, known := nodeproblem.Of(reason)
	if !known {
		return ""
	}

	withheld := "this GPU"
	if problem.Withholds == nodeproblem.Partitions {
		withheld = "new partitions of this GPU"
	}
	return fmt.Sprintf("Claims do not get %s, because %s. To repair it, %s.", withheld, problem.Summary, problem.Remedy)
}

// judge sets a GPU's taints, health and state.
func (b *board) judge(g *GPU, driver string, closed bool) {
	for _, d := range b.devices {
		for _, t := range d.Taints {
			g.Taints = append(g.Taints, (&corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)}).ToString())
			g.Emptying = g.Emptying || t.Key == cordon.TaintKey(driver)
			if t.Key == driver+"/"+devicemodel.TaintOutOfService {
				g.Note = "An administrator has taken this GPU out of service, so it gets no new claims."
			}
			g.Note = cmp.Or(g.Note, noteOn(deviceset.NotReadyReason(driver, t)))
		}
	}
	slices.Sort(g.Taints)
	g.Taints = slices.Compact(g.Taints)
	b.markFault(g, driver)

	// The size of another driver's share may be unknown, so g.Used does not tell.
	held := slices.ContainsFunc(b.owners, func(o ownership.Owner) bool { return !o.AdminAccess })
	switch state := deviceset.StateOf(driver, b.devices, held, closed); {
	case len(b.devices) == 0:
		g.Health = &Health{State: "Withdrawn", Cause: "claims hold it, but its node no longer publishes it"}
		fallthrough
	case state == deviceset.Broken:
		g.State, g.Parts, g.Fragments = Broken, Parts{Broken: 1}, nil
	case state == deviceset.Blocked:
		g.State, g.Blocked, g.Free = Blocked, g.Free, 0
	case state == deviceset.Free:
		g.State = Free
	case g.Free < 0.001: // what rounding leaves
		g.State = Full
	default:
		g.State = Partial
	}
}

func rounded(part float64) float64 { return math.Round(part*1e4) / 1e4 }

// WorkloadName is "Kind/name", and empty for nil.
func WorkloadName(w *ownership.Workload) string {
	if w == nil {
		return ""
	}
	return w.Kind + "/" + w.Name
}
