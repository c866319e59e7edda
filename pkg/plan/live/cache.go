package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"apportion.dev/apportion/pkg/util/kubebugs"
)

// Parts of a cluster other than its nodes. No node can have one of these names.
const (
	// Unplaced are the pods that have no node, and the DeviceClasses, which tell what those pods want.
	Unplaced = "(unplaced)"
	// Rules are the DeviceTaintRules.
	Rules = "(rules)"
	// Common is everything else that does not belong to a single node.
	Common = "(common)"
)

const partIndex = "part"

// Cache watches a cluster. It keeps objects compressed, as the decoded ResourceSlices of a thousand
// nodes take a gigabyte. They are grouped into parts, such as a node with its slices, pods and claims.
type Cache struct {
	watched        []*watched
	warnings       []string
	budgetsUnknown bool
	version        atomic.Pointer[string]
}

type watched struct {
	kind
	informer cache.SharedIndexInformer
	handler  cache.ResourceEventHandlerRegistration
	// failing is when attempts to start the watch began to fail, nil while it runs.
	failing atomic.Pointer[time.Time]
}

// NewCache finds out what the user may list; it returns the same errors as [Read]. changed is
// called with a part whenever something in that part changes, from several goroutines.
func NewCache(ctx context.Context, client kubernetes.Interface, changed func(part string)) (*Cache, error) {
	c := &Cache{}
	for _, k := range kinds(client) {
		if _, err := k.list(ctx, metav1.ListOptions{Limit: 1}); err != nil {
			c.budgetsUnknown = c.budgetsUnknown || k.hidesBudgets(err)
			if err := k.failure(err, &c.warnings); err != nil {
				return nil, err
			}
			continue
		}
		w := &watched{kind: k}
		if len(c.watched) == 0 {
			w.watch = c.withVersion(client, k.watch, changed)
		}
		source := cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{ListWithContextFunc: k.list, WatchFuncWithContext: w.startWatch}, client)
		w.informer = cache.NewSharedIndexInformer(source, k.new(), 0, indexers())
		var err error
		w.handler, err = w.informer.AddEventHandler(notify(changed))
		if err := errors.Join(err, w.informer.SetTransform(new(packer).pack)); err != nil {
			return nil, fmt.Errorf("watch %s: %w", k.resource, err)
		}
		c.watched = append(c.watched, w)
	}
	version, err := serverVersion(ctx, client)
	if err != nil {
		return nil, err
	}
	c.version.Store(&version)
	return c, nil
}

func (w *watched) startWatch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	started, err := kubebugs.AnsweredWatch(w.watch(ctx, o))
	if err == nil {
		w.failing.Store(nil)
	} else {
		w.failing.CompareAndSwap(nil, new(time.Now()))
	}
	return started, err
}

func notify(changed func(part string)) cache.ResourceEventHandler {
	one := func(item any) {
		if gone, ok := item.(cache.DeletedFinalStateUnknown); ok {
			item = gone.Obj
		}
		if p, ok := item.(*packed); ok {
			changed(p.part)
		}
	}
	return cache.ResourceEventHandlerFuncs{AddFunc: one, DeleteFunc: one, UpdateFunc: func(before, now any) {
		if !slices.Equal(before.(*packed).data, now.(*packed).data) {
			one(before)
			one(now)
		}
	}}
}

// Run watches the cluster for as long as use runs, and calls use once everything has been read.
func (c *Cache) Run(ctx context.Context, use func(context.Context) error) error {
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var synced []cache.InformerSynced
	for _, w := range c.watched {
		group.Go(func() { w.informer.RunWithContext(ctx) })
		synced = append(synced, w.handler.HasSynced)
	}
	if !cache.WaitForCacheSync(ctx.Done(), synced...) {
		return nil // The context has ended.
	}
	return use(ctx)
}

// StaleSince returns when a watch started to fail, zero if all watches work.
func (c *Cache) StaleSince() (since time.Time) {
	for _, w := range c.watched {
		if t := w.failing.Load(); t != nil && (since.IsZero() || t.Before(since)) {
			since = *t
		}
	}
	return since
}

// Warnings name the kinds that the user may not list, and that the cache therefore lacks.
func (c *Cache) Warnings() []string { return slices.Clone(c.warnings) }

// PartOfClaim is the part that has a ResourceClaim, empty if there is no such claim.
func (c *Cache) PartOfClaim(name types.NamespacedName) string { return c.watched[0].partOf(name) }

// PartOfPod is the part that has a pod, empty if there is no such pod.
func (c *Cache) PartOfPod(name types.NamespacedName) string { return c.watched[1].partOf(name) }

func (w *watched) partOf(name types.NamespacedName) string {
	if item, found, err := w.informer.GetStore().GetByKey(name.String()); err == nil && found {
		return item.(*packed).part
	}
	return ""
}

// Objects decodes some parts, or the whole cluster if none is named. The objects are in the API
// server's order and belong to the caller, except that devices share maps.
func (c *Cache) Objects(parts ...string) (*Objects, error) {
	o, u := &Objects{Warnings: c.Warnings(), BudgetsUnknown: c.budgetsUnknown}, &unpacker{}
	o.KubernetesVersion = *c.version.Load()
	for _, w := range c.watched {
		var items []any
		if len(parts) == 0 {
			items = w.informer.GetStore().List()
		}
		for _, part := range parts {
			more, err := w.informer.GetIndexer().ByIndex(partIndex, part)
			if err != nil {
				return nil, err
			}
			items = append(items, more...)
		}
		byName := func(a, b any) int {
			return cmp.Or(cmp.Compare(a.(*packed).namespace, b.(*packed).namespace), cmp.Compare(a.(*packed).name, b.(*packed).name))
		}
		slices.SortFunc(items, byName)
		// An object may have moved from one part to another in between.
		for _, item := range slices.CompactFunc(items, func(a, b any) bool { return byName(a, b) == 0 }) {
			decoded := w.new()
			if err := u.unpack(item.(*packed), decoded); err != nil {
				return nil, fmt.Errorf("decode cached %s: %w", w.resource, err)
			}
			w.add(o, decoded)
		}
	}
	return o, nil
}
