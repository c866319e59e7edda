package live

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/api/resource/v1beta2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

func TestTheTaintRulesOfKubernetes136AreListedAndWatched(t *testing.T) {
	rule := &v1beta2.DeviceTaintRule{Name: "repair"}
	rule.Spec.DeviceSelector = &v1beta2.DeviceTaintSelector{Pool: new("a"), Device: new("gpu-0")}
	rule.Spec.Taint = v1beta2.DeviceTaint{Key: "k", Value: "v", Effect: v1beta2.DeviceTaintEffectNoSchedule}
	client := fake.NewClientset(rule)
	missing := apierrors.NewNotFound(resourceapi.Resource("devicetaintrules"), "")
	client.PrependReactor("list", "devicetaintrules", func(a clienttesting.Action) (bool, runtime.Object, error) {
		return a.GetResource().Version == "v1", nil, missing
	})
	client.PrependWatchReactor("devicetaintrules", func(a clienttesting.Action) (bool, watch.Interface, error) {
		return a.GetResource().Version == "v1", nil, missing
	})

	o, err := Read(t.Context(), client)
	if err != nil || len(o.TaintRules) != 1 {
		t.Fatalf("%v, %v", o, err)
	}
	if spec := o.TaintRules[0].Spec; *spec.DeviceSelector.Pool != "a" || *spec.DeviceSelector.Device != "gpu-0" || spec.Taint.Value != "v" || spec.Taint.Effect != "NoSchedule" {
		t.Errorf("the rule is %v", spec)
	}

	events, err := taintRules{client}.Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer events.Stop()
	if err := client.ResourceV1beta2().DeviceTaintRules().Delete(t.Context(), "repair", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if got, is := (<-events.ResultChan()).Object.(*resourceapi.DeviceTaintRule); !is || got.Name != "repair" {
		t.Errorf("the watch gives %v", got)
	}
}
