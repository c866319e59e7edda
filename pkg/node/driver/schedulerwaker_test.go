package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/version"
	fakediscovery "k8s.io/client-go/discovery/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

func TestAPreparedShareWakesTheScheduler(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "l4")
	r.client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: "v1.37.2"}
	r.start()
	device := r.published(1)[0].Name
	before, err := r.driver.publisher.list(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	r.prepare(r.claimOf("first", device, "4Gi"))
	r.eventually("a slice is updated, in the same generation of its pool", func() bool {
		now, err := r.driver.publisher.list(t.Context())
		return err == nil && now.Items[0].Annotations[annotationWoken] != "" && now.Items[0].Spec.Pool == before.Items[0].Spec.Pool
	})
}

func TestWhenTheSchedulerIsWoken(t *testing.T) {
	t.Parallel()
	r := newRig(t, "l4")
	gpu := r.published(1)[0].Name
	view := r.active().waker.view

	// A share is the claim of a name, whose pod arrives after some seconds.
	type share struct {
		name   types.UID
		second int
	}
	for name, test := range map[string]struct {
		release, driver, memory string
		shares                  []share
		// want are the seconds at which a slice is written.
		want []int
	}{
		"an idle node":             {},
		"a burst":                  {shares: []share{{"a", 0}, {"b", 0}, {"c", 1}}, want: []int{2}},
		"a stream":                 {shares: []share{{"a", 0}, {"b", 3}, {"c", 11}, {"d", 13}, {"e", 60}}, want: []int{2, 12, 22, 62}},
		"a pod that is stuck":      {shares: []share{{"a", 0}, {"a", 200}, {"a", 400}}, want: []int{2}},
		"Kubernetes 1.36":          {release: "v1.36.8-eks-1", shares: []share{{"a", 0}}, want: []int{2}},
		"Kubernetes 1.38":          {release: "v1.38.0", shares: []share{{"a", 0}}},
		"a whole GPU":              {memory: "23034Mi", shares: []share{{"a", 0}}},
		"another driver's devices": {driver: "nic.example.com", shares: []share{{"a", 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := fake.NewSimpleClientset(&resourceapi.ResourceSlice{Name: "slice"})
				client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: cmp.Or(test.release, "v1.37.2")}
				start := time.Now()
				written := make(chan int, 10)
				client.PrependReactor("update", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
					written <- int(time.Since(start).Seconds())
					return false, nil, nil
				})

				waker := newSchedulerWaker(inputs{Client: client, config: r.config, publisher: newPublisher(r.config, client), view: view})
				ctx, stop := context.WithTimeout(t.Context(), time.Hour)
				defer stop()
				for _, s := range test.shares {
					claim := &resourceapi.ResourceClaim{UID: s.name}
					claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{
						Driver: cmp.Or(test.driver, r.config.DriverName), Device: gpu, ShareID: &s.name,
						ConsumedCapacity: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse(cmp.Or(test.memory, "4Gi"))},
					}}}}
					time.AfterFunc(time.Duration(s.second)*time.Second, func() { waker.note(claim) })
				}
				waker.run(ctx)

				close(written)
				var got []int
				for second := range written {
					got = append(got, second)
				}
				if !slices.Equal(got, test.want) {
					t.Errorf("slices were written after %v seconds, want %v", got, test.want)
				}
			})
		})
	}
}

func TestAWakeDoesNotFailThePublication(t *testing.T) {
	// The stored slice has the resource version 2, and the helper still has version 1 of generation 1.
	for generation, wantConflict := range map[int64]bool{1: false, 2: true} {
		t.Run(fmt.Sprint("generation ", generation), func(t *testing.T) {
			client := fake.NewSimpleClientset(&resourceapi.ResourceSlice{Name: "slice", ResourceVersion: "2", Generation: generation})
			client.PrependReactor("update", "resourceslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
				slice := action.(clienttesting.UpdateAction).GetObject().(*resourceapi.ResourceSlice)
				return slice.ResourceVersion != "2", nil, apierrors.NewConflict(resourceapi.Resource("resourceslices"), slice.Name, errors.New("changed"))
			})

			update := &resourceapi.ResourceSlice{Name: "slice", ResourceVersion: "1", Generation: 1}
			update.Spec.Devices = []resourceapi.Device{{Name: "gpu-0"}}
			stored, err := observedClient{client, &sliceWrites{}}.ResourceV1().ResourceSlices().Update(t.Context(), update, metav1.UpdateOptions{})
			if apierrors.IsConflict(err) != wantConflict || (!wantConflict && len(stored.Spec.Devices) != 1) {
				t.Errorf("got %v and %v", stored, err)
			}
		})
	}
}

func TestAFailedWakeIsTriedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, "l4")
	gpu := r.published(1)[0].Name
	view := r.active().waker.view

	// The API server fails requests of one kind for the first five seconds.
	for _, verb := range []string{"get", "list", "update"} {
		synctest.Test(t, func(t *testing.T) {
			client := fake.NewSimpleClientset(&resourceapi.ResourceSlice{Name: "slice"})
			client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: "v1.37.2"}
			start := time.Now()
			woken := 0
			client.PrependReactor("*", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
				if action.GetVerb() == verb && time.Since(start) < 5*time.Second {
					return true, nil, apierrors.NewServiceUnavailable("restarting")
				}
				if action.GetVerb() == "update" {
					woken++
				}
				return false, nil, nil
			})

			claim := &resourceapi.ResourceClaim{UID: "a"}
			claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{
				Driver: r.config.DriverName, Device: gpu, ShareID: new(types.UID("a")),
				ConsumedCapacity: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("4Gi")},
			}}}}
			waker := newSchedulerWaker(inputs{Client: client, config: r.config, publisher: newPublisher(r.config, client), view: view})
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			waker.note(claim)
			waker.run(ctx)

			if woken != 1 {
				t.Errorf("after a failed %s, the scheduler was woken %d times within a minute, want once", verb, woken)
			}
		})
	}
}
