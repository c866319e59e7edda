package helmhook

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

func TestTheChangeToLabeledWaitsForEachNamespaceWithClaims(t *testing.T) {
	devices := func(class string) resourceapi.ResourceClaimSpec {
		request := resourceapi.DeviceRequest{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: class}}
		return resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: []resourceapi.DeviceRequest{request}}}
	}
	claimIn := func(namespace, class string) *resourceapi.ResourceClaim {
		return &resourceapi.ResourceClaim{Namespace: namespace, Name: "gpu", Spec: devices(class)}
	}
	templateIn := func(namespace, class string) *resourceapi.ResourceClaimTemplate {
		return &resourceapi.ResourceClaimTemplate{Namespace: namespace, Name: "gpu", Spec: resourceapi.ResourceClaimTemplateSpec{Spec: devices(class)}}
	}

	count := claimIn("team", driver)
	count.Annotations = map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}
	monitor := claimIn("team", driver)
	monitor.Spec.Devices.Requests[0].Exactly.AdminAccess = new(true)

	// The scheduler's claim is the same for a count and for a class that a pod names.
	podWith := func(limit corev1.ResourceName, phase corev1.PodPhase) *corev1.Pod {
		pod := &corev1.Pod{Namespace: "team", Name: "train", Status: corev1.PodStatus{Phase: phase}}
		pod.Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{limit: resource.MustParse("1")}}}}
		return pod
	}
	const byName = "deviceclass.resource.kubernetes.io/"

	// The choice of release 0.15.0 is empty.
	const notInstalled = "none"
	for _, test := range []struct {
		name, choice string
		rollback     bool
		objects      []client.Object
		want         string
	}{
		{name: "a claim", objects: []client.Object{claimIn("team", driver)}, want: "team"},
		{name: "from all", choice: "all", objects: []client.Object{claimIn("team", driver)}, want: "team"},
		{name: "a template", objects: []client.Object{templateIn("team", "share."+driver)}, want: "team"},
		{name: "the site's class", objects: []client.Object{templateIn("team", "fast")}, want: "team"},
		{name: "a mistyped label", objects: []client.Object{claimIn("typo", driver), claimIn("team", driver)}, want: "team typo"},
		{name: "allowed", objects: []client.Object{claimIn("allowed", driver)}},
		{name: "denied", objects: []client.Object{claimIn("denied", driver)}},
		{name: "our namespace", objects: []client.Object{claimIn("system", driver)}},
		{name: "a terminating namespace", objects: []client.Object{claimIn("ending", driver)}},
		{name: "a deleted namespace", objects: []client.Object{claimIn("gone", driver)}},
		{name: "a class in the limits", objects: []client.Object{count, podWith(byName+driver, corev1.PodRunning)}, want: "team"},
		{name: "a class in the limits of a finished pod", objects: []client.Object{podWith(byName+driver, corev1.PodSucceeded)}},
		{name: "another driver's class in the limits", objects: []client.Object{podWith(byName+"nic.example.com", corev1.PodRunning)}},
		{name: "a plain count", objects: []client.Object{count, podWith("nvidia.com/gpu", corev1.PodRunning)}},
		{name: "admin access", objects: []client.Object{monitor}},
		{name: "another driver", objects: []client.Object{claimIn("team", "nic.example.com"), templateIn("team", "gpu.nvidia.com")}},
		{name: "labeled already", choice: "labeled", objects: []client.Object{claimIn("team", driver)}},
		{name: "the first sync", choice: notInstalled, objects: []client.Object{claimIn("team", driver)}},
		{name: "a rollback", rollback: true, objects: []client.Object{claimIn("team", driver)}},
	} {
		t.Run(test.name, func(t *testing.T) {
			class := &resourceapi.DeviceClass{Name: driver, Annotations: map[string]string{"apportion.dev/claim-namespaces": test.choice}}
			if test.choice != notInstalled {
				class.Labels = ours(componentPlugin)
			}
			fast := &resourceapi.DeviceClass{Name: "fast"}
			fast.Spec.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `device.driver == "` + driver + `"`}}}

			objects := append(test.objects, class, fast,
				&corev1.Namespace{Name: "team"},
				&corev1.Namespace{Name: "system"},
				&corev1.Namespace{Name: "ending", DeletionTimestamp: new(metav1.Now()), Finalizers: []string{"example.com/wait"}})
			for name, value := range map[string]string{"allowed": "true", "denied": "false", "typo": "yes"} {
				objects = append(objects, &corev1.Namespace{Name: name, Labels: map[string]string{"apportion.dev/allow-claims": value}})
			}
			r := newRelease(t, interceptor.Funcs{}, objects...)
			target := plain()
			target.RestrictsClaims = !test.rollback

			err := r.PreUpgrade(t.Context(), target, secondRevision)
			if test.want == "" {
				must(t, err)
				return
			}

			if want := ": kubectl label --overwrite namespace " + test.want + " apportion.dev/allow-claims=true"; !strings.HasSuffix(text(err), want) {
				t.Errorf("error %v, want one that ends in %q", err, want)
			}
			if originOfCRD(t, r) != "" {
				t.Error("the refused upgrade has applied the CRDs")
			}
		})
	}
}
