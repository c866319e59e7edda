package workloads

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

const (
	lwsPrefix   = "leaderworkerset.sigs.k8s.io/"
	lwsName     = lwsPrefix + "name"
	lwsRevision = lwsPrefix + "template-revision-hash"
)

type lwsObject struct {
	Spec struct {
		Replicas *int32   `json:"replicas"`
		Group    lwsGroup `json:"leaderWorkerTemplate"`
	} `json:"spec"`
}

// lwsGroup is a leader with its workers.
type lwsGroup struct {
	Leader    *corev1.PodTemplateSpec        `json:"leaderTemplate"`
	Worker    corev1.PodTemplateSpec         `json:"workerTemplate"`
	Size      *int32                         `json:"size"`
	Volumes   []corev1.PersistentVolumeClaim `json:"volumeClaimTemplates"`
	SubGroups struct {
		Type string `json:"subGroupPolicyType"`
		Size *int32 `json:"subGroupSize"`
	} `json:"subGroupPolicy"`
}

// leaderWorkerSet follows LeaderWorkerSet 0.10.
func leaderWorkerSet(r *reading, o *lwsObject) []podSet {
	return r.lwsPods(r.Name, r.count("replicas", o.Spec.Replicas, 1), &o.Spec.Group)
}

// lwsPods are the leaders and the workers of a LeaderWorkerSet of that name.
func (r *reading) lwsPods(name string, groups int64, g *lwsGroup) []podSet {
	size, subSize := r.count("size", g.Size, 1), r.count("subGroupSize", g.SubGroups.Size, 0)
	if size == 0 {
		r.fail("size is 0: specify 1 or more")
	}
	// inGroup labels a pod, whose index is 0 for the leader.
	inGroup := func(pod *corev1.Pod, group, index int64) {
		leader := name + "-" + itoa(group)
		if index == 0 {
			r.inStatefulSet(pod, name, group)
		} else {
			r.inStatefulSet(pod, leader, index)
		}
		maps.Copy(pod.Labels, labels{lwsPrefix + "group-index": itoa(group), lwsPrefix + "worker-index": itoa(index), lwsPrefix + "group-key": hash(r.Namespace, leader)})
		if key := r.Annotations[lwsPrefix+"exclusive-topology"]; key != "" {
			exclusive(pod, key, lwsPrefix+"group-key", nil)
		}
		if subSize == 0 || index == 0 && g.SubGroups.Type == "LeaderExcluded" {
			return
		}
		if (size-1)%subSize == 0 && size%subSize != 0 { // The leader is one more in the first subgroup.
			index = max(0, index-1)
		}
		sub := itoa(index / subSize)
		maps.Copy(pod.Labels, labels{lwsPrefix + "subgroup-index": sub, lwsPrefix + "subgroup-key": hash(leader, sub)})
		if key := r.Annotations[lwsPrefix+"subgroup-exclusive-topology"]; key != "" {
			exclusive(pod, key, lwsPrefix+"subgroup-key", nil)
		}
	}
	common := labels{lwsName: name, lwsRevision: r.revision(name)}
	sets := []podSet{{
		role: "leader", template: labelled(withOwnVolumes(ptr.Deref(g.Leader, g.Worker), g.Volumes), common), count: groups,
		members: labels{lwsName: name, lwsPrefix + "worker-index": "0"},
		each:    func(i int64, pod *corev1.Pod) { inGroup(pod, i, 0) },
	}}
	if size > 1 || g.Leader != nil {
		sets = append(sets, podSet{
			role: "worker", template: labelled(withOwnVolumes(g.Worker, g.Volumes), common), count: groups * (size - 1), members: labels{lwsName: name},
			each: func(i int64, pod *corev1.Pod) { inGroup(pod, i/(size-1), 1+i%(size-1)) },
		})
	}
	return sets
}
