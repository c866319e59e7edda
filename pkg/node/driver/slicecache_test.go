package driver

import (
	"reflect"
	"testing"
	"testing/synctest"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
)

func TestTheHelperSharesDevicesWithTheModelAndStillSeesEdits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		model := devicemodel.Build(inventory.Node{GPUs: []inventory.GPU{
			{UUID: "GPU-4f3a1b20-0000-4000-8000-000000000001"}, {UUID: "GPU-4f3a1b21-0000-4000-8000-000000000001"},
		}}, devicemodel.Policy{})
		var d Driver
		d.seen.Store(newSeenView(follow.View{Model: model}))
		ours, edited := model.Devices[0].API, *model.Devices[1].API.DeepCopy()
		delete(edited.Attributes, devicemodel.AttributeUUID)
		stored := &resourceapi.ResourceSlice{
			ObjectMeta: metav1.ObjectMeta{Name: "slice"},
			Spec:       resourceapi.ResourceSliceSpec{Devices: []resourceapi.Device{*ours.DeepCopy(), edited, {Name: "unknown"}}},
		}
		client := transformingClient{fake.NewSimpleClientset(), d.deduplicate}.ResourceV1().ResourceSlices()
		watch, err := client.Watch(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer watch.Stop()
		if _, err := client.Create(t.Context(), stored, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		list, err := client.List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		watched := (<-watch.ResultChan()).Object.(*resourceapi.ResourceSlice)
		for how, got := range map[string][]resourceapi.Device{"listed": list.Items[0].Spec.Devices, "watched": watched.Spec.Devices} {
			if !reflect.DeepEqual(got, stored.Spec.Devices) {
				t.Errorf("%s devices are %v, want %v", how, got, stored.Spec.Devices)
			} else if reflect.ValueOf(got[0].Attributes).Pointer() != reflect.ValueOf(ours.Attributes).Pointer() {
				t.Errorf("the %s device has a copy of the model's attributes", how)
			}
		}
		// Nobody reads this event. synctest fails if a goroutine is left with it.
		if err := client.Delete(t.Context(), "slice", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
	})
}
