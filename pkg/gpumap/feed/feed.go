// Package feed keeps the map of a cluster up to date: it watches objects, remaps the nodes that
// they affect, explains pending pods and reads metrics. It writes nothing.
package feed

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/scrape"
	"apportion.dev/apportion/pkg/util/natural"
)

const (
	// frameTime is the minimum time between two maps, and beatTime the maximum.
	frameTime = 50 * time.Millisecond
	beatTime  = 2 * time.Second
	// History has a sample every sampleTime.
	sampleTime = 10 * time.Second
	samples    = int(time.Hour / sampleTime)
)

// Options say what is mapped.
type Options struct {
	Client kubernetes.Interface
	// GPUNodes may be the zero value.
	GPUNodes gpunode.Client
	Driver   string
	// InstanceTypes are for explanations and what-if. Without any, pending pods are only listed, unless
	// Explain is set.
	InstanceTypes []*simulate.InstanceType
	// OwnCloudOnly leaves the types of clouds in which the cluster has no node out of explanations.
	OwnCloudOnly bool
	// Assumptions say how those were made. A what-if that needs new nodes shows them.
	Assumptions []string
	Explain     bool
	// Notice, if set, is the first warning of every map.
	Notice string
	// Prometheus is the URL to query for metrics. If it is empty, exporters are scraped: directly if
	// ExporterNamespace names their namespace, otherwise in any namespace through the API server.
	Prometheus, ExporterNamespace string
}

func (o Options) explains() bool { return o.Explain || len(o.InstanceTypes) > 0 }

// Feed has the newest map. It is safe for concurrent use.
type Feed struct {
	options  Options
	cache    *live.Cache
	gpuNodes cache.Store
	makePlan func(context.Context, *simulate.Input, simulate.Options) (*simulate.Plan, error)
	// toMap and toExplain wake the goroutines that map and explain.
	toMap, toExplain chan struct{}
	// whole has an element while an explanation has the whole cluster decoded.
	whole chan struct{}
	// changed is when update last found a change. It belongs to update.
	changed time.Time
	// silentSince is when the API server last answered, and nil while it does.
	silentSince atomic.Pointer[time.Time]
	// unplaced has the taint rules, and the pods without a node that want devices. It belongs to update.
	unplaced *live.Objects

	mutex sync.Mutex
	dirty map[string]bool
	nodes map[string]*mapped
	// why has the explanation of each pod under the pod that like names for it.
	why       map[types.UID]*gpumap.Why
	like      map[types.UID]types.UID
	usage     map[string]gpumap.Usage
	warnings  map[string]string
	current   *gpumap.Map
	successor chan struct{}
	// unexplained is the time of the first change that why may not cover, and unread that of the first
	// since the explainer last began. Each is zero if there is none.
	unexplained, unread time.Time
}

// mapped is what is kept for every node.
type mapped struct {
	// node is nil for a node without GPUs.
	node     *gpumap.Node
	exporter *scrape.Exporter
	// repels says that a pod on this node keeps pods off other nodes.
	repels bool
	// cloud is empty if the node is in none of the catalog's.
	cloud string
}

// Run watches a cluster for as long as use runs, and calls use once there is a map. Errors from the
// initial read of the cluster are the same as for [live.Read].
func Run(ctx context.Context, o Options, use func(context.Context, *Feed) error) (err error) {
	f := &Feed{
		options: o, makePlan: simulate.Make, toMap: make(chan struct{}, 1), toExplain: make(chan struct{}, 1), successor: make(chan struct{}), current: &gpumap.Map{},
		unplaced: &live.Objects{}, dirty: map[string]bool{live.Unplaced: true}, nodes: map[string]*mapped{}, warnings: map[string]string{}, usage: map[string]gpumap.Usage{},
		whole: make(chan struct{}, 1),
	}
	if f.cache, err = live.NewCache(ctx, o.Client, f.touch); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	f.watchGPUNodes(ctx, group)
	group.Go(func() error {
		defer stop()
		return f.cache.Run(ctx, func(ctx context.Context) error {
			if err := f.update(); err != nil {
				return err
			}
			group.Go(func() error { return f.follow(ctx) })
			group.Go(func() error { f.keepExplaining(ctx); return nil })
			group.Go(func() error { f.keepMeasuring(ctx); return nil })
			group.Go(func() error { f.keepAsking(ctx); return nil })
			return use(ctx, f)
		})
	})
	return group.Wait()
}

func (f *Feed) watchGPUNodes(ctx context.Context, group *errgroup.Group) {
	f.gpuNodes = cache.NewStore(cache.MetaNamespaceKeyFunc)
	client := f.options.GPUNodes
	if client.ClientWithList == nil {
		return
	}
	if _, err := client.List(ctx, metav1.ListOptions{Limit: 1}); apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
		f.warn("The stages of nodes are not known", err)
		return
	}
	touch := func(item any) {
		if name, err := cache.DeletionHandlingMetaNamespaceKeyFunc(item); err == nil {
			f.touch(name)
		}
	}
	var informer cache.Controller
	f.gpuNodes, informer = cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: &cache.ListWatch{
			ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return client.List(ctx, o) },
			WatchFuncWithContext: client.Watch,
		},
		ObjectType: &fleet.GPUNode{}, Handler: cache.ResourceEventHandlerFuncs{AddFunc: touch, DeleteFunc: touch, UpdateFunc: func(_, now any) { touch(now) }},
	})
	group.Go(func() error { informer.RunWithContext(ctx); return nil })
}

// Map returns the newest map, and a channel that is closed when there is a newer one. That happens
// within seconds, even if nothing changes.
func (f *Feed) Map() (*gpumap.Map, <-chan struct{}) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	return f.current, f.successor
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// change calls do under the lock, and triggers a new map.
func (f *Feed) change(do func()) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	do()
	wake(f.toMap)
}

