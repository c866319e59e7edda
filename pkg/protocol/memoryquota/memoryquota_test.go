package memoryquota

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func decode[T any](t *testing.T, text string) *T {
	t.Helper()
	var object T
	if err := yaml.UnmarshalStrict([]byte(strings.ReplaceAll(text, "GPUS", "gpu.apportion.dev")), &object); err != nil {
		t.Fatal(err)
	}
	return &object
}

func installation(t *testing.T) *gpurequest.Installation {
	const ours = `spec: {selectors: [{cel: {expression: 'device.driver == "GPUS"'}}]}`
	in, err := gpurequest.Find("", []*resourceapi.DeviceClass{
		decode[resourceapi.DeviceClass](t, `{metadata: {name: GPUS, annotations: {apportion.dev/requests: '{"largestGPU": "80Gi"}'}}, `+ours+`}`),
		decode[resourceapi.DeviceClass](t, `{metadata: {name: mig.apportion.dev}, `+ours+`}`),
		decode[resourceapi.DeviceClass](t, `{metadata: {name: nic}}`),
		decode[resourceapi.DeviceClass](t, `{metadata: {name: seventh}, spec: {selectors: [{cel: {expression: 'device.driver == "GPUS" && `+seventh+`'}}]}}`),
		decode[resourceapi.DeviceClass](t, `{metadata: {name: either}, spec: {selectors: [{cel: {expression: 'device.driver == "GPUS" || `+seventh+`'}}]}}`),
	})
	if err != nil {
		t.Fatal(err)
	}
	return in
}

func quotaOf(t *testing.T, hard, annotations string) *corev1.ResourceQuota {
	return decode[corev1.ResourceQuota](t, fmt.Sprintf("{metadata: {name: q, namespace: team, annotations: {%s}}, spec: {hard: {limits.apportion.dev/gpu-memory: %s}}}", annotations, hard))
}

// fromLimit is the new claim of a pod with one limit under apportion.dev/.
func fromLimit(t *testing.T, uid types.UID, limit string) *resourceapi.ResourceClaim {
	result, err := installation(t).Translate(decode[corev1.Pod](t, "spec: {containers: [{name: a, resources: {limits: {apportion.dev/"+limit+"}}}]}"), false)
	if err != nil {
		t.Fatal(err)
	}
	return &resourceapi.ResourceClaim{UID: uid, Spec: result.Template.Spec.Spec}
}

func at(version string, claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
	claim = claim.DeepCopy()
	claim.ResourceVersion = version
	return claim
}

// allocated gives a claim one device, which is not shared if the memory is empty.
func allocated(claim *resourceapi.ResourceClaim, memory string) *resourceapi.ResourceClaim {
	result := resourceapi.DeviceRequestAllocationResult{Driver: "gpu.apportion.dev", Request: claim.Spec.Devices.Requests[0].Name}
	if memory != "" {
		result.ConsumedCapacity = map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse(memory)}
	}
	claim = claim.DeepCopy()
	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}}}
	return claim
}

// namespace opens its quota anew for each step, as another replica would.
type namespace struct {
	*testing.T
	quota  *corev1.ResourceQuota
	claims []*resourceapi.ResourceClaim
	later  time.Duration
}

func (n *namespace) with(step func(*Account)) {
	account := Open(installation(n.T), n.quota, n.claims, nil, noon.Add(n.later))
	step(account)

	var err error
	if n.quota, err = account.Quota(); err != nil {
		n.Fatal(err)
	}
}

func (n *namespace) admit(claim *resourceapi.ResourceClaim, refusal string) {
	n.Helper()
	var err error
	n.with(func(a *Account) { err = Admit([]*Account{a}, claim, nil, false) })
	if !regexp.MustCompile(cmp.Or(refusal, "<nil>")).MatchString(fmt.Sprint(err)) {
		n.Errorf("the answer is %v, want %q", err, refusal)
	}
}

