package admission

import (
	"encoding/json"
	"strings"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"
)

func TestWhichPodsGetAPreference(t *testing.T) {
	const (
		share    = "{deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 15Gi}}}"
		template = "resourceClaims: [{name: a, resourceClaimTemplateName: c}]"
		required = "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: []}}}"
	)
	var turns []string
	for _, name := range []string{"turn-8", "turn-4", "turn-2", "turn-1", "turn-0"} {
		turns = append(turns, "{name: "+name+", "+share[1:])
	}

	for name, test := range map[string]struct{ request, pod, want string }{
		"a template":                 {share, "spec: {" + template + "}", "share-16"},
		"a claim":                    {share, "spec: {resourceClaims: [{name: a, resourceClaimName: c}]}", "share-16"},
		"an allocated claim":         {share, "spec: {resourceClaims: [{name: a, resourceClaimName: allocated}]}", ""},
		"four claims":                {share, "spec: {resourceClaims: [{name: a, resourceClaimName: c}, {name: b}, {name: c}, {name: d}]}", "share-16"},
		"five claims":                {share, "spec: {resourceClaims: [{name: a, resourceClaimName: c}, {name: b}, {name: c}, {name: d}, {name: e}]}", ""},
		"the share class":            {"{deviceClassName: share.gpu.apportion.dev, count: 1, capacity: {requests: {memory: 15500Mi}}}", "spec: {" + template + "}", "share-16"},
		"admin access":               {"{deviceClassName: mig.apportion.dev, adminAccess: true}", "spec: {" + template + "}", ""},
		"another driver's partition": {"{deviceClassName: mig.nvidia.com}", "spec: {" + template + "}", ""},
		"a requirement":              {share, "spec: {" + template + ", " + required + "}", "share-16"},
		"another affinity":           {share, "spec: {" + template + ", affinity: {podAffinity: {}}}", "share-16"},
		"a profile":                  {`{deviceClassName: mig.apportion.dev, selectors: [{cel: {expression: 'x.profile == "2g.20gb"'}}]}`, "spec: {" + template + "}", "partition-20"},
		"a size":                     {`{deviceClassName: mig.apportion.dev, selectors: [{cel: {expression: 'x.memory.compareTo(quantity("18Gi")) >= 0'}}]}`, "spec: {" + template + "}", "partition-20"},
		"any partition":              {"{deviceClassName: mig.apportion.dev}", "spec: {" + template + "}", "partition-1"},
		"a profile's class":          {"{deviceClassName: mig-1g.10gb.gpu.apportion.dev}", "spec: {" + template + "}", "partition-10"},
		"alternatives":               {"null, firstAvailable: [" + share + ", {deviceClassName: gpu.apportion.dev}]", "spec: {" + template + "}", "share-16"},
		"a share that spreads":       {"null, firstAvailable: [" + strings.Join(turns, ", ") + "]", "spec: {" + template + "}", ""},
		"a group of Kueue":           {share, "metadata: {labels: {kueue.x-k8s.io/pod-group-name: g}}\nspec: {" + template + "}", ""},
		"a whole GPU":                {"{deviceClassName: gpu.apportion.dev}", "spec: {" + template + "}", ""},
		"another class":              {"{deviceClassName: nic, capacity: {requests: {memory: 1Gi}}}", "spec: {" + template + "}", ""},
		"two devices":                {"{deviceClassName: gpu.apportion.dev, count: 2, capacity: {requests: {memory: 1Gi}}}", "spec: {" + template + "}", ""},
		"two shares":                 {share, "spec: {resourceClaims: [{name: a, resourceClaimName: c}, {name: b, resourceClaimTemplateName: c}]}", ""},
		"no such claim":              {share, "spec: {resourceClaims: [{name: a, resourceClaimName: later}]}", ""},
		"an unknown kind of request": {"null", "spec: {" + template + "}", ""},
		"passthrough":                {"{deviceClassName: vfio.gpu.apportion.dev}", "spec: {" + template + "}", ""},
		"no such template":           {share, "spec: {resourceClaims: [{name: a, resourceClaimTemplateName: later}]}", ""},
		"opted out":                  {share, "metadata: {annotations: {apportion.dev/packing: 'false'}}\nspec: {" + template + "}", ""},
		"spread":                     {share, "spec: {" + template + ", topologySpreadConstraints: [{maxSkew: 1}]}", ""},
		"anti-affinity":              {share, "spec: {" + template + ", affinity: {podAntiAffinity: {}}}", ""},
		"near other pods":            {share, "spec: {" + template + ", affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1}]}}}", ""},
		"bound to a node":            {share, "spec: {" + template + ", nodeName: a}", ""},
		"Kueue's annotation":         {share, "metadata: {annotations: {kueue.x-k8s.io/pod-group-name: g}}\nspec: {" + template + "}", ""},
		"all partitions":             {"{deviceClassName: mig.apportion.dev, allocationMode: All}", "spec: {" + template + "}", ""},
		"own preference":             {share, "spec: {" + template + ", affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1}]}}}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			claim := &resourceapi.ResourceClaim{Namespace: "team", Name: "c"}
			check(yaml.UnmarshalStrict([]byte("devices: {requests: [{name: gpu, exactly: "+test.request+"}]}"), &claim.Spec))
			allocated := claim.DeepCopy()
			allocated.Name = "allocated"
			allocated.Status.Allocation = &resourceapi.AllocationResult{}
			client := fake.NewClientset(claim, allocated, &resourceapi.ResourceClaimTemplate{ObjectMeta: claim.ObjectMeta, Spec: resourceapi.ResourceClaimTemplateSpec{Spec: claim.Spec}})
			raw, err := yaml.YAMLToJSON([]byte(test.pod))
			check(err)
			response, err := packer{"gpu.apportion.dev", client.ResourceV1()}.answer(t.Context(), &admissionv1.AdmissionRequest{
				Resource: metav1.GroupVersionResource{Resource: "pods"}, Namespace: "team", Operation: admissionv1.Create, Object: runtime.RawExtension{Raw: raw},
			})
			if check(err); !response.Allowed || (response.Patch == nil) != (test.want == "") {
				t.Fatalf("got %v, with the patch %s", response.Allowed, response.Patch)
			}
			if test.want == "" {
				return
			}
			patch, err := jsonpatch.DecodePatch(response.Patch)
			check(err)
			raw, err = patch.Apply(raw)
			check(err)
			var pod corev1.Pod
			check(json.Unmarshal(raw, &pod))
			nodes := pod.Spec.Affinity.NodeAffinity
			if key := nodes.PreferredDuringSchedulingIgnoredDuringExecution[0].Preference.MatchExpressions[0].Key; key != "packing.apportion.dev/"+test.want ||
				(nodes.RequiredDuringSchedulingIgnoredDuringExecution != nil) != (name == "a requirement") {
				t.Errorf("got %s", raw)
			}
		})
	}
}

func TestOnlyNewPodsArePacked(t *testing.T) {
	for name, change := range map[string]func(*admissionv1.AdmissionRequest){
		"an update":        operation(admissionv1.Update),
		"another group":    func(r *admissionv1.AdmissionRequest) { r.Resource.Group = "metrics.k8s.io" },
		"another resource": func(r *admissionv1.AdmissionRequest) { r.Resource.Resource = "services" },
		"no object":        func(r *admissionv1.AdmissionRequest) { r.Object.Raw = nil },
	} {
		request := newNamespace(t).request("pods", "{}")
		change(request)
		if _, err := new(packer).answer(t.Context(), request); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}
