package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func serverWithClasses(t *testing.T) *apiServer {
	s := newAPIServer(t)
	for name, driver := range map[string]string{"gpus": "gpu.apportion.dev", "nics": "nic.example.com"} {
		s.add("deviceclasses", &resourceapi.DeviceClass{Name: name, Spec: resourceapi.DeviceClassSpec{
			Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `device.driver == "` + driver + `"`}}},
		}})
	}
	return s
}

func (s *apiServer) addRestoredClaim(namespace, name string) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{
		Namespace: namespace, Name: name, Annotations: map[string]string{"resource.kubernetes.io/pod-claim-name": "gpu"},
		Spec: resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{
			Requests: []resourceapi.DeviceRequest{{Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "gpus"}}},
		}},
	}
	s.add("resourceclaims", claim)
	return claim
}

func TestOnlyUnusedGeneratedClaimsForOurDevicesAreToBeDeleted(t *testing.T) {
	s := serverWithClasses(t)
	s.addRestoredClaim("team", "generated")
	s.addRestoredClaim("team", "extended").Annotations = map[string]string{"resource.kubernetes.io/extended-resource-claim": "true"}
	s.addRestoredClaim("team", "handwritten").Annotations = nil
	s.addRestoredClaim("team", "owned").OwnerReferences = []metav1.OwnerReference{{Kind: "Pod"}}
	s.addRestoredClaim("team", "allocated").Status.Allocation = &resourceapi.AllocationResult{}
	s.addRestoredClaim("team", "deleted").DeletionTimestamp = new(ago(0))
	s.addRestoredClaim("team", "nic").Spec.Devices.Requests[0].Exactly.DeviceClassName = "nics"
	for _, name := range []string{"in-spec", "in-status", "in-extended"} {
		s.addRestoredClaim("used", name)
	}
	s.add("pods", &corev1.Pod{
		Namespace: "used",
		Spec: corev1.PodSpec{ResourceClaims: []corev1.PodResourceClaim{
			{Name: "a", ResourceClaimName: new("in-spec")}, {Name: "b", ResourceClaimName: new("generated")}, {Name: "c", ResourceClaimTemplateName: new("gpu")},
		}},
		Status: corev1.PodStatus{
			Phase:                       corev1.PodSucceeded,
			ResourceClaimStatuses:       []corev1.PodResourceClaimStatus{{Name: "c", ResourceClaimName: new("in-status")}},
			ExtendedResourceClaimStatus: &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: "in-extended"},
		},
	})

	result := s.check("")
	if w := result.Warnings; len(w) != 1 || !strings.HasSuffix(w[0], "Delete them: kubectl delete resourceclaims -n team extended generated") || !result.Report().Ready {
		t.Errorf("the warnings are %q, and the report is %+v", w, result.Report())
	}

	s.forbidden = "pods"
	if w := strings.Join(s.check("").Warnings, "\n"); strings.Contains(w, "kubectl delete") {
		t.Errorf("without the pods, the warnings are:\n%s", w)
	}
}

func TestTheCommandsForALargeRestoreAreBounded(t *testing.T) {
	s := serverWithClasses(t)
	for i := range 30 * 200 {
		s.addRestoredClaim(fmt.Sprint("team-", i%30), fmt.Sprint("claim-", i))
	}

	w := s.check("").Warnings
	if len(w) != 11 || strings.Count(w[0], " claim-") != 50 || !strings.Contains(w[0], "first 50 of 200") || !strings.Contains(w[10], "such claims: 20.") {
		t.Errorf("the warnings are %q", w)
	}
}

func TestAGPUNodeWithoutANodeIsOnlyAWarning(t *testing.T) {
	s := newAPIServer(t)
	s.add("gpunodes", &fleet.GPUNode{Name: "gone"})

	result := s.check("")
	const command = "for node in gone; do kubectl delete resourceslices --field-selector spec.nodeName=$node; kubectl delete gpunode $node; done"
	if !result.Report().Ready || !slices.ContainsFunc(result.Warnings, func(w string) bool { return strings.HasSuffix(w, command) }) {
		t.Errorf("the warnings are %q, and the report is:\n%s", result.Warnings, result.Text())
	}
}