func (n *namespace) wantUse(want string) {
	n.Helper()
	n.with(func(*Account) {})
	if got := n.quota.Status.Used[Key]; got.String() != want {
		n.Errorf("the use is %s, want %s", &got, want)
	}
}

func TestWhatAClaimCosts(t *testing.T) {
	asking := func(requests string) *resourceapi.ResourceClaim {
		return decode[resourceapi.ResourceClaim](t, "spec: {devices: {requests: ["+requests+"]}}")
	}
	const small = "{deviceClassName: GPUS, capacity: {requests: {memory: 1Gi}}}"
	partition := fromLimit(t, "", "partition-memory: 11Gi")
	widened := partition.DeepCopy()
	widened.Spec.Devices.Requests[0].Exactly.Selectors[0].CEL.Expression += " || true"
	besidePartition := asking("{name: whole, exactly: {deviceClassName: GPUS}}")
	besidePartition.Spec.Devices.Requests = append(besidePartition.Spec.Devices.Requests, partition.Spec.Devices.Requests...)
	besidePartition = allocated(besidePartition, "")
	slices.Reverse(besidePartition.Spec.Devices.Requests)

	for name, test := range map[string]struct {
		claim *resourceapi.ResourceClaim
		want  string
	}{
		"a share":                        {fromLimit(t, "", "gpu-memory: 10Gi"), "10Gi"},
		"a share is rounded up":          {fromLimit(t, "", "gpu-memory: 1G"), "954Mi"},
		"two whole GPUs":                 {asking("{exactly: {deviceClassName: GPUS, count: 2}}"), "160Gi"},
		"all GPUs":                       {asking("{exactly: {deviceClassName: GPUS, allocationMode: All}}"), "2560Gi"},
		"two requests":                   {asking("{exactly: " + small + "}, {exactly: " + small + "}"), "2Gi"},
		"the dearest alternative":        {asking("{firstAvailable: [" + small + ", {deviceClassName: GPUS}, " + small + "]}"), "80Gi"},
		"a qualified name":               {asking("{exactly: {deviceClassName: GPUS, capacity: {requests: {GPUS/memory: 3Gi}}}}"), "3Gi"},
		"an absurd amount":               {asking("{exactly: {deviceClassName: GPUS, count: 9000000000, capacity: {requests: {memory: 99E}}}}"), "16Ti"},
		"admin access":                   {asking("{exactly: {deviceClassName: GPUS, adminAccess: true}}"), "0"},
		"another driver":                 {asking("{exactly: {deviceClassName: nic}}"), "0"},
		"a class that hides our driver":  {allocated(asking("{exactly: {deviceClassName: nic}}"), "40Gi"), "40Gi"},
		"a partition":                    {partition, "21Gi"},
		"a tiny partition":               {fromLimit(t, "", "partition-memory: 1Gi"), "10Gi"},
		"a partition that fills the GPU": {fromLimit(t, "", "partition-memory: 80Gi"), "80Gi"},
		"an allocated partition":         {allocated(partition, "19968Mi"), "19968Mi"},
		"a partition without sharing":    {allocated(partition, ""), "21Gi"},
		"a GPU beside such a partition":  {besidePartition, "80Gi"},
		"a widened selector":             {allocated(widened, ""), "80Gi"},
		"a share that got a whole GPU":   {allocated(asking("{exactly: "+small+"}"), ""), "80Gi"},
		"a time-sliced replica":          {allocated(asking("{exactly: {deviceClassName: GPUS}}"), "0"), "0"},
		"free devices":                   {decode[resourceapi.ResourceClaim](t, "status: {allocation: {devices: {results: [{driver: nic}, {driver: GPUS, adminAccess: true}]}}}"), "0"},
	} {
		t.Run(name, func(t *testing.T) {
			test.claim.UID = "a"
			n := &namespace{T: t, quota: quotaOf(t, "1Gi", ""), claims: []*resourceapi.ResourceClaim{test.claim}}
			n.wantUse(test.want)
		})
	}
}

