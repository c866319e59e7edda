package helmhook

import (
	"context"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/stranded"
)

const (
	// bindingTime is how long kube-scheduler gets to write allocations that it decided on before the
	// DeviceClasses were deleted. Nothing in the API shows them until then.
	bindingTime = 2 * time.Second
	// finalizeTime is how long the operator gets to finalize the GPUFleet.
	finalizeTime = 45 * time.Second
	// stopTime is a little more than the plugin's default grace period.
	stopTime = 70 * time.Second
	// restoreTime is less than the grace period of the hook's pod.
	restoreTime = 20 * time.Second
)

// CheckDelete names in its error the pods that an uninstall would strand. It changes nothing. driver
// is the driver's name in case no plugin is installed.
func (r Release) CheckDelete(ctx context.Context, driver string) error {
	now, err := r.read(ctx)
	if err != nil {
		return err
	}
	drivers := now.drivers()
	if len(drivers) == 0 {
		drivers = []string{driver}
	}
	holders, err := r.holders(ctx, drivers)
	if err != nil {
		return err
	}
	return stranded.Refusal(holders)
}

// PreDelete runs before an uninstall, and fails as [Release.CheckDelete] does. Otherwise it deletes
// the DeviceClasses, so that no pod gets a GPU after the check, and the GPUFleet, while there is still
// an operator to finalize it. If it fails, the DeviceClasses are restored.
func (r Release) PreDelete(ctx context.Context, driver string) (err error) {
	if err := r.CheckDelete(ctx, driver); err != nil {
		return err
	}
	classes, err := r.classes(ctx)
	if err != nil {
		return err
	}
	var deleted []*resourceapi.DeviceClass
	defer func() {
		if err != nil {
			err = errors.Join(err, r.restore(context.WithoutCancel(ctx), deleted))
		}
	}()
	for _, class := range classes {
		deleted = append(deleted, class)
		if err := r.API.Delete(ctx, class); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete DeviceClass %s: %w", class.Name, err)
		}
	}
	select {
	case <-time.After(bindingTime):
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := r.CheckDelete(ctx, driver); err != nil {
		return err
	}
	return r.finalizeFleet(ctx)
}

// classes returns the release's DeviceClasses.
func (r Release) classes(ctx context.Context) (owned []*resourceapi.DeviceClass, err error) {
	var classes resourceapi.DeviceClassList
	if err := r.API.List(ctx, &classes, client.MatchingLabels{labelInstance: r.Name, labelComponent: componentPlugin}); err != nil {
		return nil, fmt.Errorf("list DeviceClasses: %w", err)
	}
	for i := range classes.Items {
		if class := &classes.Items[i]; r.owns(class) {
			owned = append(owned, class)
		}
	}
	return owned, nil
}

func (r Release) restore(ctx context.Context, classes []*resourceapi.DeviceClass) error {
	ctx, cancel := context.WithTimeout(ctx, restoreTime)
	defer cancel()
	var errs []error
	for _, class := range classes {
		class.ResourceVersion, class.UID = "", ""
		if err := r.API.Create(ctx, class); client.IgnoreAlreadyExists(err) != nil {
			errs = append(errs, fmt.Errorf("restore DeviceClass %s: %w; helm rollback creates it again", class.Name, err))
		}
	}
	return errors.Join(errs...)
}

// finalizeFleet deletes the GPUFleet and waits for the operator, but not for one that is down.
func (r Release) finalizeFleet(ctx context.Context) error {
	now, err := r.read(ctx)
	if err != nil || now.fleet == nil {
		return err
	}
	err = wait.PollUntilContextTimeout(ctx, time.Second/2, finalizeTime, true, func(context.Context) (bool, error) {
		err := r.API.Delete(ctx, now.fleet)
		return apierrors.IsNotFound(err), client.IgnoreNotFound(err)
	})
	if wait.Interrupted(err) && ctx.Err() == nil {
		klog.FromContext(ctx).Info("The operator has not finalized the GPUFleet; nodes keep its labels and cordons")
		return r.dropFleet(ctx)
	}
	if err != nil {
		return fmt.Errorf("delete the GPUFleet: %w", err)
	}
	return nil
}

// PostDelete runs after an uninstall, and deletes what Helm does not know of: the operator's
// DaemonSets, the GPUNodes, the leaders' Leases, what the provisioner and preemption left, hook Jobs
// that failed, and the pod of "helm test".
// The kubelets delete the ResourceSlices.
//
// It does nothing while the release has DeviceClasses: kubectl runs the hooks in the output of "helm
// template" at once, just after it has created those.
func (r Release) PostDelete(ctx context.Context) error {
	if classes, err := r.classes(ctx); err != nil {
		return err
	} else if len(classes) > 0 {
		klog.FromContext(ctx).Info("The release is installed, so nothing is deleted", "class", classes[0].Name)
		return nil
	}
	now, err := r.read(ctx)
	if err != nil {
		return err
	}
	for _, set := range now.sets {
		if err := r.API.Delete(ctx, set); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete DaemonSet %s: %w", set.Name, err)
		}
	}
	// The plugins write their GPUNodes until they stop.
	plugins := client.MatchingLabels{labelInstance: r.Name, labelComponent: componentPlugin}
	if err := errors.Join(r.deleteLaunches(ctx), r.ReleaseNodes(ctx), r.awaitPods(ctx, "the plugin", plugins)); err != nil {
		return err
	}
	if err := r.API.DeleteAllOf(ctx, &fleet.GPUNode{}); client.IgnoreNotFound(err) != nil && !meta.IsNoMatchError(err) {
		return fmt.Errorf("delete the GPUNodes: %w", err)
	}
	for _, name := range []string{"apportion-operator", "apportion-provisioner"} {
		if err := r.API.Delete(ctx, &coordinationv1.Lease{Namespace: r.Namespace, Name: name}); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete Lease %s: %w", name, err)
		}
	}
	err = r.API.DeleteAllOf(ctx, &batchv1.Job{}, client.InNamespace(r.Namespace), client.PropagationPolicy(metav1.DeletePropagationBackground),
		client.MatchingLabels{labelInstance: r.Name, labelComponent: "hook", "apportion.dev/hook": "pre-upgrade"})
	if err != nil {
		return fmt.Errorf("delete failed hook Jobs: %w", err)
	}
	err = r.API.DeleteAllOf(ctx, &corev1.Pod{}, client.InNamespace(r.Namespace),
		client.MatchingLabels{labelInstance: r.Name, labelComponent: "hook", "apportion.dev/hook": "test"})
	if err != nil {
		return fmt.Errorf("delete the pod of helm test: %w", err)
	}
	return nil
}

// awaitPods waits for the selected pods of a program to stop, but only so long: the pod on a node
// that is down never does.
func (r Release) awaitPods(ctx context.Context, program string, selectors ...client.ListOption) error {
	options := append([]client.ListOption{client.InNamespace(r.Namespace), client.Limit(1)}, selectors...)
	err := wait.PollUntilContextTimeout(ctx, time.Second, stopTime, true, func(context.Context) (bool, error) {
		var pods corev1.PodList
		err := r.API.List(ctx, &pods, options...)
		return len(pods.Items) == 0, err
	})
	if err != nil && (!wait.Interrupted(err) || ctx.Err() != nil) {
		return fmt.Errorf("wait for the pods of %s to stop: %w", program, err)
	}
	return nil
}
