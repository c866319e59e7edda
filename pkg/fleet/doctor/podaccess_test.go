package doctor

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestDoctorSaysWhenNodesNeedNotReadAllPods(t *testing.T) {
	annotated := func(name, key string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Name: name, Annotations: map[string]string{key: "true"}}
	}
	for _, test := range []struct {
		ofClass, ofPlugin string
		want              int
	}{
		{"apportion.dev/plugin-reads-all-pods", "apportion.dev/reads-as-node", 1},
		{"apportion.dev/plugin-reads-all-pods", "of-an-older-release", 0},
		{"has-no-such-right", "apportion.dev/reads-as-node", 0},
	} {
		c := &cluster{
			Options: newAPIServer(t).options(),
			classes: sharedList[resourceapi.DeviceClass]{items: []resourceapi.DeviceClass{{ObjectMeta: annotated("gpu.apportion.dev", test.ofClass)}}},
			plugins: []corev1.Pod{{ObjectMeta: annotated("a", "apportion.dev/reads-as-node")}, {ObjectMeta: annotated("b", test.ofPlugin)}},
		}
		if found, err := c.checkPodAccess(t.Context()); err != nil || len(found.Warnings) != test.want {
			t.Errorf("%+v: got the warnings %q and the error %v", test, found.Warnings, err)
		}
	}
}
