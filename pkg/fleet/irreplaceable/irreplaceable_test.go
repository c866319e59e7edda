package irreplaceable

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/allowclaims"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const (
	driver     = "gpu.apportion.dev"
	partitions = "mig.apportion.dev"
)

// world has one running pod, which asked for a partition by size in a namespace without labels.
type world struct {
	Cluster
	pod    *corev1.Pod
	labels map[string]string
	claim  *resourceapi.ResourceClaim
}

func newWorld() *world {
	w := &world{labels: map[string]string{}}
	w.Rule = allowclaims.Rule{Choice: allowclaims.Labeled, Driver: driver, OwnNamespace: "apportion"}
	w.Installation = gpurequest.Assumed(driver)
	w.Namespaces = []corev1.Namespace{{ObjectMeta: metav1.ObjectMeta{Name: "team", Labels: w.labels}}}
	w.Claims = make([]resourceapi.ResourceClaim, 1)

	w.claim = &w.Claims[0]
	w.claim.ObjectMeta = metav1.ObjectMeta{Namespace: "team", Name: "web-gpu", Annotations: map[string]string{resourceapi.PodResourceClaimAnnotation: "gpu"}}
	w.claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{UID: "web"}}

	w.pod = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "web", UID: "web"}}
	w.pod.Spec.NodeName = "node"
	w.pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: new("abc.limits." + driver)}}
	w.asked(gpurequest.PartitionMemory, partitions)
	return w
}

func (w *world) asked(name corev1.ResourceName, class string) {
	w.pod.Annotations = map[string]string{gpurequest.RecordAnnotation: `{"main":{"limits":{"` + string(name) + `":"1"},"claims":[{"name":"gpu"}]}}`}
	w.claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "r", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: class}}}
}

func (w *world) namesClaim() {
	w.pod.Annotations = nil
	w.pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: new("web-gpu")}}
}

func (w *world) limit(key corev1.ResourceName) {
	w.Quotas = append(w.Quotas, corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "gpus"}, Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{key: resource.MustParse("2")}},
	})
}

// check wants one group with the remedy, or none.
func (w *world) check(t *testing.T, reported bool, remedy string) {
	t.Helper()
	finder := NewFinder(w.Cluster)
	finder.Add(w.pod)

	groups := finder.Groups()
	found := len(groups) == 1 && slices.Equal(groups[0].Pods, []string{"team/web"}) && strings.Contains(groups[0].String(), remedy)
	if found != reported || (!reported && len(groups) > 0) {
		t.Errorf("got %v; want the pod to be reported: %t", groups, reported)
	}
}

type testCase struct {
	name     string
	change   func(*world)
	reported bool
}

func TestNamespaceLacksLabel(t *testing.T) {
	for _, c := range []testCase{
		{"partition by size", func(*world) {}, true},
		{"named claim", (*world).namesClaim, true},
		{"with the label", func(w *world) { w.labels[allowclaims.Label] = "true" }, false},
		{"all namespaces are allowed", func(w *world) { w.Rule.Choice = allowclaims.All }, false},
		{"namespace is unknown", func(w *world) { w.Namespaces = nil }, false},
		{"pod has ended", func(w *world) { w.pod.Status.Phase = corev1.PodSucceeded }, false},
		{"pod waits", func(w *world) { w.pod.Spec.NodeName = "" }, false},
		{"converted count", func(w *world) { w.asked("nvidia.com/gpu", driver) }, false},
		{"converted count under Volcano", func(w *world) {
			w.asked("nvidia.com/gpu", driver)
			w.pod.Spec.SchedulerName = "volcano"
		}, true},
		{"another driver", func(w *world) {
			w.asked("", "nic.example.com")
			w.namesClaim()
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld()
			c.change(w)
			w.check(t, c.reported, "kubectl label --overwrite namespace team apportion.dev/allow-claims=true")
		})
	}
}

func TestClassLacksQuotaKey(t *testing.T) {
	const key = partitions + ".deviceclass.resource.k8s.io/devices"
	onMemory := func(w *world) {
		w.limit(gpurequest.QuotaKey)
		w.Installation.LargestGPU = "80Gi"
	}

	for _, c := range []testCase{
		{"partition by size", func(*world) {}, true},
		{"with the key", func(w *world) { w.limit(key) }, false},
		{"quota of another namespace", func(w *world) { w.Quotas[0].Namespace = "other" }, false},
		{"named claim", (*world).namesClaim, false},
		{"exempt namespace", func(w *world) { w.labels["apportion.dev/site-rules"] = "ignore" }, false},
		{"Apportion's namespace", func(w *world) { w.Rule.OwnNamespace = "team" }, false},
		{"check is off", func(w *world) { w.Installation.NoSiteRules = true }, false},
		{"no webhook", func(w *world) { w.Installation = nil }, false},
		{"quota on memory is not enforced", onMemory, true},
		{"quota on memory is enforced", func(w *world) {
			onMemory(w)
			w.labels["apportion.dev/memory-quota"] = "true"
		}, false},
		{"quota on memory leaves pods out", func(w *world) {
			onMemory(w)
			w.labels["apportion.dev/memory-quota"] = "true"
			w.Quotas[len(w.Quotas)-1].Spec.ScopeSelector = &corev1.ScopeSelector{
				MatchExpressions: []corev1.ScopedResourceSelectorRequirement{{ScopeName: "PriorityClass", Operator: "In", Values: []string{"borrowed"}}},
			}
		}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld()
			w.Rule.Choice = allowclaims.All
			w.limit("requests.nvidia.com/gpu")
			c.change(w)
			w.check(t, c.reported, "add the key "+key)
		})
	}
}
