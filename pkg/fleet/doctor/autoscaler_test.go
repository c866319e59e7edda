package doctor

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestNodesWithoutGPUsUnderClusterAutoscaler(t *testing.T) {
	const status = "cluster-autoscaler-status"
	for name, test := range map[string]struct {
		change func(*apiServer)
		warns  bool
	}{
		"cluster-autoscaler runs": {func(*apiServer) {}, true},
		"it does not run":         {func(s *apiServer) { s.missing = status }, false},
		"it runs elsewhere": {func(s *apiServer) {
			s.missing = status
			s.objects["configmaps"] = []runtime.Object{&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "scaler", Name: status}}}
		}, true},
		"the node has no pool":        {func(s *apiServer) { s.objects["resourceslices"] = nil }, false},
		"its status is forbidden":     {func(s *apiServer) { s.forbidden = status }, false},
		"the kubelet plugin has left": {func(s *apiServer) { s.objects["pods"] = s.objects["pods"][:1] }, false},
	} {
		s := newAPIServer(t)
		b := &s.objects["gpunodes"][1].(*fleet.GPUNode).Status
		*b = fleet.GPUNodeStatus{Conditions: []metav1.Condition{
			fleet.NoGPUs.Condition(fleet.StageHardware, metav1.ConditionFalse, ""), fleet.InOrder.Condition(fleet.StagePlugin, metav1.ConditionTrue, ""),
		}}
		b.Summarize()
		s.objects["resourceslices"] = append(s.objects["resourceslices"], &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{NodeName: new("b")}})
		test.change(s)

		result := s.check("")
		warnings := strings.Join(result.Warnings, "\n")
		if strings.Contains(warnings, "cluster-autoscaler") != test.warns {
			t.Errorf("%s: the warnings are %q", name, warnings)
		}
		if test.warns && (!result.Report().Ready || !strings.Contains(warnings, "such as b,")) {
			t.Errorf("%s: ready is %t, and the warnings are %q", name, result.Report().Ready, warnings)
		}
	}
}
