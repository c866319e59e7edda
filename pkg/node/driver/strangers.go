package driver

import (
	"cmp"
	"context"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/internal/node/notice"
	"apportion.dev/apportion/internal/util/cgroup"
)

// addStrangers finds the pods that have processes on held devices, and no claim there. Only one that
// is seen twice counts, as processes and owners are not read at one moment.
func (n *notifier) addStrangers(ctx context.Context, devices map[string]*notice.Device, pods map[types.UID]*corev1.Pod) {
	if time.Since(n.looked) >= noticeInterval {
		suspects := map[string][]types.UID{}
		n.strangers = map[string][]types.UID{}
		hostBytes := map[string]int64{}
		n.hostBytes = map[string]int64{}
		for uuid, device := range devices {
			suspects[uuid], hostBytes[uuid] = n.unclaimedUsers(ctx, uuid, device.Name, pods)
			n.hostBytes[uuid] = min(hostBytes[uuid], n.lastHostBytes[uuid])
			n.strangers[uuid] = slices.DeleteFunc(slices.Clone(suspects[uuid]), func(pod types.UID) bool { return !slices.Contains(n.suspects[uuid], pod) })
		}
		n.suspects = suspects
		n.lastHostBytes = hostBytes
		n.looked = time.Now()
	}

	for uuid, device := range devices {
		device.Strangers = n.strangers[uuid]
		device.HostBytes = n.hostBytes[uuid]
	}
}

func (d *Driver) unclaimedUsers(ctx context.Context, uuid, name string, pods map[types.UID]*corev1.Pod) (users []types.UID, hostBytes int64) {
	snapshot := d.owners.Snapshot()
	if d.HostProc == nil || d.ProcessMemory == nil || snapshot.Problem != "" {
		return nil, 0
	}
	processes, err := d.ProcessMemory(uuid)
	if err != nil {
		klog.FromContext(ctx).V(4).Info("The processes of a device are not known", "device", name, "err", err)
		return nil, 0
	}

	allowed := map[types.UID]bool{}
	for _, owner := range snapshot.Owners {
		for _, consumer := range owner.Consumers {
			// Admin access to a GPU covers its partitions, whose names begin with its own.
			allowed[consumer.UID] = allowed[consumer.UID] || strings.HasPrefix(name, owner.Device.Name)
		}
	}
	// MPS's servers run in the plugin's pod, or in the one that it replaces.
	own := cmp.Or(pods[types.UID(d.config.PodUID)], &corev1.Pod{}).Namespace

	for pid, bytes := range processes {
		uid := types.UID(cgroup.PodOf(d.HostProc, pid))
		// A process that has ended, or cannot be seen from here, may be a pod's.
		if _, err := fs.Stat(d.HostProc, strconv.Itoa(pid)); uid == "" && err == nil {
			hostBytes += int64(bytes)
		}
		if pod := pods[uid]; pod != nil && !allowed[pod.UID] && pod.Namespace != own {
			users = append(users, pod.UID)
		}
	}
	slices.Sort(users)
	return slices.Compact(users), hostBytes
}
