package driver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/util/kubebugs"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	recoveryInterval = 5 * time.Second
	// goneAfter lets the node's other GPUs appear, and the kubelet ask for all claims of a device.
	goneAfter = 30 * time.Second
)

// gone is what is known of the devices that claims lost in a reboot.
type gone struct {
	// evict has the successor of each device whose pods Kubernetes is to delete.
	evict map[string]string
	// stuck are the pods of all these devices.
	stuck []fleet.PodReference
}

// rebootRecovery finds the devices that claims lost in a reboot. It runs on a goroutine of its own,
// and any goroutine may ask for its result.
type rebootRecovery struct {
	bootID   string
	records  claimRecords
	pods     nodePods
	view     *current.View
	refusals *refusals
	api      apiProbe
	events   *eventRecorder
	// claimsChanged has the slices follow a new result.
	claimsChanged func()
	now           func() time.Time

	gone atomic.Pointer[gone]
}

func newRebootRecovery(in inputs, c core, refusals *refusals) *rebootRecovery {
	return &rebootRecovery{
		bootID: in.config.BootID, view: in.view, api: newAPIProbe(in.config, in.Client), now: in.now,
		records: c.records, pods: c.owners.Pods, events: c.events, claimsChanged: c.holders.wake, refusals: refusals,
	}
}

// result is what the last look found.
func (r *rebootRecovery) result() gone { return ptr.Deref(r.gone.Load(), gone{}) }

// run ends when no claim of an earlier boot is left. One that is repaired has this boot's ID.
func (r *rebootRecovery) run(ctx context.Context) {
	since := map[string]time.Time{}
	for {
		records, err := r.records()
		records = slices.DeleteFunc(slices.Clone(records), func(record *prepare.Record) bool { return record.BootID == r.bootID })

		now := r.findGone(records, since)
		before := r.result()
		r.gone.Store(&now)
		if !maps.Equal(before.evict, now.evict) {
			r.claimsChanged()
			if len(now.evict) > 0 {
				r.events.node("DeviceGone", "These devices were replaced during the reboot: %s. %s", strings.Join(slices.Sorted(maps.Keys(now.evict)), ", "), r.outlook())
			}
		}
		if err == nil && len(records) == 0 {
			return
		}

		select {
		case <-ctx.Done():
			return
		case <-time.After(recoveryInterval):
		}
	}
}

// outlook says what this release of Kubernetes does with the pods of a device that is gone.
func (r *rebootRecovery) outlook() string {
	const deleted = "Kubernetes deletes their pods, and controllers recreate them"
	release, err := r.api.kubernetesRelease()
	if err != nil {
		return fmt.Sprintf("%s. Delete any pod that remains; the version of Kubernetes could not be checked: %v", deleted, err)
	}

	bug := kubebugs.TaintEviction
	if fixed := bug.FixedIn(release); fixed != "" {
		return fmt.Sprintf("%s. However, before Kubernetes %s, %s. %s", deleted, fixed, bug.Effect, bug.Workaround)
	}
	return deleted
}

// findGone judges the devices of records from an earlier boot. since has when each was first seen gone.
func (r *rebootRecovery) findGone(records []*prepare.Record, since map[string]time.Time) gone {
	view := r.view.Load()
	successors := map[string]string{}
	claims := map[string][]types.UID{}
	for _, record := range records {
		for _, held := range record.Devices {
			claims[held.Device] = append(claims[held.Device], record.Claim.UID)
			if successor := replacementOf(held, view.Node, view.Model); successor != "" {
				successors[held.Device] = successor
				since[held.Device] = cmp.Or(since[held.Device], r.now())
			}
		}
	}
	maps.DeleteFunc(since, func(device string, _ time.Time) bool { return successors[device] == "" })

	pods, problem := r.pods()
	result := gone{evict: map[string]string{}}
	for _, device := range slices.Sorted(maps.Keys(successors)) {
		if r.now().Sub(since[device]) < goneAfter || problem != "" {
			continue
		}
		// The taint reaches every pod of the device, also one that was bound while the node was down.
		// The kubelet asks for all their claims.
		users, all := r.refusals.podsOf(device, claims[device])
		found := false
		for _, user := range users {
			if i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == user.UID }); i >= 0 {
				found = true
				all = all && podstatus.Replaceable(pods[i])
				result.stuck = append(result.stuck, user)
			}
		}
		if found && all {
			result.evict[device] = successors[device]
		}
	}
	return result
}
