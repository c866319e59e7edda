package memoryquota

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/products"
)

const seventh = `device.attributes["GPUS"].profile == "1g.10gb"`

func selecting(t *testing.T, class, selector string) *resourceapi.ResourceClaim {
	return decode[resourceapi.ResourceClaim](t, fmt.Sprintf("spec: {devices: {requests: [{name: a, exactly: {deviceClassName: %s, selectors: [{cel: {expression: %q}}]}}]}}", class, selector))
}

func TestOnlyAnEqualityIsPricedByItsProfile(t *testing.T) {
	const mig = "mig.apportion.dev"
	p := prices{installation(t), 80 << 30, 80 << 30}
	for _, test := range []struct {
		class, selector string
		want            int64
	}{
		{mig, seventh, 10},
		{mig, "device.attributes['GPUS']['profile']=='3g.40gb'\n", 40},
		{"seventh", "true", 10},
		{"either", "true", 80},
		{mig, strings.Replace(seventh, "==", "!=", 1), 80},
		{mig, seventh + " || true", 80},
		{mig, "true ||\n" + seventh, 80},
		{mig, "true // " + seventh, 80},
		{mig, "!(" + seventh + ")", 80},
		{mig, seventh + " == false", 80},
		{mig, strings.Replace(seventh, "GPUS", "other.example.com", 1), 80},
	} {
		// With sharing off, the allocation names no memory.
		claim := selecting(t, test.class, test.selector)
		for _, got := range []cost{p.of(claim), p.of(allocated(claim, ""))} {
			if got.bytes != test.want<<30 {
				t.Errorf("%+v costs %s", test, quantity(got.bytes))
			}
		}
	}
}

func TestNoProfileCostsLessThanItsSize(t *testing.T) {
	p := prices{installation: installation(t)}
	for _, product := range products.All() {
		if product.MIG == nil {
			continue
		}
		for _, profile := range product.MIG.Profiles {
			price := p.of(selecting(t, "mig.apportion.dev", strings.Replace(seventh, "1g.10gb", profile.Name, 1))).bytes >> 20
			if size := int64(profile.MemoryMiB); price < size || price/8*7 > size {
				t.Errorf("%s of %s has %d MiB, and costs %d", profile.Name, product.Name, size, price)
			}
		}
	}
}

func ofPod(t *testing.T, pod, entry, memory string) *resourceapi.ResourceClaim {
	claim := fromLimit(t, types.UID(pod+entry), "gpu-memory: "+memory)
	claim.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: entry}
	claim.OwnerReferences = []metav1.OwnerReference{{Kind: "Pod", Name: pod, UID: types.UID(pod), Controller: new(true)}}
	return claim
}

func TestARestoredClaimIsFreeUntilItIsAllocated(t *testing.T) {
	orphan := at("1", ofPod(t, "old", "gpu", "19Gi"))
	orphan.OwnerReferences = nil
	n := &namespace{T: t, quota: quotaOf(t, "10Gi", ""), claims: []*resourceapi.ResourceClaim{orphan}}
	n.wantUse("0")
	n.admit(allocated(orphan, "19Gi"), "exceeded")
}

func TestARefusalNamesTheLargestHolders(t *testing.T) {
	own := allocated(fromLimit(t, "own", "gpu-memory: 3Gi"), "3Gi")
	own.Name = "own"
	n := &namespace{T: t, quota: quotaOf(t, "40Gi", ""), claims: []*resourceapi.ResourceClaim{
		ofPod(t, "tiny", "a", "1Gi"), own, allocated(ofPod(t, "two", "a", "2Gi"), "2Gi"), allocated(ofPod(t, "two", "b", "2Gi"), "2Gi"), ofPod(t, "stuck", "a", "24Gi"),
	}}
	n.admit(ofPod(t, "new", "a", "16Gi"), `largest holders: pod stuck \(24Gi, pending\), pod two \(4Gi\), claim own \(3Gi\)$`)
	n.admit(allocated(n.claims[0], "39Gi"), `largest holders: pod two \(4Gi\), claim own \(3Gi\)$`)
}

func TestAPodWithOneOfItsTwoClaimsIsWokenForTheOther(t *testing.T) {
	first := ofPod(t, "p", "a", "10Gi")
	templates := func(string) *resourceapi.ResourceClaimTemplate {
		return &resourceapi.ResourceClaimTemplate{Spec: resourceapi.ResourceClaimTemplateSpec{Spec: first.Spec}}
	}
	accounts := []*Account{Open(installation(t), quotaOf(t, "20Gi", ""), []*resourceapi.ResourceClaim{first}, nil, noon)}

	// No annotation that a user or release 0.8.0 writes keeps it waiting.
	for _, value := range []string{"", "1767268800000", "9999999999999-1", "1767268800000-0", "1-99"} {
		pod := decode[corev1.Pod](t, "{metadata: {uid: p}, spec: {resourceClaims: [{name: a, resourceClaimTemplateName: t}, {name: b, resourceClaimTemplateName: t}]}}")
		pod.Annotations = map[string]string{RetryAnnotation: value}
		woken := false
		Wake(accounts, []*corev1.Pod{pod}, templates, noon, func(*corev1.Pod, string) bool {
			woken = true
			return true
		})
		if !woken {
			t.Errorf("with the annotation %q, it was not woken", value)
		}
	}
}

func TestARequestForSeveralSharesCostsItsDevice(t *testing.T) {
	const partition = "mig.apportion.dev, selectors: [{cel: {expression: '" + seventh + "'}}]"
	p := prices{installation(t), 80 << 30, 80 << 30}
	for _, test := range []struct{ class, requests, allocated, want string }{
		{"GPUS", "memory: 2Gi, shares: 1", "2Gi", "2Gi 2Gi"},
		{"GPUS", "memory: 2Gi, shares: 2", "2Gi", "80Gi 80Gi"},
		{"GPUS", "GPUS/memory: 2Gi, GPUS/shares: 81559", "2Gi", "80Gi 80Gi"},
		{"GPUS", "memory: 90Gi, shares: 2", "90Gi", "90Gi 90Gi"},
		{"GPUS", "shares: 2", "16Gi", "80Gi 16Gi"},
		{partition, "memory: 2Gi, shares: 2", "2Gi", "10Gi 10Gi"},
	} {
		claim := decode[resourceapi.ResourceClaim](t, fmt.Sprintf("spec: {devices: {requests: [{name: a, exactly: {deviceClassName: %s, capacity: {requests: {%s}}}}]}}", test.class, test.requests))
		if got := fmt.Sprint(quantity(p.of(claim).bytes), quantity(p.of(allocated(claim, test.allocated)).bytes)); got != test.want {
			t.Errorf("before and after its allocation, a request for %s costs %s, want %s", test.requests, got, test.want)
		}
	}
}
