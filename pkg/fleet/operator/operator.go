// Package operator keeps a cluster as its GPUFleet says. It reads from caches, asks the packages
// daemonsets and rollout what should be, and writes what differs.
package operator

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/daemonsets"
)

// name is the operator's name as a field manager and in Events.
const name = "apportion-operator"

var fleetKey = types.NamespacedName{Name: fleet.FleetName}

// Options say what an operator works with.
type Options struct {
	// DriverName is the DRA driver's name, as it appears in claims.
	DriverName string
	Templates  daemonsets.Templates
	// CRDs has a CustomResourceDefinition in each file. They are applied at the start.
	CRDs fs.FS
	// LeaseNamespace is where the leader is elected; empty for the namespace of the templates.
	LeaseNamespace string
	// MetricsAddress is where /metrics is served, and HealthAddress /healthz and /readyz; "0" for nowhere.
	MetricsAddress, HealthAddress string
}

func newClient(ctx context.Context, config *rest.Config) (client.Client, error) {
	log.SetLogger(klog.FromContext(ctx))
	scheme := runtime.NewScheme()
	kinds := runtime.NewSchemeBuilder(corev1.AddToScheme, appsv1.AddToScheme, resourceapi.AddToScheme, fleet.AddToScheme)
	if err := kinds.AddToScheme(scheme); err != nil {
		return nil, err
	}
	return client.New(config, client.Options{Scheme: scheme, FieldOwner: name})
}

// Run reconciles until ctx ends. A cluster must have one operator at a time: it holds no lease, so
// that an idle one costs the API server nothing.
func Run(ctx context.Context, config *rest.Config, o Options) error {
	api, err := newClient(ctx, config)
	if err != nil {
		return err
	}
	if err := applyCRDs(ctx, api, o.CRDs); err != nil {
		return fmt.Errorf("apply the CustomResourceDefinitions: %w; if they are missing, apply the chart's folder crds", err)
	}
	m, err := manager.New(config, manager.Options{
		Scheme: api.Scheme(), Metrics: metricsserver.Options{BindAddress: o.MetricsAddress}, HealthProbeBindAddress: o.HealthAddress,
		Cache: cache.Options{DefaultNamespaces: map[string]cache.Config{o.Templates.Plugin.Namespace: {}}, DefaultTransform: prune},
	})
	if err != nil {
		return err
	}
	core, err := typedcorev1.NewForConfig(config)
	if err != nil {
		return err
	}
	c, err := controller.New("gpufleet", m, controller.Options{
		Reconciler: &reconciler{
			options: o, api: api, evictions: core.RESTClient(), cache: m.GetCache(), events: m.GetEventRecorder(name),
			applied: map[string]appliedSet{}, replaced: map[types.UID]string{},
		},
		// One write that keeps failing must not delay the deadlines of other nodes for long.
		RateLimiter: workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](100*time.Millisecond, 30*time.Second),
	})
	if err != nil {
		return err
	}
	toFleet := handler.EnqueueRequestsFromMapFunc(func(context.Context, client.Object) []reconcile.Request {
		return []reconcile.Request{{NamespacedName: fleetKey}}
	})
	errs := []error{m.AddHealthzCheck("ping", healthz.Ping)}
	for _, kind := range []client.Object{&fleet.GPUFleet{}, &fleet.GPUNode{}, &corev1.Node{}, &corev1.Pod{}, &appsv1.DaemonSet{}} {
		errs = append(errs, c.Watch(source.Kind[client.Object](m.GetCache(), kind, toFleet, predicate.Funcs{UpdateFunc: matters})))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return m.Start(ctx)
}

func applyCRDs(ctx context.Context, api client.Client, files fs.FS) error {
	return fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		if err != nil {
			return err
		}
		var crd unstructured.Unstructured
		if err := yaml.Unmarshal(data, &crd); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return api.Apply(ctx, client.ApplyConfigurationFromUnstructured(&crd), client.ForceOwnership)
	})
}

// prune drops what the operator does not read, before an object goes into the cache.
func prune(object any) (any, error) {
	if o, ok := object.(client.Object); ok {
		o.SetManagedFields(nil)
	}
	switch o := object.(type) {
	case *corev1.Node:
		conditions := o.Status.Conditions
		o.Status = corev1.NodeStatus{Allocatable: o.Status.Allocatable}
		if i := slices.IndexFunc(conditions, func(c corev1.NodeCondition) bool { return c.Type == corev1.NodeReady }); i >= 0 {
			o.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: conditions[i].Status}}
		}
	case *corev1.Pod:
		o.Annotations, o.Spec = nil, corev1.PodSpec{NodeName: o.Spec.NodeName}
		statuses := o.Status.ContainerStatuses
		for i, s := range statuses {
			statuses[i] = corev1.ContainerStatus{Name: s.Name, Ready: s.Ready, State: corev1.ContainerState{Waiting: s.State.Waiting}}
		}
		o.Status = corev1.PodStatus{ContainerStatuses: statuses}
	}
	return object, nil
}

// matters is false for an update that changes only pruned fields, such as a kubelet's heartbeat.
func matters(e event.UpdateEvent) bool {
	before := e.ObjectOld.DeepCopyObject().(client.Object)
	before.SetResourceVersion(e.ObjectNew.GetResourceVersion())
	return !equality.Semantic.DeepEqual(before, e.ObjectNew)
}
