package admission

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// site is a namespace with classes for GPUs and partitions, and a claim and a template for each of
// those and for another driver.
type site struct {
	*namespace
	rules siteRules
}

func newSite(t *testing.T, settings, label string, quotas ...string) site {
	n := newNamespace(t)
	n.namespaces = n.api.CoreV1().Namespaces()
	add := func(object runtime.Object, text string) {
		n.must(yaml.UnmarshalStrict([]byte(text), object))
		n.must(n.api.Tracker().Add(object))
	}

	const ours = `selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]`
	for _, text := range []string{
		fmt.Sprintf(`{metadata: {name: gpu.apportion.dev, annotations: {%s: '%s'}}, spec: {extendedResourceName: nvidia.com/gpu, %s}}`, gpurequest.SettingsAnnotation, cmp.Or(settings, "{}"), ours),
		`{metadata: {name: mig.apportion.dev}, spec: {` + ours + `}}`,
		`{metadata: {name: small.gpu.apportion.dev}, spec: {extendedResourceName: nvidia.com/mig-1g.10gb, ` + ours + `}}`,
	} {
		var class resourceapi.DeviceClass
		n.must(yaml.UnmarshalStrict([]byte(text), &class))
		n.must(n.index.Add(&class))
	}

	for name, class := range map[string]string{
		"gpu": "gpu.apportion.dev", "mig": "mig.apportion.dev", "small": "small.gpu.apportion.dev", "nic": "nic.example.com", "admin": "mig.apportion.dev, adminAccess: true",
	} {
		metadata := "metadata: {namespace: team, name: " + name + "}\n"
		add(&resourceapi.ResourceClaim{}, metadata+claimOfClass(class))
		add(&resourceapi.ResourceClaimTemplate{}, metadata+"spec: {"+claimOfClass(class)+"}")
	}
	add(&corev1.Namespace{}, "metadata: {name: team, labels: {"+label+"}}")
	for i, quota := range quotas {
		add(&corev1.ResourceQuota{}, fmt.Sprintf("{metadata: {namespace: team, name: q%d}, spec: {%s}}", i, quota))
	}
	return site{n, siteRules{translator: n.translator, core: n.api.CoreV1()}}
}

func claimOfClass(class string) string {
	return "spec: {devices: {requests: [{name: a, exactly: {deviceClassName: " + class + "}}]}}"
}

// refusal is empty for an object that is admitted.
func (s site) refusal(object string) string {
	resource := "pods"
	if strings.HasPrefix(object, "spec: {devices") {
		resource = resourceClaims
	}

	response, err := s.rules.answer(s.Context(), s.request(resource, object))
	s.must(err)
	if response.Allowed {
		return ""
	}
	return response.Result.Message
}

func podWith(entries, more string) string {
	return "spec: {resourceClaims: [" + entries + "], containers: [{name: main}], " + more + "}"
}

func templateNamed(name string) string { return "{name: a, resourceClaimTemplateName: " + name + "}" }

func podNamingClass(class string, count int) string {
	return fmt.Sprintf("spec: {containers: [{name: main, resources: {limits: {deviceclass.resource.kubernetes.io/%s: %d}}}]}", class, count)
}

