// Package domains is the operator's part of multi-node NVLink. It gives each ComputeDomain a channel
// and a template (channels.go), and each node's IMEX daemon a slot and its peers (daemons.go).
//
// Both are recorded in a ConfigMap before anything else is written, and a write fails if the record
// has changed since it was read. So neither a crash nor a second operator gives a number out twice.
package domains

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/crds"
	"apportion.dev/apportion/pkg/fleet/installer"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/util/singleton"
)

//go:embed crd.yaml
var crd embed.FS

// lookAgain is how soon claims are read again while something waits for them to go. A watch would
// hold all claims of the cluster in memory for that.
const lookAgain = 30 * time.Second

// Options are the administrator's settings.
type Options struct {
	// DriverName is that of the driver for GPUs, and Namespace is Apportion's own.
	DriverName, Namespace string
	// AllChannels are the namespaces whose domains may have the allocation mode All.
	AllChannels []string
	// Slots is how many nodes a clique can have.
	Slots int
}

type reconciler struct {
	Options
	api    client.Client
	cache  client.Reader
	events events.EventRecorder
}

// Kinds of which only the metadata is read.
var (
	nodeKind     = corev1.SchemeGroupVersion.WithKind("Node")
	templateKind = resourceapi.SchemeGroupVersion.WithKind("ResourceClaimTemplate")
	crdKind      = schema.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"}
)

func metadataOf(kind schema.GroupVersionKind) *metav1.PartialObjectMetadata {
	object := &metav1.PartialObjectMetadata{}
	object.SetGroupVersionKind(kind)
	return object
}

// Add adds the controllers to a manager that has not been started.
func Add(ctx context.Context, m manager.Manager, o Options) error {
	if err := computedomain.AddToScheme(m.GetScheme()); err != nil {
		return err
	}
	api, err := client.New(m.GetConfig(), client.Options{Scheme: m.GetScheme(), FieldOwner: installer.Operator})
	if err != nil {
		return err
	}
	if err := applyCRD(ctx, api); err != nil {
		return fmt.Errorf("define the kind ComputeDomain: %w", err)
	}
	// The manager's own cache has one namespace, and pruned objects.
	daemons := cache.ByObject{Namespaces: map[string]cache.Config{o.Namespace: {}}, Label: labels.Set{"app.kubernetes.io/component": "imex"}.AsSelector()}
	objects, err := cache.New(m.GetConfig(), cache.Options{
		Scheme: m.GetScheme(), DefaultTransform: cache.TransformStripManagedFields(),
		ByObject: map[client.Object]cache.ByObject{&corev1.Pod{}: daemons, &appsv1.DaemonSet{}: daemons},
	})
	if err != nil {
		return err
	}
	r := &reconciler{Options: o, api: api, cache: objects, events: m.GetEventRecorder(installer.Operator)}
	watch := func(kind client.Object, only ...predicate.Predicate) source.Source {
		all := handler.EnqueueRequestsFromMapFunc(func(context.Context, client.Object) []reconcile.Request { return []reconcile.Request{{}} })
		return source.Kind(objects, kind, all, only...)
	}
	return errors.Join(m.Add(objects), m.AddHealthzCheck("computedomains", healthz.Ping), m.AddReadyzCheck("computedomains", healthz.Ping),
		addController(m, "computedomain", r.channels, watch(&resourceapi.DeviceClass{}), watch(&computedomain.Domain{}), watch(metadataOf(templateKind))),
		addController(m, "imex", r.daemons, watch(&resourceapi.DeviceClass{}), watch(&corev1.Pod{}), watch(&appsv1.DaemonSet{}),
			watch(metadataOf(nodeKind), predicate.LabelChangedPredicate{})))
}

// addController runs round after each change. It returns whether something waits for claims.
func addController(m manager.Manager, name string, round func(context.Context) (bool, error), sources ...source.Source) error {
	return m.Add(&singleton.Controller{
		Name: name, Now: time.Now, MaxBackoff: lookAgain, Sources: sources,
		Round: func(ctx context.Context) (time.Time, error) {
			waits, err := round(ctx)
			if waits {
				return time.Now().Add(lookAgain), err
			}
			return time.Time{}, err
		},
	})
}

// applyCRD leaves a definition alone that is not ours.
func applyCRD(ctx context.Context, api client.Client) error {
	live := metadataOf(crdKind)
	err := api.Get(ctx, client.ObjectKey{Name: "computedomains." + computedomain.Kind.Group}, live)
	if client.IgnoreNotFound(err) != nil || err == nil && live.Annotations[fleet.AnnotationCRDRevision] == "" {
		return err
	}
	return crds.Apply(ctx, api, crd)
}

func (r *reconciler) servedByNVIDIA(ctx context.Context) (bool, error) {
	err := r.cache.Get(ctx, client.ObjectKey{Name: computedomain.NVIDIAClass}, &resourceapi.DeviceClass{})
	return err == nil, client.IgnoreNotFound(err)
}

func (r *reconciler) warn(object runtime.Object, reason fleet.Reason, message string) {
	r.events.Eventf(object, nil, corev1.EventTypeWarning, string(reason), "Assign", "%.1000s", message)
}

// update reads a record from its ConfigMap, calls change, and stores what that has changed.
func update[T any](ctx context.Context, r *reconciler, name string, record *T, change func() error) error {
	holder := &corev1.ConfigMap{Namespace: r.Namespace, Name: name}
	err := r.api.Get(ctx, client.ObjectKeyFromObject(holder), holder)
	if err == nil {
		err = computedomain.Decode(holder, record)
	}
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	data, err := json.Marshal(record)
	if err != nil || string(data) == holder.Data[computedomain.RecordKey] {
		return err
	}
	holder.Data = map[string]string{computedomain.RecordKey: string(data)}
	if holder.ResourceVersion == "" {
		return r.api.Create(ctx, holder)
	}
	return r.api.Update(ctx, holder)
}
