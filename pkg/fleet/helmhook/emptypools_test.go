package helmhook

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestAnUpgradeThatWouldHaltClusterAutoscaler(t *testing.T) {
	for _, test := range []struct {
		namespace, nodeWithPool string
		refused                 bool
	}{
		{"kube-system", "cpu", true},
		{"openshift-machine-api", "cpu", true},
		{"tenant", "cpu", false},
		{"kube-system", "gpu", false},
	} {
		cpu := &fleet.GPUNode{ObjectMeta: metav1.ObjectMeta{Name: "cpu"}}
		cpu.Status.Conditions = []metav1.Condition{fleet.NoGPUs.Condition(fleet.StageHardware, metav1.ConditionFalse, "")}
		pool := &resourceapi.ResourceSlice{ObjectMeta: metav1.ObjectMeta{Name: "pool", OwnerReferences: []metav1.OwnerReference{{Kind: "Node", Name: test.nodeWithPool}}}}
		r := newRelease(t, interceptor.Funcs{}, cpu, &fleet.GPUNode{ObjectMeta: metav1.ObjectMeta{Name: "gpu"}}, pool)
		r.ConfigMaps = fake.NewClientset(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: test.namespace, Name: "cluster-autoscaler-status"}}).CoreV1()

		err := r.refuseToHaltScaling(t.Context(), []string{driver})
		if (err != nil) != test.refused || (test.refused && !strings.Contains(text(err), "without GPUs (cpu)")) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