func TestTheCheckOfQuotas(t *testing.T) {
	const (
		gpus       = "hard: {requests.nvidia.com/gpu: 4}"
		partitions = "hard: {mig.apportion.dev.deviceclass.resource.k8s.io/devices: 1}"
		memory     = "hard: {limits.apportion.dev/gpu-memory: 80Gi}"
		owned      = memory + ", scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: NotIn, values: [borrowed]}]}"
		borrowed   = memory + ", scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [borrowed]}]}"
		noJobs     = "hard: {requests.nvidia.com/gpu: 0}, scopes: [Terminating]"
		job        = "activeDeadlineSeconds: 9"
		enforcing  = `{"largestGPU": "80Gi"}`
		labeled    = `apportion.dev/memory-quota: "true"`

		lacksKey  = "^ResourceQuota q0 limits .* add the key mig.apportion.dev.deviceclass.resource.k8s.io/devices .*site-rules=ignore$"
		forbidden = "^ResourceQuota q0 allows no requests.nvidia.com/.*site-rules=ignore$"
	)
	partitionPod := podWith(templateNamed("mig"), "")
	manyClaims := podWith(strings.Repeat(templateNamed("nic")+",", 65), "")

	for name, test := range map[string]struct {
		settings, label string
		quotas          []string
		object, want    string
	}{
		"no quota":                       {object: partitionPod},
		"a pod's class has no key":       {quotas: []string{gpus}, object: partitionPod, want: lacksKey},
		"a claim's class has no key":     {quotas: []string{gpus}, object: claimOfClass("mig.apportion.dev"), want: lacksKey},
		"a named class has no key":       {quotas: []string{gpus}, object: podNamingClass("mig.apportion.dev", 1), want: lacksKey},
		"none of a named class":          {quotas: []string{gpus}, object: podNamingClass("mig.apportion.dev", 0)},
		"another quota has the key":      {quotas: []string{gpus, partitions}, object: partitionPod},
		"only a scoped quota has it":     {quotas: []string{gpus, partitions + ", scopes: [Terminating]"}, object: partitionPod, want: lacksKey},
		"the count's quota counts it":    {quotas: []string{gpus}, object: claimOfClass("gpu.apportion.dev")},
		"another driver":                 {quotas: []string{gpus}, object: podWith(templateNamed("nic"), "")},
		"admin access":                   {quotas: []string{gpus}, object: podWith(templateNamed("admin"), "")},
		"a claim that is stored":         {quotas: []string{gpus}, object: podWith("{name: a, resourceClaimName: mig}", "")},
		"an enforced quota on memory":    {settings: enforcing, label: labeled, quotas: []string{gpus, memory}, object: partitionPod},
		"scopes that cover every pod":    {settings: enforcing, label: labeled, quotas: []string{gpus, owned, borrowed}, object: partitionPod},
		"a scope that leaves pods out":   {settings: enforcing, label: labeled, quotas: []string{gpus, borrowed}, object: partitionPod, want: lacksKey},
		"that quota without its label":   {settings: enforcing, quotas: []string{gpus, memory}, object: partitionPod, want: lacksKey},
		"that quota without the setting": {label: labeled, quotas: []string{gpus, memory}, object: partitionPod, want: lacksKey},

		"in the scope of zero":            {quotas: []string{noJobs}, object: podWith(templateNamed("gpu"), job), want: forbidden},
		"outside that scope":              {quotas: []string{noJobs}, object: podWith(templateNamed("gpu"), "")},
		"a stored claim in that scope":    {quotas: []string{noJobs}, object: podWith("{name: a, resourceClaimName: mig}", job), want: forbidden},
		"another driver in that scope":    {quotas: []string{noJobs}, object: podWith(templateNamed("nic"), job)},
		"a template that does not exist":  {quotas: []string{noJobs}, object: podWith(templateNamed("later"), job)},
		"a class with another count":      {quotas: []string{noJobs}, object: podWith(templateNamed("small"), job)},
		"zero of that count":              {quotas: []string{"hard: {requests.nvidia.com/mig-1g.10gb: 0}, scopes: [Terminating]"}, object: podWith(templateNamed("small"), job), want: forbidden},
		"a scoped quota above zero":       {quotas: []string{gpus + ", scopes: [Terminating]"}, object: podWith(templateNamed("gpu"), job)},
		"zero, which Kubernetes enforces": {quotas: []string{"hard: {requests.nvidia.com/gpu: 0}"}, object: podWith(templateNamed("gpu"), job)},

		"too many claims to check": {quotas: []string{gpus}, object: manyClaims, want: "more than 64 claims"},
		"nothing to check them by": {quotas: []string{"hard: {requests.cpu: 1}"}, object: manyClaims},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, test.settings, test.label, test.quotas...)
			if got := s.refusal(test.object); !regexp.MustCompile(cmp.Or(test.want, "^$")).MatchString(got) {
				t.Errorf("got %q, want %q", got, test.want)
			}
			for _, action := range s.api.Actions() {
				list, isList := action.(clienttesting.ListActionImpl)
				fromCache := isList && list.ListOptions.ResourceVersion == "0"
				if action.GetVerb() != "get" && !fromCache {
					t.Errorf("the check writes, or waits for a consistent list: %v", action)
				}
			}
		})
	}
}

