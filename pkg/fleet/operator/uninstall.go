package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/installer"
	"apportion.dev/apportion/pkg/fleet/rollout"
	"apportion.dev/apportion/pkg/fleet/stranded"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// finalizer keeps the GPUFleet until the operator has deleted the DaemonSets, which it does only when
// no claim has a device: without the driver their pods could not end.
const finalizer = "fleet.apportion.dev/claims"

// finalize lets a deleted fleet go when no pod needs the driver. It returns when to look again.
func (r *reconciler) finalize(ctx context.Context, object *fleet.GPUFleet, s *snapshot, f *failures) time.Duration {
	if !controllerutil.ContainsFinalizer(object, finalizer) {
		return 0
	}
	holders, err := stranded.List(ctx, r.api, r.options.DriverName)
	if !f.ok(err, "find the pods of driver", r.options.DriverName) {
		return 0
	}
	if refusal := stranded.Refusal(holders); refusal != nil {
		// The plugins are still looked after, but nothing is begun that would need an operator later.
		spec := object.Spec
		spec.Driver.Version, spec.Migration.Pause = "", true
		r.advance(ctx, object, spec, s, f, rollout.Event{Reason: fleet.ClaimsRemain, Message: refusal.Error()})
		return lookAgain
	}
	for i := range s.sets.Items {
		// A rollback to a release without the operator has the installer take a DaemonSet back.
		if set := &s.sets.Items[i]; installer.Of(set) == "" {
			r.deleteSet(ctx, set, f)
		}
	}
	if r.pluginsAreStopping(s) {
		return lookAgain
	}
	for i := range s.nodes.Items {
		n := editable(&s.nodes.Items[i])
		n.CancelUpgrade()
		n.Unprotect()
		delete(n.Object.Labels, fleet.LabelProfile)
		delete(n.Object.Annotations, fleet.AnnotationProfileChange)
		r.writeNode(ctx, &s.nodes.Items[i], n, f)
	}
	for i := range s.gpuNodes.Items {
		f.ok(r.delete(ctx, &s.gpuNodes.Items[i]), "delete GPUNode", s.gpuNodes.Items[i].Name)
	}
	if len(f.errs) == 0 && !f.raced {
		r.editFinalizers(ctx, object, controllerutil.RemoveFinalizer, f)
	}
	return 0
}

// pluginsAreStopping reports whether a plugin of a deleted DaemonSet may still write its GPUNode.
func (r *reconciler) pluginsAreStopping(s *snapshot) bool {
	plugins := programOf(r.options.Templates.Plugin, s.pods.Items)
	stopping := func(pod *corev1.Pod) bool {
		return metav1.GetControllerOf(pod) != nil && !slices.ContainsFunc(s.sets.Items, func(set appsv1.DaemonSet) bool {
			return metav1.IsControlledBy(pod, &set) && (!managedBy(&set, name) || installer.Of(&set) != "")
		})
	}
	return slices.ContainsFunc(s.nodes.Items, func(node corev1.Node) bool {
		return podstatus.NodeReady(&node) && slices.ContainsFunc(plugins.onNode[node.Name], stopping)
	})
}

// Uninstall deletes the GPUFleet and waits until the operator has let it go. If pods hold devices of
// the driver, it names them in its error and changes nothing.
func Uninstall(ctx context.Context, config *rest.Config, driver string) error {
	api, err := newClient(ctx, config)
	if err != nil {
		return err
	}
	holders, err := stranded.List(ctx, api, driver)
	if err != nil {
		return err
	}
	if err := stranded.Refusal(holders); err != nil {
		return err
	}
	err = wait.PollUntilContextTimeout(ctx, time.Second, 4*time.Minute, true, func(ctx context.Context) (bool, error) {
		err := api.Delete(ctx, &fleet.GPUFleet{Name: fleet.FleetName})
		return apierrors.IsNotFound(err), client.IgnoreNotFound(err)
	})
	if err != nil {
		return fmt.Errorf("delete the GPUFleet: %w; see kubectl get gpufleet, and whether the operator runs", err)
	}
	return nil
}
