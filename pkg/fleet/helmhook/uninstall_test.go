package helmhook

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

const refusedForTrain = "these pods hold GPUs and would be stuck in Terminating without the kubelet plugin; delete them first: team/train"

func class(name, namespace string) *resourceapi.DeviceClass {
	return &resourceapi.DeviceClass{
		Name: name, Labels: ours(componentPlugin), Annotations: map[string]string{"meta.helm.sh/release-namespace": namespace}}
}

func TestARefusedUninstallLeavesTheReleaseWhole(t *testing.T) {
	for _, test := range []struct {
		name, driverInValues string
		objects              []client.Object
		funcs                interceptor.Funcs
		want                 string
	}{
		{name: "a claim", driverInValues: driver, objects: []client.Object{plugin(), claim("train", "a", driver)}, want: refusedForTrain},
		{name: "the last revision was refused for its driverName", driverInValues: "gpu.example.com", objects: []client.Object{plugin(), claim("train", "a", driver)}, want: refusedForTrain},
		{name: "the DaemonSet was deleted", driverInValues: driver, objects: []client.Object{claim("train", "a", driver)}, want: refusedForTrain},
		{name: "a claim is allocated after the first check", driverInValues: driver, want: refusedForTrain, funcs: interceptor.Funcs{
			Delete: func(ctx context.Context, api client.WithWatch, object client.Object, options ...client.DeleteOption) error {
				return errors.Join(api.Create(ctx, claim("train", "a", driver)), api.Delete(ctx, object, options...))
			},
		}},
		{name: "claims cannot be listed", driverInValues: driver, want: "list ResourceClaims: unavailable", funcs: interceptor.Funcs{
			List: func(ctx context.Context, api client.WithWatch, list client.ObjectList, options ...client.ListOption) error {
				if _, claims := list.(*resourceapi.ResourceClaimList); claims {
					return errors.New("unavailable")
				}
				return api.List(ctx, list, options...)
			},
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRelease(t, test.funcs, append(test.objects, gpuFleet(), class("gpu", "system"))...)
				if got := text(r.PreDelete(t.Context(), test.driverInValues)); got != test.want {
					t.Errorf("got  %q\nwant %q", got, test.want)
				}
				if object := gpuFleet(); !exists(t, r, object) || object.DeletionTimestamp != nil || !exists(t, r, class("gpu", "system")) {
					t.Error("the GPUFleet or the DeviceClass was deleted")
				}
			})
		})
	}
}

func TestAnUninstallDoesNotWaitForEverForTheOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRelease(t, interceptor.Funcs{}, plugin(), gpuFleet(), class("gpu", "system"), class("of-a-namesake", "elsewhere"), claim("of-a-nic", "a", "nic.example.com"))
		must(t, r.PreDelete(t.Context(), driver))
		if exists(t, r, gpuFleet()) || exists(t, r, class("gpu", "system")) {
			t.Error("the GPUFleet or the DeviceClass is left")
		}
		if !exists(t, r, class("of-a-namesake", "elsewhere")) {
			t.Error("another release's DeviceClass was deleted")
		}
	})
}

func TestPostDeleteRemovesWhatHelmDoesNotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ofTest := &corev1.Pod{Namespace: "system", Name: "test", Labels: ours("hook")}
		ofTest.Labels["apportion.dev/hook"] = "test"
		leftovers := []client.Object{
			ofTest, plugin(), plugin(ofProfile("big")), &fleet.GPUNode{Name: "a"},
			&coordinationv1.Lease{Namespace: "system", Name: "apportion-operator"},
		}
		ofParentChart := plugin(func(set *appsv1.DaemonSet) { set.Name, set.Labels = "logs", ours("logs") })
		onDeadNode := &corev1.Pod{Namespace: "system", Name: "plugin", Labels: ours(componentPlugin)}
		r := newRelease(t, interceptor.Funcs{}, append([]client.Object{ofParentChart, onDeadNode}, leftovers...)...)

		// The default of hooks.timeoutSeconds.
		ctx, cancel := context.WithTimeout(t.Context(), 180*time.Second)
		defer cancel()
		must(t, r.PostDelete(ctx))
		for _, object := range leftovers {
			if exists(t, r, object) {
				t.Errorf("%T %s is left", object, object.GetName())
			}
		}
		if !exists(t, r, ofParentChart) {
			t.Error("another chart's DaemonSet was deleted")
		}
	})
}

// kubectl runs it with the output of "helm template".
func TestPostDeleteLeavesAnInstalledReleaseAlone(t *testing.T) {
	r := newRelease(t, interceptor.Funcs{}, plugin(), class("gpu", "system"))
	must(t, r.PostDelete(t.Context()))
	if !exists(t, r, plugin()) {
		t.Error("the plugin was deleted")
	}
}

func TestAnInterruptedUninstallRestoresTheClasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		r := newRelease(t, interceptor.Funcs{
			Delete: func(ctx context.Context, api client.WithWatch, object client.Object, options ...client.DeleteOption) error {
				defer interrupt()
				return api.Delete(ctx, object, options...)
			},
			// Unlike the fake client, a real one sends nothing once its context has ended.
			Create: func(ctx context.Context, api client.WithWatch, object client.Object, options ...client.CreateOption) error {
				if err := ctx.Err(); err != nil {
					return err
				}
				return api.Create(ctx, object, options...)
			},
		}, plugin(), class("gpu", "system"))

		if err := r.PreDelete(ctx, driver); !errors.Is(err, context.Canceled) || !exists(t, r, class("gpu", "system")) {
			t.Errorf("the DeviceClass is gone, or the hook was not interrupted: %v", err)
		}
	})
}
