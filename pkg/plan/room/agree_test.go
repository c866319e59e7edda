package room_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// explain, the map and preemption all ask this search.
func TestWhoIsEvictedForWhom(t *testing.T) {
	gpu := plantest.GPUs(1)
	tolerant := plantest.GPUs(1)
	tolerant[0].Exactly.Tolerations = []resourceapi.DeviceToleration{{Operator: resourceapi.DeviceTolerationOpExists}}
	disk := func(provisioner string) func(*simulate.Input) {
		return func(in *simulate.Input) {
			name := metav1.ObjectMeta{Namespace: "default", Name: "disk"}
			in.StorageClasses = []*storagev1.StorageClass{{ObjectMeta: name, Provisioner: provisioner, VolumeBindingMode: new(storagev1.VolumeBindingWaitForFirstConsumer)}}
			in.VolumeClaims = []*corev1.PersistentVolumeClaim{{ObjectMeta: name, Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &name.Name}}}
			podNamed(in, "urgent").Spec.Volumes = []corev1.Volume{{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name.Name}}}
		}
	}

	pods := []plantest.Pod{{Name: "tolerant", Wants: tolerant, Priority: -20}, {Name: "ordinary", Wants: gpu, Priority: 50}}
	urgent := plantest.Pod{Wants: gpu}
	checkExamples(t, evictionOf, []example{
		{name: "not one that would come back", nodes: nodesWith(2), pods: pods, urgent: urgent, want: "a: ordinary"},
		{name: "which is said", pods: pods[:1], urgent: urgent, want: "Kept a tolerant ToleratesHold"},
		{name: "for a new cloud disk", pods: pods[1:], urgent: urgent, edit: disk("ebs.csi.aws.com"), want: "a: ordinary"},
		{
			name: "not for a local one", pods: pods[1:], urgent: urgent, edit: disk("kubernetes.io/no-provisioner"),
			want: "Doubtful its PersistentVolumeClaim disk is not bound, and it is not known on which nodes it can be",
		},
	})
}
