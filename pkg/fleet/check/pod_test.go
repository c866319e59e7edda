package check

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestThePodFollowsThePluginButNotItsPrivileges(t *testing.T) {
	n := nodeWith("a", h100(1))
	n.plugin.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "registry"}}
	n.plugin.Spec.Tolerations = []corev1.Toleration{{Key: "sku"}}
	pod := newPod(Share, target{n, n.devices}, "p", time.Minute)
	spec, c := pod.Spec, pod.Spec.Containers[0]
	if pod.Namespace != "system" || c.Image != "example.com/apportion:1" || spec.ImagePullSecrets[0].Name != "registry" || spec.Tolerations[0].Key != "sku" {
		t.Errorf("the pod is not like the plugin's: %+v", pod)
	}
	if !*spec.SecurityContext.RunAsNonRoot || *spec.SecurityContext.RunAsUser == 0 || len(spec.Volumes) > 0 || c.SecurityContext.Privileged != nil || *spec.AutomountServiceAccountToken {
		t.Errorf("the pod has privileges: %+v", spec)
	}
	// A quarter and three eighths of 81559 MiB, in whole MiB of an eighth.
	if want := []string{"--hold", "--allocate=21378367488", "--allocate=32067551232"}; !slices.Equal(c.Args, want) {
		t.Errorf("the arguments are %q, want %q", c.Args, want)
	}

	n.plugin.Annotations = map[string]string{"openshift.io/scc": "privileged"}
	if user := newPod(Share, target{n, n.devices}, "p", time.Minute).Spec.SecurityContext.RunAsUser; user != nil {
		t.Errorf("on OpenShift the pod asks for user %d", *user)
	}
}

func TestClaims(t *testing.T) {
	n := nodeWith("a", h100(1), h100(2), small(1))
	type asked struct {
		Class, Selector, Config string
		Amounts                 map[string]string
	}
	both := `device.attributes["gpu.example.com"].uuid in ["GPU-` + uuidOf(1) + `", "GPU-` + uuidOf(2) + `"]`
	const config = `{"kind":"GPUConfig","apiVersion":"resource.apportion.dev/v1alpha1",`
	for feature, want := range map[Feature]asked{
		WholeGPU: {Class: "gpu.example.com", Selector: both},
		Partition: {
			Class:    "mig.example.com",
			Selector: `device.attributes["gpu.example.com"].parentUUID in ["GPU-` + uuidOf(1) + `"] && device.attributes["gpu.example.com"].profile == "1g.10gb"`,
		},
		Share: {"gpu.example.com", both, config + `"memory":{"enforcement":"Required"}}`, map[string]string{"memory": "40776Mi", "shares": "48"}},
		MPS:   {"gpu.example.com", both, config + `"sharing":{"mps":{"enforcement":"Required","activeThreadPercentage":50}}}`, nil},
	} {
		where, _ := choose(feature, []*node{n}, nil)
		claim, err := newClaim(feature, *where, &corev1.Pod{Name: "p", UID: "uid"})
		if err != nil {
			t.Fatal(err)
		}
		request := claim.Spec.Devices.Requests[0].Exactly
		got := asked{Class: request.DeviceClassName, Selector: request.Selectors[0].CEL.Expression}
		for _, c := range claim.Spec.Devices.Config {
			got.Config += string(c.Opaque.Parameters.Raw)
		}
		if request.Capacity != nil {
			got.Amounts = map[string]string{}
			for name, amount := range request.Capacity.Requests {
				got.Amounts[string(name)] = amount.String()
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || claim.OwnerReferences[0].UID != "uid" {
			t.Errorf("%s, owned by %v (-want +got):\n%s", feature, claim.OwnerReferences, diff)
		}
	}
}

// A claim without amounts would get one replica: beside others, and under MPS with a part of the compute.
func TestTheCheckTakesAllReplicas(t *testing.T) {
	replicas := func(d *resourceapi.Device) {
		d.AllowMultipleAllocations = new(true)
		d.Capacity["shares"] = resourceapi.DeviceCapacity{Value: resource.MustParse("4")}
		d.Capacity["memory"] = resourceapi.DeviceCapacity{Value: d.Capacity["memory"].Value, RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: new(resource.MustParse("0"))}}
	}
	n := nodeWith("a", h100(1, replicas), small(1, replicas))
	for feature, want := range map[Feature]string{WholeGPU: "0", Partition: "0", Share: "40776Mi", MPS: "0", Metrics: "0"} {
		where, _ := choose(feature, []*node{n}, nil)
		amounts, _ := demands(feature, testDriver, where.devices[0])
		if shares, memory := amounts["shares"], amounts["memory"]; shares.Value() != 4 || memory.String() != want {
			t.Errorf("%s asks for %s shares and %s of memory, want 4 and %s", feature, &shares, &memory, want)
		}
	}

	byCount := nodeWith("a", h100(1, replicas, func(d *resourceapi.Device) { delete(d.Capacity, "memory") }))
	if where, row := choose(Share, []*node{byCount}, nil); where != nil || !strings.Contains(row.Measured, "shared by count") {
		t.Errorf("without memory the row of a share is %+v", row)
	}
}
