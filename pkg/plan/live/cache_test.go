package live

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/plan/catalog"
)

// h100Slices are the ResourceSlices of nodes with eight H100, sorted by name.
func h100Slices(t testing.TB, nodes int) []*resourceapi.ResourceSlice {
	t.Helper()
	instanceType, err := catalog.Lookup("p5.48xlarge")
	if err != nil {
		t.Fatal(err)
	}
	templates, err := catalog.Templates(instanceType, catalog.Policy{})
	if err != nil {
		t.Fatal(err)
	}
	ofOne, err := catalog.Objects(instanceType.Name, templates[0])
	if err != nil {
		t.Fatal(err)
	}
	var all []*resourceapi.ResourceSlice
	for n := range nodes {
		node := fmt.Sprintf("n%04d", n)
		for i, slice := range ofOne {
			spec := slice.Spec.DeepCopy()
			spec.NodeName, spec.Pool.Name = &node, node
			all = append(all, &resourceapi.ResourceSlice{Name: fmt.Sprintf("%s-%02d", node, i), ResourceVersion: "7", Spec: *spec})
		}
	}
	return all
}

// withCache runs a test with a cache of the objects. changes has the parts that were reported after the first read.
func withCache(t *testing.T, objects []apiruntime.Object, test func(t *testing.T, client *fake.Clientset, c *Cache, changes func() []string)) {
	synctest.Test(t, func(t *testing.T) {
		client, changed := fake.NewSimpleClientset(objects...), make(chan string, 1000)
		changes := func() (parts []string) {
			synctest.Wait()
			for len(changed) > 0 {
				parts = append(parts, <-changed)
			}
			return slices.Compact(slices.Sorted(slices.Values(parts)))
		}
		c, err := NewCache(t.Context(), client, func(part string) { changed <- part })
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Run(t.Context(), func(context.Context) error { changes(); test(t, client, c, changes); return nil }); err != nil {
			t.Error(err)
		}
	})
}

func objectsOf(t *testing.T, c *Cache, parts ...string) *Objects {
	t.Helper()
	o, err := c.Objects(parts...)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestSlicesComeOutOfTheCacheAsTheyWentIn(t *testing.T) {
	want := h100Slices(t, 6)
	// One device differs from its like in each of the maps that devices share.
	for _, slice := range want {
		if *slice.Spec.NodeName == "n0004" && len(slice.Spec.Devices) > 2 {
			d := &slice.Spec.Devices[2]
			d.Attributes["odd"] = resourceapi.DeviceAttribute{BoolValue: new(true)}
			d.Capacity["memory"] = resourceapi.DeviceCapacity{Value: resource.MustParse("1")}
			for name := range d.ConsumesCounters[0].Counters {
				d.ConsumesCounters[0].Counters[name] = resourceapi.Counter{Value: resource.MustParse("12345")}
			}
		}
	}
	var objects []apiruntime.Object
	for _, slice := range want {
		objects = append(objects, slice.DeepCopy())
	}
	withCache(t, objects, func(t *testing.T, _ *fake.Clientset, c *Cache, _ func() []string) {
		if got := objectsOf(t, c).Slices; !equality.Semantic.DeepEqual(want, got) {
			t.Errorf("the whole cluster differs: %s", cmp.Diff(want, got))
		}
		if got, last := objectsOf(t, c, "n0005").Slices, want[len(want)/6*5:]; !equality.Semantic.DeepEqual(last, got) {
			t.Errorf("one node differs: %s", cmp.Diff(last, got))
		}
	})
}

func TestSlicesAreCompressedOnceThereIsADictionary(t *testing.T) {
	var k packer
	var plain, kept int
	for _, slice := range h100Slices(t, 6) {
		item, err := k.pack(slice)
		if err != nil {
			t.Fatal(err)
		}
		if *slice.Spec.NodeName == "n0005" {
			plain, kept = plain+slice.Size(), kept+len(item.(*packed).data)
		}
	}
	if kept*10 > plain {
		t.Errorf("%d bytes are kept for %d, want at most a tenth", kept, plain)
	}
}

func TestOnlyChangesThatMatterAreReported(t *testing.T) {
	pod := &corev1.Pod{
		Namespace: "a", Name: "p", Annotations: map[string]string{"note": "secret"},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Env: []corev1.EnvVar{{Name: "PASSWORD", Value: "secret"}}}}},
	}
	withCache(t, []apiruntime.Object{pod.DeepCopy()}, func(t *testing.T, client *fake.Clientset, c *Cache, changes func() []string) {
		if got := objectsOf(t, c, Unplaced).Pods; len(got) != 1 || strings.Contains(got[0].String(), "secret") {
			t.Errorf("the unplaced pods are %v", got)
		}
		for i, step := range []struct {
			name   string
			change func()
			want   []string
		}{
			{"an annotation", func() { pod.Annotations["note"] = "other" }, nil},
			{"a label", func() { pod.Labels = map[string]string{"app": "x"} }, []string{Unplaced}},
			{"the binding", func() { pod.Spec.NodeName = "n" }, []string{Unplaced, "n"}},
		} {
			step.change()
			pod.ResourceVersion = fmt.Sprint(100 + i)
			if _, err := client.CoreV1().Pods("a").Update(t.Context(), pod, metav1.UpdateOptions{}); err != nil {
				t.Fatal(err)
			}
			if got := changes(); !slices.Equal(got, step.want) {
				t.Errorf("%s changes %q, want %q", step.name, got, step.want)
			}
		}
		if unplaced, bound := len(objectsOf(t, c, Unplaced).Pods), len(objectsOf(t, c, "n").Pods); unplaced != 0 || bound != 1 {
			t.Errorf("%d pods are unplaced and %d on the node, want 0 and 1", unplaced, bound)
		}
	})
}

// BenchmarkDecodedSlices reports the heap that the slices of one node take, with and without shared maps.
func BenchmarkDecodedSlices(b *testing.B) {
	const nodes = 50
	var encoded [][]byte
	for _, slice := range h100Slices(b, nodes) {
		data, err := slice.Marshal()
		if err != nil {
			b.Fatal(err)
		}
		encoded = append(encoded, data)
	}
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	for _, mode := range []string{"plain", "shared"} {
		b.Run(mode, func(b *testing.B) {
			for b.Loop() {
				before, u, decoded := heap(), &unpacker{}, make([]resourceapi.ResourceSlice, len(encoded))
				for i, data := range encoded {
					decode := decoded[i].Unmarshal
					if mode == "shared" {
						decode = func(data []byte) error { return u.slices.Slice(data, &decoded[i]) }
					}
					if err := decode(data); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric((heap()-before)/nodes/1024, "KiB/node")
				runtime.KeepAlive(decoded)
			}
		})
	}
}
