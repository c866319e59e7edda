package doctor

import (
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/protocol/drivername"
)

const (
	teamRefusal = "namespace team may use GPU shares, partitions by size and claims only if an administrator gives it the label apportion.dev/allow-claims=true"
	byPolicy    = "ValidatingAdmissionPolicy 'apportion-allowed-claims' with binding 'apportion-allowed-claims' denied request: "
	allowTeam   = "kubectl label --overwrite namespace team apportion.dev/allow-claims=true"
)

func labeledClass(counts string) *resourceapi.DeviceClass {
	return &resourceapi.DeviceClass{Name: drivername.Default, Annotations: map[string]string{
		"apportion.dev/claim-namespaces": "labeled", "apportion.dev/release-namespace": "system", "apportion.dev/requests": `{"counts":"` + counts + `"}`,
	}}
}

func TestNamespacesWithoutTheLabel(t *testing.T) {
	template := []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: new("abc.limits." + drivername.Default)}}
	count := []corev1.Container{{Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}}}}
	handwritten := []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: new("own")}}

	for name, test := range map[string]struct {
		counts, scheduler, templateClass string
		spec                             corev1.PodSpec
		want                             bool
	}{
		"a share":                       {spec: corev1.PodSpec{NodeName: "a", ResourceClaims: template}, want: true},
		"a handwritten template":        {spec: corev1.PodSpec{ResourceClaims: handwritten}, templateClass: drivername.Default, want: true},
		"another driver's template":     {spec: corev1.PodSpec{ResourceClaims: handwritten}, templateClass: "nic.example.com"},
		"refused at allocation":         {scheduler: byPolicy + teamRefusal, want: true},
		"no room":                       {scheduler: "0/2 nodes are available"},
		"a count":                       {spec: corev1.PodSpec{NodeName: "a", Containers: count}},
		"all counts, with a GPU pod":    {counts: "all", spec: corev1.PodSpec{Containers: count}, want: true},
		"all counts, without a GPU pod": {counts: "all"},
		"not labeled for counts":        {counts: "labeled", spec: corev1.PodSpec{Containers: count}},
	} {
		for _, allowed := range []string{"", "true", "false"} {
			s := newAPIServer(t)
			s.add("deviceclasses", labeledClass(test.counts))
			s.add("namespaces", &corev1.Namespace{Name: "team", Labels: map[string]string{"apportion.dev/allow-claims": allowed}})
			s.add("pods", &corev1.Pod{Namespace: "team", Name: "web", UID: "web", Spec: test.spec, Status: corev1.PodStatus{
				Conditions: []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: test.scheduler}},
			}})
			own := &resourceapi.ResourceClaimTemplate{Namespace: "team", Name: "own"}
			own.Spec.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: test.templateClass}}}
			s.add("resourceclaimtemplates", own)

			got := strings.Join(s.check("").Warnings, "\n")
			if strings.Contains(got, allowTeam) != (test.want && allowed == "") {
				t.Errorf("%s, with the label %q: got %q", name, allowed, got)
			}
		}
	}
}

func TestThePolicysRefusalShowsThatTheWebhookAnswers(t *testing.T) {
	for _, test := range []struct {
		pod, message string
		checked      bool
	}{
		{"apportion-doctor-x7k2p", byPolicy + teamRefusal, true},
		{"", `User "jo" cannot create resource "pods"`, false},
	} {
		client := fake.NewClientset(labeledClass(""))
		client.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(corev1.Resource("pods"), test.pod, errors.New(test.message))
		})

		c := &cluster{Client: client, Driver: drivername.Default}
		found, err := c.checkWebhookAnswers(t.Context())
		if (err == nil) != test.checked || len(found.Problems) > 0 {
			t.Errorf("%s: got %v and %v", test.message, found.Problems, err)
		}
	}
}