func (f *Feed) touch(part string) { f.change(func() { f.dirty[part] = true }) }

// warn shows an error on the map, or clears the last one about the same thing.
func (f *Feed) warn(about string, err error) {
	f.change(func() {
		delete(f.warnings, about)
		if err != nil {
			f.warnings[about] = about + ": " + err.Error()
		}
	})
}

// pause returns false if the context ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func (f *Feed) follow(ctx context.Context) error {
	for pause(ctx, frameTime) {
		select {
		case <-ctx.Done():
		case <-f.toMap:
		case <-time.After(beatTime):
		}
		if err := f.update(); err != nil {
			return err
		}
	}
	return nil
}

// update makes the next map.
func (f *Feed) update() error {
	f.mutex.Lock()
	dirty, nodes := f.dirty, maps.Clone(f.nodes)
	f.dirty = map[string]bool{}
	f.mutex.Unlock()
	if len(dirty) > 0 {
		f.changed = time.Now().UTC()
		defer wake(f.toExplain)
	}
	if dirty[live.Rules] {
		for name := range nodes {
			dirty[name] = true
		}
	}
	if err := f.readUnplaced(dirty); err != nil {
		return err
	}
	for name := range dirty {
		if name == live.Unplaced || name == live.Rules || name == live.Common {
			continue
		}
		if err := f.mapNode(nodes, name); err != nil {
			return fmt.Errorf("map node %s: %w", name, err)
		}
	}
	f.publish(nodes)
	return nil
}

// readUnplaced also marks as dirty the nodes on which unplaced pods are, or were, shown as holders.
func (f *Feed) readUnplaced(dirty map[string]bool) error {
	if !dirty[live.Unplaced] && !dirty[live.Rules] {
		return nil
	}
	now, err := f.cache.Objects(live.Unplaced, live.Rules)
	if err != nil {
		return err
	}
	now.Pods = waiting(&now.Input)
	for _, pod := range slices.Concat(f.unplaced.Pods, now.Pods) {
		for _, name := range simulate.ClaimNames(pod) {
			if part := f.cache.PartOfClaim(name); part != "" {
				dirty[part] = true
			}
		}
	}
	f.unplaced = now
	return nil
}

func (f *Feed) mapNode(nodes map[string]*mapped, name string) error {
	o, err := f.cache.Objects(name)
	if err != nil {
		return err
	}
	var status fleet.GPUNodeStatus
	if item, found, err := f.gpuNodes.GetByKey(name); err != nil {
		return err
	} else if found {
		status = item.(*fleet.GPUNode).Status
	}
	now := &mapped{exporter: f.scraper().Among(o.Pods), repels: slices.ContainsFunc(o.Pods, repelsFromOtherNodes)}
	if len(o.Nodes) > 0 {
		now.cloud = catalog.CloudOfNode(o.Nodes[0])
	}
	// A claim is allocated before its pod is bound.
	o.Pods, o.TaintRules = append(o.Pods, f.unplaced.Pods...), f.unplaced.TaintRules
	now.node = gpumap.NodeOf(f.options.Driver, name, &o.Input, status)
	if now.node == nil && len(o.Nodes) == 0 {
		delete(nodes, name)
	} else if !reflect.DeepEqual(now, nodes[name]) {
		nodes[name] = now
	}
	return nil
}

func (f *Feed) publish(nodes map[string]*mapped) {
	m := &gpumap.Map{StaleSince: f.staleSince(), Changed: f.changed, Nodes: []*gpumap.Node{}, Pending: []gpumap.Pending{}}
	for _, n := range nodes {
		if n.node != nil {
			m.Nodes = append(m.Nodes, n.node)
		}
	}
	slices.SortFunc(m.Nodes, func(a, b *gpumap.Node) int { return natural.Compare(a.Name, b.Name) })
	f.mutex.Lock()
	defer f.mutex.Unlock()
	for _, pod := range f.unplaced.Pods {
		m.Pending = append(m.Pending, gpumap.Pending{
			Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, Since: pod.CreationTimestamp.UTC(),
			Workload: gpumap.WorkloadName(ownership.WorkloadOf(pod)), Why: f.why[f.like[pod.UID]],
		})
	}
	if !f.changed.Equal(f.current.Changed) {
		f.unexplained, f.unread = cmp.Or(f.unexplained, f.changed), cmp.Or(f.unread, f.changed)
	}
	if len(m.Pending) > 0 && f.options.explains() {
		m.ReasonsFrom = f.unexplained
	}
	m.Warnings = slices.AppendSeq(append([]string{}, f.unplaced.Warnings...), maps.Values(f.warnings))
	slices.Sort(m.Warnings)
	if f.options.Notice != "" {
		m.Warnings = slices.Insert(m.Warnings, 0, f.options.Notice)
	}
	m.Usage, m.History = f.usage, f.current.History
	m.Totals = gpumap.TotalsOf(m)
	if n := len(m.History); n == 0 || time.Since(m.History[n-1].Time) >= sampleTime && m.StaleSince.IsZero() {
		sample := gpumap.Sample{Time: time.Now().UTC().Truncate(sampleTime), Parts: m.Totals.Parts, Pending: m.Totals.Pending}
		m.History = append(slices.Clone(m.History[max(0, n+1-samples):]), sample)
	}
	close(f.successor)
	f.nodes, f.current, f.successor = nodes, m, make(chan struct{})
}

// allNodes returns a map that must not be modified.
func (f *Feed) allNodes() map[string]*mapped {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	return f.nodes
}
