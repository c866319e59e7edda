package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/display"
)

const (
	// finalizer keeps the GPUFleet, and with it the DaemonSets, while claims have devices: without
	// the driver their pods could not end.
	finalizer = "fleet.apportion.dev/claims"
	// claimsAgain is the time between checks of the claims. Watching all claims for this one
	// occasion would cost memory all the time.
	claimsAgain = 5 * time.Second
)

// claimsRemain says which pods have devices of the driver; empty if none has.
func claimsRemain(ctx context.Context, api client.Reader, driver string) (string, error) {
	var pods []string
	for next := ""; ; {
		var claims resourceapi.ResourceClaimList
		if err := api.List(ctx, &claims, client.Limit(500), client.Continue(next)); err != nil {
			return "", err
		}
		for _, claim := range claims.Items {
			if a := claim.Status.Allocation; a != nil && slices.ContainsFunc(a.Devices.Results, func(r resourceapi.DeviceRequestAllocationResult) bool { return r.Driver == driver }) {
				for _, pod := range claim.Status.ReservedFor {
					pods = append(pods, claim.Namespace+"/"+pod.Name)
				}
			}
		}
		if next = claims.Continue; next == "" {
			break
		}
	}
	if len(pods) == 0 {
		return "", nil
	}
	slices.Sort(pods)
	return "these pods hold GPUs and could not end without the driver; delete them first: " + display.Some(slices.Compact(pods), 10), nil
}

// finalize lets a deleted fleet go when no pod needs the driver. It returns when to look again.
func (r *reconciler) finalize(ctx context.Context, object *fleet.GPUFleet, s *snapshot, f *failures) time.Duration {
	remain, err := claimsRemain(ctx, r.api, r.options.DriverName)
	if !f.ok(err, "list the claims of driver", r.options.DriverName) {
		return 0
	}
	for i := range s.nodes.Items {
		n := editable(&s.nodes.Items[i])
		if n.CancelUpgrade(); remain == "" {
			delete(n.Object.Labels, fleet.LabelProfile)
		}
		r.writeNode(ctx, &s.nodes.Items[i], n, f)
	}
	if remain != "" {
		status := object.Status
		status.Conditions = []metav1.Condition{fleet.ClaimsRemain.Condition(fleet.ConditionDegraded, metav1.ConditionTrue, remain)}
		f.ok(r.writeStatus(ctx, object, status), "write the status of GPUFleet", object.Name)
		return claimsAgain
	}
	for i := range s.gpuNodes.Items {
		f.ok(r.delete(ctx, &s.gpuNodes.Items[i]), "delete GPUNode", s.gpuNodes.Items[i].Name)
	}
	if len(f.errs) == 0 && !f.raced {
		r.editFinalizers(ctx, object, controllerutil.RemoveFinalizer, f)
	}
	return 0
}

// Uninstall deletes the GPUFleet and waits until the operator has let it go. If pods hold devices of
// the driver, it names them in its error and changes nothing.
func Uninstall(ctx context.Context, config *rest.Config, driver string) error {
	api, err := newClient(ctx, config)
	if err != nil {
		return err
	}
	remain, err := claimsRemain(ctx, api, driver)
	if err != nil {
		return fmt.Errorf("list claims: %w", err)
	}
	if remain != "" {
		return errors.New(remain)
	}
	err = wait.PollUntilContextTimeout(ctx, time.Second, 4*time.Minute, true, func(ctx context.Context) (bool, error) {
		err := api.Delete(ctx, &fleet.GPUFleet{ObjectMeta: metav1.ObjectMeta{Name: fleet.FleetName}})
		return apierrors.IsNotFound(err), client.IgnoreNotFound(err)
	})
	if err != nil {
		return fmt.Errorf("delete the GPUFleet: %w; see kubectl get gpufleet, and whether the operator runs", err)
	}
	return nil
}
