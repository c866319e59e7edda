package preempt

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// searchTime limits the search for one pod.
const searchTime = 3 * time.Second

// search finds room in a cluster in which some reserved nodes are open.
type search struct {
	*room.Search
	// pods are as the search sees them.
	pods map[types.UID]*corev1.Pod
	// closed are the nodes that are reserved for others.
	closed map[string]bool
	// node, unless it is empty, is the only node, and victims, unless it is nil, are the only victims.
	node    string
	victims map[types.UID]bool
}

// newSearch sees the reserved nodes that are open without their taint, and the pods that they are
// reserved for without a nominated node.
func (p *Preemptor) newSearch(ctx context.Context, c *Cluster, open map[string]bool) (*search, error) {
	s, in := &search{closed: map[string]bool{}}, c.Input
	in.Nodes, in.Pods = slices.Clone(in.Nodes), slices.Clone(in.Pods)
	// A pod that only waits for a defragmentation to end needs no victim.
	in.Slices = cordon.Lifted(in.Slices)
	own := map[types.UID]bool{}
	for i, node := range in.Nodes {
		if !open[node.Name] {
			s.closed[node.Name] = reservation.Tainted(node)
			continue
		}
		record, _ := reservation.Held(node)
		for _, entry := range record.Pods {
			own[entry.UID] = true
		}
		in.Nodes[i] = reservation.Release(node)
	}
	overdue := map[types.UID]bool{}
	for i, pod := range in.Pods {
		switch {
		case own[pod.UID]:
			in.Pods[i] = new(*pod)
			in.Pods[i].Status.NominatedNodeName = ""
		case pod.Spec.NodeName != "" && pod.DeletionTimestamp != nil && !ending(c.Now, pod):
			in.Pods[i], overdue[pod.UID] = new(*pod), true
			in.Pods[i].DeletionTimestamp = nil
		}
	}
	s.pods = byUID(in.Pods)
	var err error
	s.Search, err = room.New(ctx, &in, room.Options{
		AllPods: true, TimeLimit: p.searchTime, Cache: p.cache,
		Nodes: func(node *corev1.Node) bool {
			return !s.closed[node.Name] && !c.Now.Before(p.shunned[node.Name]) && (s.node == "" || s.node == node.Name)
		},
		Keep: func(pod *corev1.Pod) bool {
			return overdue[pod.UID] || c.Now.Before(p.spared[pod.UID]) || s.victims != nil && !s.victims[pod.UID]
		},
	})
	if err != nil {
		return nil, fmt.Errorf("read the cluster: %w", err)
	}
	return s, nil
}

// ending says whether a pod is terminating, and is not stuck at that.
func ending(now time.Time, pod *corev1.Pod) bool {
	return pod.DeletionTimestamp != nil && now.Sub(pod.DeletionTimestamp.Time) < bindTime
}

// find returns the room for a pod, or the reason why it has none. It returns both if the pod fits already.
func (s *search) find(ctx context.Context, pod *corev1.Pod) (*room.Room, *room.Reason, error) {
	found, reason, err := s.Evict(ctx, s.pods[pod.UID])
	if err != nil {
		return nil, nil, fmt.Errorf("find room for pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	if reason != nil && reason.Kind == room.FitsAlready {
		found = &room.Room{Node: reason.Node}
	}
	return found, reason, nil
}

// take makes later searches count on a room, and returns its victims.
func (s *search) take(ctx context.Context, pod *corev1.Pod, found *room.Room) (victims []*corev1.Pod, _ error) {
	if err := s.Take(ctx, s.pods[pod.UID], found); err != nil {
		return nil, fmt.Errorf("place pod %s/%s on node %s: %w", pod.Namespace, pod.Name, found.Node, err)
	}
	for _, victim := range found.Pods {
		victims = append(victims, s.pods[victim.UID])
	}
	return victims, nil
}

// victimsOf are the victims of all pods of a reservation: one pod may take the room of another.
func victimsOf(record reservation.Record) map[types.UID]bool {
	victims := map[types.UID]bool{}
	for _, entry := range record.Pods {
		for _, uid := range entry.Victims {
			victims[uid] = true
		}
	}
	return victims
}

func hasDeviceOf(driver string, found *room.Room) bool {
	return slices.ContainsFunc(found.Claims, func(claim simulate.Claim) bool {
		return slices.ContainsFunc(claim.Devices, func(d simulate.Device) bool { return d.Driver == driver })
	})
}

// cordoned says whether a defragmentation keeps claims from devices of a node.
func cordoned(in *simulate.Input, node string) bool {
	own := slices.DeleteFunc(slices.Clone(in.Slices), func(s *resourceapi.ResourceSlice) bool { return ptr.Deref(s.Spec.NodeName, "") != node })
	return !slices.Equal(own, cordon.Lifted(own))
}
