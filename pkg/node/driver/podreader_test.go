package driver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestTheStatusSaysWhetherAShareHasTheLibrary(t *testing.T) {
	library := filepath.Join(t.TempDir(), "library.so")
	if err := os.WriteFile(library, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for name, test := range map[string]struct {
		// unknown has the pod appear just before its Prepare, and not in time for the cache.
		withoutOwnership, unknown bool
		annotation, mount         string
		reason, message           string
	}{
		"default":             {reason: "LimitedByLibrary", message: "8492417024 bytes"},
		"declined":            {annotation: "false", reason: "NotSupported", message: "pod first declines it"},
		"declined at once":    {annotation: "false", unknown: true, reason: "NotSupported", message: "pod first declines it"},
		"a volume at /etc":    {mount: "/etc", reason: "NotSupported", message: "mounts a volume at /etc"},
		"without permissions": {withoutOwnership: true, reason: "NotSupported", message: "may not read pods"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigConfigured(t, nil, func(c *Config) {
				c.MemoryLibraryPath = library
				c.Ownership = !test.withoutOwnership
			}, "a100-sxm4-40gb")
			share := r.claimOf("first", r.published(1)[0].Name, "8Gi")

			pod := &corev1.Pod{Namespace: "team", Name: "first", UID: types.UID("pod")}
			pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &share.Name}}
			pod.Spec.Containers = []corev1.Container{{
				Name: "main", Resources: corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "gpu"}}},
				VolumeMounts: []corev1.VolumeMount{{MountPath: "/dev/shm"}, {MountPath: test.mount}},
			}}
			if test.annotation != "" {
				pod.Annotations = map[string]string{"apportion.dev/memory-library": test.annotation}
			}
			// The cache drops the pods of other nodes, while the fake client lists them.
			if !test.unknown {
				pod.Spec.NodeName = r.config.NodeName
			}
			if _, err := r.client.CoreV1().Pods("team").Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}

			claims := r.client.ResourceV1().ResourceClaims("team")
			read := func() *resourceapi.ResourceClaim {
				claim, err := claims.Get(t.Context(), share.Name, metav1.GetOptions{})
				if err != nil {
					t.Fatal(err)
				}
				return claim
			}
			claim := read()
			claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: pod.Name, UID: pod.UID}}
			if _, err := claims.Update(t.Context(), claim, metav1.UpdateOptions{}); err != nil {
				t.Fatal(err)
			}

			if got := r.prepare(share)["first"].Error; got != "" {
				t.Fatal(got)
			}
			r.eventually("the claim has a status", func() bool { return len(read().Status.Devices) == 1 })
			got := meta.FindStatusCondition(read().Status.Devices[0].Conditions, "MemoryEnforced")
			if got == nil || got.Reason != test.reason || !strings.Contains(got.Message, test.message) {
				t.Errorf("got the condition %+v, want %s with %q", got, test.reason, test.message)
			}
		})
	}
}
