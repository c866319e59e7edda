package manifests

import "fmt"

// MaxPods is how many pods the files may leave to be placed, with those that workloads stand for.
const MaxPods = 100_000

// checkPods is called before the pods of a workload are made. Total counts them, those of earlier
// workloads, and all pods of the files.
func (o *Objects) checkPods(what string, replicas, total int64) error {
	if replicas < 0 {
		return fmt.Errorf("%s stands for %d pods: specify 0 or more", what, replicas)
	}
	most := int64(MaxPods)
	if o.budget != nil {
		most = int64(min(maxObjects, maxPodBytes/max(1, o.budget.bytes)))
	}
	switch total -= int64(o.notPending); {
	case replicas > most:
		return fmt.Errorf("%s stands for %d pods: specify at most %d replicas", what, replicas, most)
	case total > most:
		return fmt.Errorf("with %s, the files stand for %d pods to place: specify at most %d", what, total, most)
	}
	return nil
}
