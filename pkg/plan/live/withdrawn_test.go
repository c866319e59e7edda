package live

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/withdrawn"
)

func TestTheCacheKeepsWhatANodeSaysOfItsGPUs(t *testing.T) {
	gpus, err := busynodes.Inventory()
	if err != nil {
		t.Fatal(err)
	}
	objects := []runtime.Object{&corev1.Node{Name: "full", Annotations: map[string]string{cordon.Annotation: "{}"}}}
	var way busynodes.Way
	for _, slice := range way.Objects("full", way.Slices(gpus, slices.Repeat([]busynodes.Use{{Whole: true}}, busynodes.GPUs))) {
		objects = append(objects, slice)
	}
	withCache(t, objects, func(t *testing.T, _ *fake.Clientset, c *Cache, _ func() []string) {
		read := objectsOf(t, c, "full")
		if full, assumed := withdrawn.New(nil).Restore(read.Slices); assumed || slices.Equal(full, read.Slices) {
			t.Errorf("no partition is known to be withdrawn; assumed: %t", assumed)
		}
		if got := read.Nodes[0].Annotations[cordon.Annotation]; got != "{}" {
			t.Errorf("the request to cordon is %q", got)
		}
	})
}