func TestLoadDoesNotGetAPodPastTheCheckOfQuotas(t *testing.T) {
	s := newSite(t, "", "")
	var failure error = apierrors.NewTooManyRequests("busy", 1)
	s.api.PrependReactor("list", "resourcequotas", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, failure })
	request := s.request("pods", podWith(templateNamed("mig"), ""))

	response, err := s.rules.answer(t.Context(), request)
	if err != nil || response.Allowed || response.Result.Reason != metav1.StatusReasonTooManyRequests {
		t.Errorf("got %v and %v", response, err)
	}

	failure = errors.New("unreachable")
	if _, err := s.rules.answer(t.Context(), request); !errors.Is(err, failure) {
		t.Errorf("another error is not left to the failure policy: %v", err)
	}
}

func TestAPodJoinsOnlyTheClaimsOfItsOwnScope(t *testing.T) {
	const quota = `{metadata: {namespace: team, name: %s}, spec: {hard: {limits.apportion.dev/gpu-memory: 400Gi},
  scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: %s, values: [borrowed]}]}}}`
	const (
		enforced = `apportion.dev/memory-quota: "true"`
		owner    = "{spec: " + shareOf + ", metadata: {namespace: team, name: %s, ownerReferences: [{kind: Pod, name: %s, uid: %[3]s, controller: true}]}}"
		reserved = "{spec: " + shareOf + ", metadata: {namespace: team, name: %s}, status: {reservedFor: [{resource: pods, name: %s, uid: %[3]s}]}}"
	)

	// Both quotas have room for every claim.
	for name, test := range map[string]struct{ label, class, claims, want string }{
		"an owned pod joins a borrower":       {enforced, "", "of-borrower", "claim of-borrower .*pod borrower.*with priorityClassName: borrowed"},
		"a borrower joins an owned pod":       {enforced, "borrowed", "of-server", "without a priorityClassName"},
		"a claim that a borrower reserved":    {enforced, "", "for-borrower", "with priorityClassName: borrowed"},
		"claims of two scopes":                {enforced, "", "of-server of-borrower", "a claim of its own"},
		"a borrower joins a borrower":         {enforced, "borrowed", "of-borrower for-borrower", ""},
		"another class in the same scope":     {enforced, "high", "of-server", ""},
		"a claim without pods":                {enforced, "borrowed", "gpu", ""},
		"a claim whose pod is gone":           {enforced, "borrowed", "for-gone", ""},
		"a borrower's claim of other devices": {enforced, "", "network", ""},
		"quotas that are not enforced":        {"", "", "of-borrower", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, `{"largestGPU": "80Gi"}`, test.label)
			s.rules.memory = newQuotas(s.api, s.translator)
			claim := func(text string, values ...any) runtime.Object {
				return fromYAML[resourceapi.ResourceClaim](t, text, values...)
			}
			for _, object := range []runtime.Object{
				fromYAML[corev1.ResourceQuota](t, quota, "guarantee", "NotIn"), fromYAML[corev1.ResourceQuota](t, quota, "borrowing", "In"),
				fromYAML[corev1.Pod](t, "{metadata: {namespace: team, name: borrower, uid: borrower}, spec: {priorityClassName: borrowed}}"),
				fromYAML[corev1.Pod](t, "{metadata: {namespace: team, name: server, uid: server}}"),
				claim(owner, 10, "of-borrower", "borrower"), claim(owner, 10, "of-server", "server"),
				claim(reserved, 10, "for-borrower", "borrower"), claim(reserved, 10, "for-gone", "gone"),
				claim("{%s, metadata: {namespace: team, name: network}, status: {reservedFor: [{resource: pods, name: borrower, uid: borrower}]}}", claimOfClass("nic.example.com")),
			} {
				s.must(s.api.Tracker().Add(object))
			}

			var entries []string
			for i, claim := range strings.Fields(test.claims) {
				entries = append(entries, fmt.Sprintf("{name: gpu-%d, resourceClaimName: %s}", i, claim))
			}
			got := s.refusal(podWith(strings.Join(entries, ","), "priorityClassName: "+test.class))
			if !regexp.MustCompile(cmp.Or(test.want, "^$")).MatchString(got) {
				t.Errorf("got %q, want %q", got, test.want)
			}
			for _, action := range s.api.Actions() {
				if action.Matches("list", resourceClaims) {
					t.Error("the check lists claims")
				}
			}
		})
	}
}