func TestAnAdmissionCountsUntilItIsStoredOrHasExpired(t *testing.T) {
	n := &namespace{T: t, quota: quotaOf(t, "20Gi", "")}
	a := fromLimit(t, "a", "gpu-memory: 10Gi")
	n.admit(a, "")
	n.admit(fromLimit(t, "lost", "gpu-memory: 10Gi"), "")
	n.admit(fromLimit(t, "c", "gpu-memory: 1Mi"), "^exceeded quota: q, requested: limits.apportion.dev/gpu-memory=1Mi, used: 20Gi, limited: 20Gi$")

	n.claims = append(n.claims, at("1", a))
	n.wantUse("20Gi")
	n.claims = nil
	n.wantUse("10Gi")
	n.later = 11 * time.Second
	n.wantUse("0")
}

func TestOnlyAllocationsCountAgainstAnAllocation(t *testing.T) {
	a := at("1", fromLimit(t, "a", "gpu-memory: 10Gi"))
	b := at("2", fromLimit(t, "b", "gpu-memory: 10Gi"))
	n := &namespace{T: t, quota: quotaOf(t, "30Gi", ""), claims: []*resourceapi.ResourceClaim{a, b}}
	n.admit(fromLimit(t, "new", "gpu-memory: 10Gi"), "")

	n.admit(allocated(a, "25Gi"), "")
	n.admit(allocated(a, "1Gi"), "")
	n.later = 35 * time.Second
	n.admit(allocated(b, "10Gi"), "used: 25Gi")

	n.claims[0] = at("3", allocated(a, "21Gi"))
	n.admit(allocated(b, "10Gi"), "used: 21Gi")
	n.claims[0] = at("4", a)
	n.admit(allocated(b, "10Gi"), "")
}

func TestRetriesAndDryRunsTakeNothing(t *testing.T) {
	n := &namespace{T: t, quota: quotaOf(t, "15Gi", "")}
	for _, uid := range []types.UID{"a", "b", "c"} {
		claim := fromLimit(t, uid, "gpu-memory: 10Gi")
		claim.OwnerReferences = []metav1.OwnerReference{{UID: "pod", Controller: new(true)}}
		claim.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: "gpu"}
		n.admit(claim, "")
	}

	n.with(func(a *Account) {
		full := Open(installation(t), quotaOf(t, "0", ""), nil, nil, noon)
		small := fromLimit(t, "d", "gpu-memory: 1Gi")
		if Admit([]*Account{a}, small, nil, true) != nil || Admit([]*Account{a, full}, small, nil, false) == nil || !a.Unsettled() || full.Unsettled() {
			t.Error("a dry run must pass, and a second quota must refuse")
		}
	})
	n.wantUse("10Gi")
}

func TestAMistakeNeverTurnsTheQuotaOff(t *testing.T) {
	whole := decode[resourceapi.ResourceClaim](t, "{metadata: {uid: a}, spec: {devices: {requests: [{exactly: {deviceClassName: GPUS}}]}}}")
	for _, test := range []struct{ hard, annotations, label, refusal, warning string }{
		{"30Gi", "apportion.dev/unsized-device: ' 24Gi'", "true", "", "^$"},
		{"30Gi", "", "true", "counts as 80Gi.*apportion.dev/unsized-device", "^$"},
		{"99E", "", "yes", "", "kubectl label namespace team"},
		{"0", "", "true", "exceeded", "^$"},
		{"8000", "", "true", "exceeded", "only 8000 bytes"},
		{"99Gi", "apportion.dev/unsized-device: 24GB", "true", `"24GB".*such as 80Gi`, `"24GB"`},
		{"99Gi", "apportion.dev/unsized-device: '24'", "true", "with a unit", "with a unit"},
		{"99Gi", "apportion.dev/unsized-device: 17Ti", "true", "16Ti", "16Ti"},
		{"99Gi", "apportion.dev/unsized-device: ''", "true", "with a unit", "with a unit"},
		{"99Gi", "apportion.dev/admitted: '['", "true", "damaged", "^$"},
	} {
		n := &namespace{T: t, quota: quotaOf(t, test.hard, test.annotations)}
		warnings := Warnings(installation(t), n.quota, "kubectl", func() (*corev1.Namespace, error) {
			return &corev1.Namespace{Labels: map[string]string{Label: test.label}}, nil
		})
		if !regexp.MustCompile(test.warning).MatchString(strings.Join(warnings, "\n")) {
			t.Errorf("%+v: the warnings are %q", test, warnings)
		}
		n.admit(whole, test.refusal)
		n.admit(&resourceapi.ResourceClaim{}, "")
	}
}

