package defrag

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/natural"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// State is what a cluster has now.
type State struct {
	Totals Totals
	// Holders are the pods on each GPU, as "namespace/name".
	Holders map[GPU][]string
}

// Read counts what a cluster has now.
func Read(ctx context.Context, in *simulate.Input, options Options) (*State, error) {
	l, err := newLayout(ctx, in, options)
	if err != nil {
		return nil, err
	}
	state := &State{Totals: l.totals.public(), Holders: map[GPU][]string{}}
	for _, p := range l.pods {
		for _, g := range p.at.gpus() {
			if p.Pod != nil {
				state.Holders[g.GPU] = append(state.Holders[g.GPU], p.String())
			}
		}
	}
	return state, nil
}

// lifted returns the input without cordons, which end within minutes.
func lifted(in *simulate.Input) *simulate.Input {
	open := *in
	open.Slices = cordon.Lifted(in.Slices)
	return &open
}

func newLayout(ctx context.Context, in *simulate.Input, options Options) (*layout, error) {
	options.DriverName = cmp.Or(options.DriverName, catalog.DefaultDriverName)
	trial, err := simulate.NewTrial(ctx, lifted(in), simulate.TrialOptions{KnownOnly: true})
	if err != nil {
		return nil, err
	}
	l := &layout{options: options, limit: planEffort, fitter: newFitter(trial, in.Pods), evictions: simulate.NewEvictions(in)}
	budgets := simulate.NewBudgets(in.DisruptionBudgets)
	for _, object := range trial.Nodes() {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		all, _ := trial.Slices(object.Name)
		n := &node{Node: object, id: len(l.nodes)}
		n.readGPUs(slices.DeleteFunc(slices.Clone(all), func(s *resourceapi.ResourceSlice) bool { return s.Spec.Driver != options.DriverName }))
		if len(n.gpus) == 0 {
			continue
		}
		l.nodes = append(l.nodes, n)
		l.readPods(n, budgets)
		for _, g := range n.gpus {
			g.measure()
			g.id, l.gpus, l.vacancies = len(l.gpus), append(l.gpus, g), append(l.vacancies, g.vacancy())
			l.totals.add(g, +1)
		}
	}
	l.markAlone(in.Pods)
	return l, nil
}

// markAlone finds the pods that are the only ready ones of their controllers.
func (l *layout) markAlone(all []*corev1.Pod) {
	ready := map[types.UID]int{}
	for _, pod := range all {
		if owner := metav1.GetControllerOfNoCopy(pod); owner != nil && pod.DeletionTimestamp == nil && podstatus.Ready(pod) {
			ready[owner.UID]++
		}
	}
	for _, p := range l.pods {
		p.alone = p.movable() && ready[metav1.GetControllerOfNoCopy(p.Pod).UID] <= 1
	}
}

// readPods gives the claims on a node's GPUs to their pods. One with several goes to the first.
func (l *layout) readPods(n *node, budgets *simulate.Budgets) {
	objects := l.trial.Pods(n.Name)
	slices.SortFunc(objects, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), natural.Compare(a.Name, b.Name))
	})
	seen := map[types.NamespacedName]bool{}
	add := func(p *pod, claims []*resourceapi.ResourceClaim) {
		p.id, p.at.node = len(l.pods), n
		for _, claim := range claims {
			if name := (types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}); !seen[name] {
				seen[name] = true
				l.readClaim(p, claim)
			}
		}
		if len(p.at.allocations) > 0 {
			p.stays, l.pods = cmp.Or(l.obstacle(p, claims, budgets), p.stays), append(l.pods, p)
		}
	}
	for _, object := range objects {
		add(&pod{Pod: object}, l.trial.ClaimsOf(object))
	}
	claims := l.trial.Claims(n.Name)
	slices.SortFunc(claims, func(a, b *resourceapi.ResourceClaim) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	for _, claim := range claims {
		add(&pod{}, []*resourceapi.ResourceClaim{claim})
	}
}

func (l *layout) readClaim(p *pod, claim *resourceapi.ResourceClaim) {
	for _, r := range claim.Status.Allocation.Devices.Results {
		if r.Driver != l.options.DriverName || ptr.Deref(r.AdminAccess, false) {
			continue
		}
		h, known := p.at.node.allocation(p, simulate.Device{Request: r.Request, Driver: r.Driver, Pool: r.Pool, Device: r.Device, Consumed: r.ConsumedCapacity})
		if known {
			p.at.allocations, h.gpu.allocations = append(p.at.allocations, h), append(h.gpu.allocations, h)
			continue
		}
		// What the device takes of its GPU is not known.
		p.stays = simulate.Obstacle{Kind: ObstacleNoRoom}
		if h.gpu != nil {
			h.gpu.open, h.gpu.whole = false, false
		}
	}
}

// allocation looks up an allocated device, and completes its description.
func (n *node) allocation(p *pod, d simulate.Device) (h allocation, known bool) {
	if h.gpu = n.gpu(deviceset.GPUOf(d.Device)); h.gpu == nil {
		return h, false
	}
	if h.index = slices.IndexFunc(h.gpu.devices, func(other *resourceapi.Device) bool { return other.Name == d.Device }); h.index < 0 {
		return h, false
	}
	h.pod, h.device = p, h.gpu.devices[h.index]
	h.share = deviceset.Share(d.Driver, h.device, d.Consumed) < 1
	h.kind = deviceset.UseOf(d.Driver, h.device, d.Consumed)
	h.memory = memoryOf(h.device)
	if h.share {
		h.memory = new(d.Consumed[devicemodel.CapacityMemory]).Value()
	}
	d.Kind, d.Share = cmp.Or(profileOf(h.device), h.gpu.product), h.share
	d.Replicas = deviceset.ReplicasOf(h.device)
	h.public = d
	return h, true
}

// obstacle says what keeps a pod where it is. Moves are made one at a time, so each may use all of a budget.
func (l *layout) obstacle(p *pod, claims []*resourceapi.ResourceClaim, budgets *simulate.Budgets) simulate.Obstacle {
	if p.Pod == nil {
		return simulate.Obstacle{Kind: ObstacleNoPod, Name: fmt.Sprint(claims[0].Namespace, "/", claims[0].Name)}
	}
	o := l.options
	if len(o.Nodes) > 0 && !slices.Contains(o.Nodes, p.Spec.NodeName) || len(o.Namespaces) > 0 && !slices.Contains(o.Namespaces, p.Namespace) {
		return simulate.Obstacle{Kind: ObstacleNotSelected}
	}
	rules := simulate.MoveRules{Jobs: o.Jobs, Critical: o.Critical, Groups: o.Groups, LocalData: o.LocalData}
	if obstacle := cmp.Or(l.evictions.MoveObstacle(rules, p.Pod, p.at.node.Node), budgets.Check(p.Pod)); obstacle.Kind != "" {
		return obstacle
	}
	for _, claim := range claims {
		if len(claim.Status.ReservedFor) > 1 {
			return simulate.Obstacle{Kind: simulate.ObstacleNamedClaim, Name: claim.Name}
		}
		if cordon.ToleratedBy(o.DriverName, claim) {
			return simulate.Obstacle{Kind: ObstacleTolerates, Name: claim.Name}
		}
	}
	return simulate.Obstacle{}
}
