package diagnose

import (
	"cmp"
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/pack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// maxReductions is on how many instance types a smaller pod is tried.
const maxReductions = 16

// reduction is a pod cut down to an option. kept is the product of the fractions that it keeps of its requests.
type reduction struct {
	diagnosis.Reduced
	option *newnodes.Option
	kept   float64
}

// reduce cuts the pod down to an option that it does not fit. It returns false if no amount is in its way.
func (d *diagnoser) reduce(o *newnodes.Option, obstacle *diagnosis.Obstacle) (r reduction, some bool) {
	r = reduction{diagnosis.Reduced{InstanceType: o.Type.Name, Resources: corev1.ResourceList{}}, o, 1}
	if devices := obstacle.Devices; devices != nil {
		if obstacle.Cause != diagnosis.InUse || len(d.result.Requests) != 1 || devices.Possible <= 0 {
			return r, false
		}
		r.Count, r.kept = devices.Possible, float64(devices.Possible)/float64(devices.Wanted)
	}
	_, requests := d.pod.ClaimsOn(nil, d.Cluster.Claims)
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		if room := o.Room[name]; room.Sign() > 0 && room.Cmp(requests[name]) < 0 {
			r.Resources[name] = room
			r.kept *= deviceset.Ratio(room, requests[name])
		}
	}
	return r, r.kept < 1
}

// firstThatFits tries the pod with each reduction, the smallest change first. It returns nil if none helps.
func (d *diagnoser) firstThatFits(ctx context.Context, all []reduction) (*diagnosis.Reduced, error) {
	slices.SortStableFunc(all, func(a, b reduction) int { return cmp.Compare(b.kept, a.kept) })
	for _, r := range all[:min(len(all), maxReductions)] {
		pod := &pack.CurrentPod{PendingPod: new(*d.pod.PendingPod), Filter: d.pod.Filter}
		pod.PodInfo = r.applyTo(pod.PodInfo)
		// With reasons, the try does not rely on what is known of the pod's class.
		found, err := d.Try(ctx, pod, d.NewNodeClaim([]*newnodes.Option{r.option}), pack.Refusals{})
		if err != nil {
			return nil, err
		}
		if found != nil {
			return &r.Reduced, nil
		}
	}
	return nil, nil
}

func (r *reduction) applyTo(pod *snapshot.PodInfo) *snapshot.PodInfo {
	smaller := *pod
	smaller.Load.Requests = pod.Load.Requests.DeepCopy()
	maps.Copy(smaller.Load.Requests, r.Resources)
	withCount := func(claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
		if r.Count == 0 || claim == nil || claim.Status.Allocation != nil || len(claim.Spec.Devices.Requests) != 1 || claim.Spec.Devices.Requests[0].Exactly == nil {
			return claim
		}
		claim = claim.DeepCopy()
		claim.Spec.Devices.Requests[0].Exactly.Count = int64(r.Count)
		return claim
	}
	smaller.ExtendedClaim, smaller.Claims = withCount(pod.ExtendedClaim), nil
	for _, claim := range pod.Claims {
		smaller.Claims = append(smaller.Claims, withCount(claim))
	}
	return &smaller
}
