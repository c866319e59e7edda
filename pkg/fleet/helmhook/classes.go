package helmhook

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// releaseExtendedResources takes the extended resources off the DeviceClasses of another driver name.
// Helm deletes those classes after it has created their successors, and kube-scheduler forgets a
// resource when any class that has it is deleted.
func (r Release) releaseExtendedResources(ctx context.Context, now installation, next *appsv1.DaemonSet) error {
	classes, err := r.classes(ctx)
	if err != nil {
		return err
	}

	driver := driverOf(next)
	sets := append([]*appsv1.DaemonSet{next}, now.sets...)
	var leaving, staying []*resourceapi.DeviceClass
	for _, class := range classes {
		// Another chart of the same release may have classes too.
		ours := slices.ContainsFunc(sets, func(set *appsv1.DaemonSet) bool { return set.Labels[labelName] == class.Labels[labelName] })
		switch {
		case !ours || class.Spec.ExtendedResourceName == nil:
		case class.Name == driver, class.Name == "extended."+driver, class.Name == "extended-shared."+driver:
			staying = append(staying, class)
		default:
			leaving = append(leaving, class)
		}
	}
	if len(leaving) == 0 {
		return nil
	}

	if err := r.patchClasses(ctx, leaving, `{"spec":{"extendedResourceName":null}}`); err != nil {
		return err
	}

	// The successors already exist if kubectl has applied them together with this hook. kube-scheduler
	// has then just forgotten their resources, and any change makes it read them again.
	return r.patchClasses(ctx, staying, fmt.Sprintf(`{"metadata":{"annotations":{"apportion.dev/retry":"%d"}}}`, time.Now().Unix()))
}

func (r Release) patchClasses(ctx context.Context, classes []*resourceapi.DeviceClass, patch string) error {
	for _, class := range classes {
		err := r.API.Patch(ctx, class, client.RawPatch(types.MergePatchType, []byte(patch)))
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("patch DeviceClass %s: %w", class.Name, err)
		}
	}
	return nil
}
