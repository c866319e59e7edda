package prepare

import (
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/node/mps"
	"apportion.dev/apportion/pkg/node/selinux"
)

// confined fails if a confined container uses the claim. A pod that cannot be read may be one for which MPS works.
func (p *Preparer) confined(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	if p.ReadPod == nil {
		return nil
	}

	for _, user := range claim.Status.ReservedFor {
		pod, err := p.ReadPod(ctx, claim.Namespace, user)
		if err != nil {
			klog.FromContext(ctx).Error(err, "The claim gets MPS, although SELinux may keep its pod from using it")
			break
		}

		if container, found := selinux.ConfinedUser(pod, claim.Name); found {
			return fmt.Errorf("%w: the node's SELinux policy denies it to container %s, which is not privileged and names no SELinux type", mps.ErrUnavailable, container)
		}
	}
	return nil
}