func TestWhichQuotasAndPodsAreConcerned(t *testing.T) {
	const hard = "hard: {limits.apportion.dev/gpu-memory: 1Gi}"
	for spec, want := range map[string]bool{hard: true, "hard: {pods: 1}": false, hard + ", scopes: [Terminating]": false, hard + ", scopeSelector: {}": false} {
		if Limits(decode[corev1.ResourceQuota](t, "spec: {"+spec+"}")) != want {
			t.Errorf("for a quota with %s, want %t", spec, want)
		}
	}

	for rest, want := range map[string]bool{
		"": true, "status: {phase: Failed}": false, "metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}": false,
		"status: {resourceClaimStatuses: [{name: gpu, resourceClaimName: c}]}": false,
	} {
		if AwaitsClaim(decode[corev1.Pod](t, "spec: {resourceClaims: [{name: gpu, resourceClaimTemplateName: t}]}\n"+rest)) != want {
			t.Errorf("for a pod with %q, want %t", rest, want)
		}
	}
}

func TestARequestAboveTheWholeQuotaIsNotToldToWait(t *testing.T) {
	n := &namespace{T: t, quota: quotaOf(t, "16Gi", ""), claims: []*resourceapi.ResourceClaim{at("1", fromLimit(t, "notebook", "gpu-memory: 10Gi"))}}
	for limit, want := range map[string]string{
		"gpu-memory: 16Gi":       `^waits for GPU memory: .*largest holders`,
		"gpu-memory: 17Gi":       `^can never fit its quota: .*limited: 16Gi; the request exceeds the whole quota[^;]*$`,
		"partition-memory: 10Gi": `^can never fit .*=19Gi.*whole quota.*counts as the largest that it may get, but a claim that selects one profile counts only as that profile's size`,
		"partition-memory: 9Gi":  `^can never fit .*=17Gi.*selects one profile.*10Gi for 1g.10gb$`,
		"partition-memory: 8Gi":  `^waits for GPU memory: .*=15Gi.*counts as the largest that it may get$`,
	} {
		n.with(func(a *Account) {
			if got := Predicament(a.Check(fromLimit(t, "new", limit))); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: the pod %s", limit, got)
			}
		})
	}
}

func TestANewLimitNeedsTheNamespacesLabel(t *testing.T) {
	none, limit := &corev1.ResourceQuota{}, quotaOf(t, "1Gi", "")
	for _, test := range []struct {
		before, after *corev1.ResourceQuota
		label, want   string
	}{
		{none, limit, "", "limits.apportion.dev/gpu-memory is not enforced until you run: kubectl label namespace team --overwrite apportion.dev/memory-quota=true"},
		{none, limit, "true", ""},
		{limit, quotaOf(t, "2Gi", ""), "", ""},
		{limit, none, "", ""},
		{none, none, "", ""},
	} {
		got := Unlabeled(test.before, test.after, func() (*corev1.Namespace, error) {
			return &corev1.Namespace{Name: "team", Labels: map[string]string{Label: test.label}}, nil
		})
		if got != test.want {
			t.Errorf("from %v to %v with the label %q: got %q", test.before.Spec.Hard, test.after.Spec.Hard, test.label, got)
		}
	}
}
