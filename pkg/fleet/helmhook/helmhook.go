// Package helmhook is what the chart's hook Jobs do before and after Helm changes a release.
//
// What runs now is read from the cluster and never from the chart's values: Helm takes the hooks of
// an uninstall from the last revision, which may be an upgrade that was refused.
package helmhook

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/log"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/installer"
)

// Labels of the chart's objects.
const (
	labelName       = "app.kubernetes.io/name"
	labelInstance   = "app.kubernetes.io/instance"
	labelComponent  = "app.kubernetes.io/component"
	componentPlugin = "kubelet-plugin"
)

// Field managers.
const (
	managerHelm     = "helm"
	managerOperator = installer.Operator
	managerHook     = "apportion-hook"
)

// fleetFinalizer is the operator's finalizer on the GPUFleet.
const fleetFinalizer = "fleet.apportion.dev/claims"

// Release is a Helm release of the chart in a cluster.
type Release struct {
	Name, Namespace string
	API             client.Client
}

// NewClient returns a client for [Release.API].
func NewClient(ctx context.Context, config *rest.Config) (client.Client, error) {
	log.SetLogger(klog.FromContext(ctx))
	scheme, err := newScheme()
	if err != nil {
		return nil, err
	}
	return client.New(config, client.Options{Scheme: scheme, FieldOwner: managerHook})
}

func newScheme() (*runtime.Scheme, error) {
	scheme := runtime.NewScheme()
	kinds := runtime.NewSchemeBuilder(corev1.AddToScheme, appsv1.AddToScheme, batchv1.AddToScheme, coordinationv1.AddToScheme, resourceapi.AddToScheme, fleet.AddToScheme)
	return scheme, kinds.AddToScheme(scheme)
}

// installation is what a release has in the cluster now.
type installation struct {
	// sets are the DaemonSets of the plugin and the exporter, whether Helm or the operator made them.
	sets []*appsv1.DaemonSet
	// fleet is nil without the operator.
	fleet *fleet.GPUFleet
}

func (r Release) read(ctx context.Context) (installation, error) {
	var now installation
	var sets appsv1.DaemonSetList
	if err := r.API.List(ctx, &sets, client.InNamespace(r.Namespace), client.MatchingLabels{labelInstance: r.Name}); err != nil {
		return now, fmt.Errorf("list DaemonSets: %w", err)
	}
	for i := range sets.Items {
		// The chart may be a dependency of another, whose DaemonSets have the same instance.
		if set := &sets.Items[i]; isPlugin(set) || isExporter(set) {
			now.sets = append(now.sets, set)
		}
	}
	var object fleet.GPUFleet
	err := r.API.Get(ctx, client.ObjectKey{Name: fleet.FleetName}, &object)
	if client.IgnoreNotFound(err) != nil && !meta.IsNoMatchError(err) {
		return now, fmt.Errorf("get the GPUFleet: %w", err)
	}
	if err == nil && (r.owns(&object) || slices.ContainsFunc(now.sets, isOperators)) {
		now.fleet = &object
	}
	return now, nil
}

// owns says whether a cluster-scoped object is the release's. Only Helm itself writes the annotation.
func (r Release) owns(object metav1.Object) bool {
	namespace, found := object.GetAnnotations()["meta.helm.sh/release-namespace"]
	return object.GetLabels()[labelInstance] == r.Name && (!found || namespace == r.Namespace)
}

// dropFleet deletes the GPUFleet without its finalizer. The precondition keeps a running operator
// from putting the finalizer back in between, and then deleting the DaemonSets. On a busy node the
// operator wins that race several times in a row, so the tries go on for about a minute.
func (r Release) dropFleet(ctx context.Context) error {
	patient := wait.Backoff{Duration: 10 * time.Millisecond, Factor: 1.3, Jitter: 0.5, Steps: 28}
	err := retry.RetryOnConflict(patient, func() error {
		var object fleet.GPUFleet
		if err := r.API.Get(ctx, client.ObjectKey{Name: fleet.FleetName}, &object); err != nil {
			return err
		}
		patch := client.MergeFromWithOptions(object.DeepCopy(), client.MergeFromWithOptimisticLock{})
		controllerutil.RemoveFinalizer(&object, fleetFinalizer)
		if err := r.API.Patch(ctx, &object, patch); err != nil {
			return err
		}
		return r.API.Delete(ctx, &object, client.Preconditions{ResourceVersion: new(object.ResourceVersion)})
	})
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete the GPUFleet: %w", err)
	}
	return nil
}
