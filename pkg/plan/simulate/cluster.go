package simulate

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/internal/natural"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// cluster is the input, read once for all plans that are made of it.
type cluster struct {
	in       *Input
	settings Options
	rules    allocator.Rules
	claims   *podclaims.Index
	volumes  *volumes.Index
	// nodes are in their state before any plan, by name. Each plan has copies.
	nodes []*target
	// pending are the pods to be placed, in order.
	pending []*podState
	classes map[digest]*podClass
	// fewClasses is up to how many classes it costs less to try each on a target than to measure its room.
	fewClasses int
	families   map[digest]*podFamily
	// selectorChecks are by the text of the selectors.
	selectorChecks map[string]*selectorCheck
	// namedKeys are the labels of nodes that pods name, and labelKeys the same by namespace.
	namedKeys sets.Set[string]
	labelKeys map[string]sets.Set[string]
	stopwatch stopwatch
	// work counts how often a pod was compared with a target.
	work    int
	daemons []*daemon
	// clouds are those of the nodes; empty if new nodes may be in any.
	clouds []string
	// offeredClouds are those of the instance types, if there are several.
	offeredClouds map[string]bool
	// takenNames are what no node claim may be called.
	takenNames map[string]bool
	// slices are the slices to search, with taint rules applied; starting are the slices that
	// templates stand in for.
	slices, starting []*resourceapi.ResourceSlice
	// networkDevices are the devices that do not belong to a single node.
	networkDevices *deviceset.Set
	options        []*launchOption
	// siblings are the options of each instance type.
	siblings map[*InstanceType][]*launchOption
	hardware map[hardwareKey]*hardware
	// topologyKeys are the labels, other than the hostname, by which pods spread, attract or repel.
	topologyKeys []string
	// departing are the pods whose resources count as free.
	departing map[types.UID]bool
	estimator *demand.Estimator
	// empty is a plan that stays without pods.
	empty    *planner
	warnings []string
	// withdrawals is nil until a diagnosis needs it.
	withdrawals *withdrawals
}

func newCluster(ctx context.Context, in *Input, settings Options) (_ *cluster, err error) {
	if err := in.Validate(); err != nil {
		return nil, err
	}
	if settings.Policy, err = settings.policy(); err != nil {
		return nil, err
	}
	if settings.Cache == nil {
		settings.Cache = allocator.NewCache()
	}
	c := &cluster{
		fewClasses: 16,
		in:         new(*in), settings: settings, volumes: volumes.NewIndex(in.VolumeClaims, in.Volumes, in.StorageClasses), warnings: in.warnings(),
		families: map[digest]*podFamily{}, selectorChecks: map[string]*selectorCheck{}, labelKeys: map[string]sets.Set[string]{},
		namedKeys: sets.New[string](), stopwatch: stopwatch{namespaces: map[string]time.Duration{}},
		classes: map[digest]*podClass{}, hardware: map[hardwareKey]*hardware{}, departing: map[types.UID]bool{},
		topologyKeys: []string{corev1.LabelTopologyZone},
	}
	for _, pod := range in.Pods {
		if pod.DeletionTimestamp != nil && !settings.KeepTerminating {
			c.departing[pod.UID] = true
		}
	}
	if c.rules, err = in.rules(); err != nil {
		return nil, err
	}
	c.readClouds()
	if err := c.drain(); err != nil {
		return nil, err
	}
	c.in.Claims = boundedClaims(c.in.Claims)
	if err := c.readNodes(ctx); err != nil {
		return nil, err
	}
	if err := c.freeStranded(ctx); err != nil {
		return nil, err
	}
	if !settings.forTrial {
		c.readHeld()
	}
	c.claims = podclaims.NewIndex(c.in.Pods, c.in.Claims, c.in.ClaimTemplates, c.in.Classes)
	for _, pod := range c.in.pendingPods() {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		c.pending = append(c.pending, c.newPod(pod))
	}
	c.estimator = demand.NewEstimator(c.claims, c.in.Classes, c.networkDevices)
	c.readDaemonSets()
	c.readTakenNames()
	daemons := c.newDaemonPlacer()
	if err := daemons.addToNodes(ctx); err != nil {
		return nil, err
	}
	if err := c.makeOptions(ctx, daemons); err != nil {
		return nil, err
	}
	if c.empty, err = c.newPlanner(settings.Policy); err != nil {
		return nil, err
	}
	c.readHeldOfStarting()
	daemons.findResidents()
	return c, nil
}

