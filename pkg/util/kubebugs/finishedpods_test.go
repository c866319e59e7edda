package kubebugs

import (
	"regexp"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// The sizes of the cache are those in the claim controller's source.
func TestFinishedPodsAreNamedFromHalfOfTheCache(t *testing.T) {
	for _, test := range []struct {
		release string
		pods    int
		want    string
	}{
		{"v1.36.5", 48, "^$"},
		{"v1.36.5-eks-1", 49, `^50 finished .*\(49 in namespace sweep, 1 in namespace lab\).* about 100 `},
		{"v1.37.2", 498, "^$"},
		{"v1.37.2", 1200, "about 1000 "},
		{"v1.38.0", 1200, "^$"},
		{"", 1200, "^$"},
	} {
		finished := FinishedPods{"lab": 1}
		add := func(phase corev1.PodPhase, claim corev1.PodResourceClaim) {
			pod := &corev1.Pod{Spec: corev1.PodSpec{ResourceClaims: []corev1.PodResourceClaim{claim}}, Status: corev1.PodStatus{Phase: phase}}
			pod.Namespace = "sweep"
			finished.Add(pod)
		}
		for range test.pods {
			add(corev1.PodFailed, corev1.PodResourceClaim{ResourceClaimTemplateName: new("share")})
			add(corev1.PodRunning, corev1.PodResourceClaim{ResourceClaimTemplateName: new("share")})
			add(corev1.PodSucceeded, corev1.PodResourceClaim{ResourceClaimName: new("own")})
		}

		if got := finished.Warning(test.release); !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%+v: the warning is %q", test, got)
		}
	}
}
