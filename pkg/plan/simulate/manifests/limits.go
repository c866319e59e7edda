package manifests

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/util/userfile"
)

// MaxPods is how many pods the files may leave to be placed, with those that workloads stand for.
const MaxPods = 100_000

// MaxObjects is how many objects all files may have together. Their size together is limited like
// that of one file.
const MaxObjects = 1_000_000

// count is called for each object before it is decoded.
func (l *loader) count(raw []byte) error {
	l.objects, l.bytes = l.objects+1, l.bytes+len(raw)
	if l.objects > MaxObjects || l.bytes > userfile.MaxBytes {
		return fmt.Errorf("the files have more than %d objects or %d MiB: leave out what is not needed", MaxObjects, userfile.MaxBytes>>20)
	}
	return l.into.budget.object(raw)
}

// check refuses names that are longer than the API server allows. Each pod of a workload repeats them.
func (i identity) check() error {
	for _, f := range []struct {
		field, value string
		most         int
	}{
		{"name", i.Name, validation.DNS1123SubdomainMaxLength},
		{"generateName", i.GenerateName, validation.DNS1123SubdomainMaxLength},
		{"namespace", i.Namespace, validation.DNS1123LabelMaxLength},
	} {
		if len(f.value) > f.most {
			return fmt.Errorf("metadata.%s %.20q... has %d characters: specify at most %d", f.field, f.value, len(f.value), f.most)
		}
	}
	return nil
}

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