func (c *cluster) readNodes(ctx context.Context) error {
	published := map[string][]*resourceapi.ResourceSlice{}
	for _, slice := range WithTaintRules(c.in.Slices, c.in.TaintRules) {
		if node := slice.Spec.NodeName; node != nil {
			published[*node] = append(published[*node], slice)
		} else {
			c.slices = append(c.slices, slice)
		}
	}
	wide := slices.Clone(c.slices)
	c.networkDevices = deviceset.New(deviceset.Newest(wide))
	running := map[string][]*corev1.Pod{}
	for _, pod := range c.in.Pods {
		if !finished(pod) && !c.departing[pod.UID] {
			running[pod.Spec.NodeName] = append(running[pod.Spec.NodeName], pod)
		}
	}
	limits := map[string]map[string]int{}
	for _, node := range c.in.CSINodes {
		limits[node.Name] = volumes.Limits(node)
	}
	for i, node := range sorted(c.in.Nodes, func(a, b *corev1.Node) int { return natural.Compare(a.Name, b.Name) }) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		t := &target{index: i, name: node.Name, node: node, volumeLimits: limits[node.Name]}
		for _, pod := range running[node.Name] {
			c.addRunning(t, pod)
		}
		own, promised := published[node.Name], []deviceset.Slice(nil)
		if it := c.startingAs(node, own, wide); it != nil {
			own = c.start(t, it, own)
			promised = deviceset.OfTemplates(t.starting[0].Templates)
		}
		if !c.settings.forTrial {
			t.devices = deviceset.New(append(deviceset.Newest(own), promised...))
		}
		c.slices, c.nodes = append(c.slices, own...), append(c.nodes, t)
	}
	return nil
}

func (c *cluster) addRunning(t *target, pod *corev1.Pod) {
	rules, err := c.parseTopology(pod)
	if err != nil {
		c.warnings = append(c.warnings, brief(fmt.Sprintf("Not taken into account: pod %s: %v", podclaims.NameOf(pod), err)))
		rules = &topology.Pod{Pod: pod}
	}
	t.running = append(t.running, rules)
	t.load.Add(pod, c.volumes.Of(pod).Attachments)
}

func (c *cluster) parseTopology(pod *corev1.Pod) (*topology.Pod, error) {
	rules, err := topology.Parse(pod)
	if err != nil {
		return nil, err
	}
	if err := c.admitKeys(pod.Namespace, rules.Keys()); err != nil {
		return nil, err
	}
	for _, key := range rules.Keys() {
		if key != corev1.LabelHostname && !slices.Contains(c.topologyKeys, key) {
			c.topologyKeys = append(c.topologyKeys, key)
		}
	}
	return rules, nil
}

// readHeld records which devices of nodes were already held by claims before the plan.
func (c *cluster) readHeld() {
	nodes := map[schedulerapi.DeviceID]*target{}
	for _, t := range c.nodes {
		for device := range t.devices.ByDevice {
			nodes[device] = t
		}
	}
	for _, claim := range c.in.Claims {
		if claim.Status.Allocation == nil || allocator.Departs(claim, c.departing) {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			key := schedulerapi.MakeDeviceID(result.Driver, result.Pool, result.Device)
			if t := nodes[key]; t != nil && !t.promises(key) && (result.AdminAccess == nil || !*result.AdminAccess) {
				t.held = append(t.held, deviceset.Held{ID: key, Consumed: result.ConsumedCapacity})
			}
		}
	}
}
