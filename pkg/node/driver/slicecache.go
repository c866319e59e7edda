package driver

import (
	"context"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	resourceclient "k8s.io/client-go/kubernetes/typed/resource/v1"
	"k8s.io/client-go/util/watchlist"
)

// deduplicate returns an equal slice that uses the model's memory for the devices that are unchanged
// since they were published. The helper's informer would otherwise keep a copy of its own, which takes
// 1.8 MB on a node of 8 H100. Like all objects of an informer, the result must not be modified.
func (d *Driver) deduplicate(slice resourceapi.ResourceSlice) resourceapi.ResourceSlice {
	model := d.seen.Load().Model
	slice.Spec.Devices = slices.Clone(slice.Spec.Devices)
	for i := range slice.Spec.Devices {
		stored := &slice.Spec.Devices[i]
		if ours, ok := model.Device(stored.Name); ok && equality.Semantic.DeepEqual(stored, &ours.API) {
			*stored = ours.API
		}
	}
	return slice
}

type sliceTransform func(resourceapi.ResourceSlice) resourceapi.ResourceSlice

// transformingClient transforms the ResourceSlices that are listed and watched. It stands in for
// SharedInformer.SetTransform, for which the helper has no option.
type transformingClient struct {
	kubernetes.Interface
	transform sliceTransform
}

func (c transformingClient) IsWatchListSemanticsUnSupported() bool {
	return watchlist.DoesClientNotSupportWatchListSemantics(c.Interface)
}

func (c transformingClient) ResourceV1() resourceclient.ResourceV1Interface {
	return transformingGroup{c.Interface.ResourceV1(), c.transform}
}

type transformingGroup struct {
	resourceclient.ResourceV1Interface
	transform sliceTransform
}

func (g transformingGroup) ResourceSlices() resourceclient.ResourceSliceInterface {
	return transformingSlices{g.ResourceV1Interface.ResourceSlices(), g.transform}
}

type transformingSlices struct {
	resourceclient.ResourceSliceInterface
	transform sliceTransform
}

func (s transformingSlices) List(ctx context.Context, options metav1.ListOptions) (*resourceapi.ResourceSliceList, error) {
	list, err := s.ResourceSliceInterface.List(ctx, options)
	if err != nil {
		return nil, err
	}
	for i, slice := range list.Items {
		list.Items[i] = s.transform(slice)
	}
	return list, nil
}

func (s transformingSlices) Watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	w, err := s.ResourceSliceInterface.Watch(ctx, options)
	if err != nil {
		return nil, err
	}
	return drainedWatch{watch.Filter(w, func(event watch.Event) (watch.Event, bool) {
		if slice, ok := event.Object.(*resourceapi.ResourceSlice); ok {
			event.Object = new(s.transform(*slice))
		}
		return event, true
	})}, nil
}

// drainedWatch waits for the goroutine of watch.Filter, which would block forever on an event
// that nobody reads.
type drainedWatch struct{ watch.Interface }

func (w drainedWatch) Stop() {
	w.Interface.Stop()
	for range w.ResultChan() {
	}
}
