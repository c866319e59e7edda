package workloads

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// This file follows Kubeflow's Training Operator 1.9 and its MPI Operator 0.8.

const (
	trainingPrefix = "training.kubeflow.org/"
	replicaType    = trainingPrefix + "replica-type"
	replicaIndex   = trainingPrefix + "replica-index"
	jobRole        = trainingPrefix + "job-role"
)

// replicaSpecs are by role, in any case.
type replicaSpecs map[string]struct {
	Replicas *int32                 `json:"replicas"`
	Template corev1.PodTemplateSpec `json:"template"`
}

type trainingJobObject struct {
	Spec   map[string]json.RawMessage `json:"spec"`
	Status jobStatus                  `json:"status"`
}

// trainingJob reads a kind that has its roles in a field. The first of the masters that the job has
// is labelled as such; of workers, only the first pod.
func trainingJob(field string, masters ...string) func(*reading) []podSet {
	return from(func(r *reading, o *trainingJobObject) []podSet {
		r.finished = o.Status.finished()
		var specs replicaSpecs
		if o.Spec[field] == nil {
			return nil
		}
		if err := r.files.decode(o.Spec[field], &specs); err != nil {
			r.fail("spec.%s: %w", field, err)
		}
		sets := r.trainingPods(specs, strings.ToLower(r.Kind)+"-controller", replicaType, 1)
		master := ""
		for _, role := range slices.Backward(masters) {
			if slices.ContainsFunc(sets, func(s podSet) bool { return s.role == role }) {
				master = role
			}
		}
		for i, set := range sets {
			sets[i].each = func(i int64, pod *corev1.Pod) {
				set.each(i, pod)
				pod.Labels[replicaIndex] = itoa(i)
				if set.role == master && (i == 0 || master != "worker") {
					pod.Labels[jobRole] = "master"
				}
			}
		}
		return sets
	})
}

// trainingPods has a set for each role, which its pods have as a label.
func (r *reading) trainingPods(specs replicaSpecs, operator, roleLabel string, defaultWorkers int32) (sets []podSet) {
	for _, key := range slices.Sorted(maps.Keys(specs)) {
		role, byDefault := strings.ToLower(key), int32(1)
		if role == "worker" {
			byDefault = defaultWorkers
		}
		members := labels{roleLabel: role}
		sets = append(sets, podSet{
			role: role, count: r.count("replicas", specs[key].Replicas, byDefault), members: members, once: true, each: numbered(r.Name + "-" + role),
			template: labelled(specs[key].Template, members, labels{trainingPrefix + "job-name": r.Name, trainingPrefix + "operator-name": operator}),
		})
	}
	return sets
}

type mpiJobObject struct {
	Spec struct {
		Roles           replicaSpecs `json:"mpiReplicaSpecs"`
		LauncherIsFirst bool         `json:"runLauncherAsWorker"`
	} `json:"spec"`
	Status jobStatus `json:"status"`
}

// mpiJob is the Training Operator's in version v1, and otherwise the MPI Operator's, which runs the
// launcher as a Job.
func mpiJob(r *reading, o *mpiJobObject) []podSet {
	r.finished = o.Status.finished()
	v1 := r.GroupVersionKind().Version == "v1"
	operator, roleLabel := "mpi-operator", jobRole
	if v1 {
		operator, roleLabel = "mpijob-controller", replicaType
	}
	var firstWorker int64
	if o.Spec.LauncherIsFirst {
		firstWorker = 1
	}
	sets := r.trainingPods(o.Spec.Roles, operator, roleLabel, 0)
	for i, set := range sets {
		sets[i].each = func(i int64, pod *corev1.Pod) {
			set.each(i, pod)
			switch name := r.Name + "-launcher"; {
			case set.role != "launcher":
				pod.Labels[replicaIndex] = itoa(firstWorker + i)
			case v1:
				pod.Name, pod.Labels[jobRole] = name, "master"
			default:
				inJob(pod, name, r.revision("launcher"), &batchv1.JobSpec{}, 0)
				if pod.Name = name; o.Spec.LauncherIsFirst {
					pod.Labels[replicaIndex] = "0"
				}
			}
		}
		if set.role == "launcher" {
			sets[i].count = 1
		}
	}
	return sets
}
