package helmhook

import (
	"context"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

const otherDriver = "gpu.nvidia.com"

func renamed(set *appsv1.DaemonSet) {
	set.Spec.Template.Spec.Containers[0].Args = []string{"--driver-name=" + otherDriver}
}

func serving(name, resource string, created int64) *resourceapi.DeviceClass {
	return &resourceapi.DeviceClass{
		Name: name, Labels: ours(componentPlugin), CreationTimestamp: metav1.Unix(created, 0),
		Spec: resourceapi.DeviceClassSpec{ExtendedResourceName: &resource},
	}
}

// The test feeds each change of a class to kube-scheduler's own cache.
func TestKubeSchedulerKeepsTheResourceWhenTheDriverIsRenamed(t *testing.T) {
	const resource = "nvidia.com/gpu"
	for _, prefix := range []string{"", "extended.", "extended-shared."} {
		for _, installer := range []string{"helm", "kubectl"} {
			cache := extendedresourcecache.NewExtendedResourceCache(klog.Background())
			old := serving(prefix+driver, resource, 1)
			next := serving(prefix+otherDriver, resource, 2)
			r := newRelease(t, interceptor.Funcs{
				Patch: func(ctx context.Context, c client.WithWatch, object client.Object, patch client.Patch, options ...client.PatchOption) error {
					before := &resourceapi.DeviceClass{}
					must(t, c.Get(ctx, client.ObjectKeyFromObject(object), before))
					must(t, c.Patch(ctx, object, patch, options...))
					if after := object.(*resourceapi.DeviceClass); !cmp.Equal(before.Spec, after.Spec) || !cmp.Equal(before.Annotations, after.Annotations) {
						cache.OnUpdate(before, after)
					}
					return nil
				},
			}, old, plugin())
			cache.OnAdd(old.DeepCopy(), true)

			if installer == "kubectl" {
				must(t, r.API.Create(t.Context(), next))
				cache.OnAdd(next, false)
			}
			must(t, r.PreUpgrade(t.Context(), plain(renamed), fstest.MapFS{}))
			if installer == "helm" {
				cache.OnAdd(next, false)
				exists(t, r, old)
				cache.OnDelete(old)
			}

			if got := cache.GetDeviceClass(corev1.ResourceName(resource)); got == nil || got.Name != next.Name {
				t.Errorf("with %s, %s is served by %v, want %s", installer, resource, got, next.Name)
			}
		}
	}
}

func TestClassesThatStayAreNotChanged(t *testing.T) {
	sibling := serving("nic.example.com", "example.com/nic", 1)
	sibling.Labels[labelName] = "nic"
	for name, test := range map[string]struct {
		class  *resourceapi.DeviceClass
		target Target
		others []client.Object
	}{
		"the same name":    {class: serving(driver, "nvidia.com/gpu", 1), target: plain()},
		"another chart's":  {class: sibling, target: plain(renamed)},
		"a refused rename": {class: serving(driver, "nvidia.com/gpu", 1), target: plain(renamed), others: []client.Object{node("a"), claim("train", "a", driver)}},
	} {
		r := newRelease(t, interceptor.Funcs{}, append(test.others, test.class, plugin())...)
		exists(t, r, test.class)
		before := test.class.ResourceVersion

		err := r.PreUpgrade(t.Context(), test.target, fstest.MapFS{})
		if (err != nil) != (test.others != nil) || !exists(t, r, test.class) || test.class.ResourceVersion != before {
			t.Errorf("%s: error %v, and the class is %+v", name, err, test.class)
		}
	}
}
