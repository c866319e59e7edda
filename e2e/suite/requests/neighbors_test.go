package requests

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Other software reads and changes the same fields as our webhook, which has default values here.
func TestNeighbors(t *testing.T) {
	p := startPlane(t, "{}")
	p.schedule()
	p.enableDoctor()

	for name, run := range map[string]func(plane){
		"LimitRanges": limitRanges, "another webhook": otherWebhook, "ineffective quotas": ineffectiveQuotas,
		"a forged annotation": forged, "a pod's own scheduler": ownScheduler, "a quota becomes free": quotaBecomesFree, "the descheduler": descheduler,
	} {
		t.Run(name, func(t *testing.T) {
			p := p
			p.TB = t
			run(p)
		})
	}
}

// wantDevices checks the memory of all devices that a namespace's pod p is allocated.
func (p plane) wantDevices(namespace, want string) {
	p.Helper()
	p.await("node-a", "", "get pod p -o jsonpath={.spec.nodeName} -n "+namespace)
	p.want("^"+want+"$", "", "get resourceclaims -o jsonpath={..consumedCapacity.memory} -n "+namespace)
}

func limitRanges(p plane) {
	const (
		fiveGi   = "apportion.dev/gpu-memory: 5Gi"
		twoGPUs  = "max: {nvidia.com/gpu: 2}"
		twoGi    = "default: {apportion.dev/gpu-memory: 2Gi}"
		unneeded = "default: {memory: 0}"
	)
	for i, test := range []struct {
		ranges             []string
		limits, more, want string
	}{
		{ranges: []string{twoGPUs}, limits: fiveGi + ", nvidia.com/gpu: 1", want: "5Gi"},
		{ranges: []string{twoGPUs}, limits: fiveGi, want: "5Gi"},
		{ranges: []string{twoGi}, limits: fiveGi, want: "5Gi"},
		{ranges: []string{"max: {apportion.dev/gpu-memory: 10Gi}"}, limits: fiveGi, want: "5Gi"},
		{ranges: []string{unneeded, twoGPUs}, limits: fiveGi + ", nvidia.com/gpu: 1", want: "5Gi"},
		{ranges: []string{twoGPUs, twoGi}, limits: fiveGi + ", nvidia.com/gpu: 1"},
		{ranges: []string{twoGPUs + ", default: {nvidia.com/gpu: 0}"}, limits: fiveGi, more: "initContainers: [{name: proxy, image: x, restartPolicy: Always}],", want: "5Gi"},
		{ranges: []string{twoGPUs}, limits: fiveGi, more: "initContainers: [{name: side, image: x, restartPolicy: Always, resources: {limits: {" + share + "}}}],", want: "5Gi 1Gi"},
	} {
		namespace := fmt.Sprint("range-", i)
		p.want("created", "", "create namespace "+namespace)
		for j, rule := range test.ranges {
			warning := "(?s)created.*LimitRange.*docs/guides/quotas.md"
			if rule == unneeded {
				warning = "created\n$"
			}
			p.want(warning, fmt.Sprintf("{apiVersion: v1, kind: LimitRange, metadata: {name: r%d}, spec: {limits: [{type: Container, %s}]}}", j, rule), "create --warnings-as-errors -f - -n "+namespace)
			// Admission learns of it a moment later, and then sets its resource or rejects the pod for it.
			p.await(regexp.MustCompile(`\{([^:]+)`).FindStringSubmatch(rule)[1], podText("probe", ""), "create --dry-run=server -o yaml -f - -n "+namespace)
		}

		pod := strings.Replace(podText("p", test.limits), "spec: {", "spec: {"+test.more, 1)
		if test.want == "" {
			p.want("a LimitRange, a webhook or an edit added this", pod, "apply -f - -n "+namespace)
			continue
		}
		apply := []string{"apply", "apply --server-side"}[i%2]
		for range 2 {
			p.want(`^pod/p \S+\n$`, pod, apply+" -f - -n "+namespace)
		}
		p.wantDevices(namespace, test.want)
	}
}

// addLimit is a webhook that sets the limit in its path, /NAME=AMOUNT, on a pod's first container. It also
// sets a label, by which a test sees that it was called.
func (p plane) addLimit(w http.ResponseWriter, request *http.Request) {
	var review admissionv1.AdmissionReview
	var pod corev1.Pod
	err := json.NewDecoder(request.Body).Decode(&review)
	if err := errors.Join(err, json.Unmarshal(review.Request.Object.Raw, &pod)); err != nil {
		p.Error(err)
	}

	name, amount, _ := strings.Cut(request.URL.Path[1:], "=")
	resources := pod.Spec.Containers[0].Resources
	if resources.Limits == nil {
		resources.Limits = corev1.ResourceList{}
	}
	resources.Limits[corev1.ResourceName(name)] = resource.MustParse(amount)
	value, err := json.Marshal(resources)
	patch := fmt.Appendf(nil, `[{"op": "add", "path": "/spec/containers/0/resources", "value": %s}, {"op": "add", "path": "/metadata/labels", "value": {"mutated": "yes"}}]`, value)

	review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true, Patch: patch, PatchType: new(admissionv1.PatchTypeJSONPatch)}
	if err := errors.Join(err, json.NewEncoder(w).Encode(review)); err != nil {
		p.Error(err)
	}
}

func otherWebhook(p plane) {
	server := httptest.NewTLSServer(http.HandlerFunc(p.addLimit))
	defer server.Close()
	authority := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	const configuration = `{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: %s}, webhooks: [{
		name: other.example.com, sideEffects: None, admissionReviewVersions: [v1], namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}},
		reinvocationPolicy: %s, clientConfig: {url: "%s/%s", caBundle: %s}, rules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]}]}`

	// Webhooks are called in the order of their names.
	for name, test := range map[string]struct{ again, adds, limits, devices, rejection, diagnosis string }{
		"ahead-line":        {again: "Never", adds: "apportion.dev/gpu-memory=2Gi", devices: "2Gi"},
		"ahead-line-twice":  {again: "IfNeeded", adds: "apportion.dev/gpu-memory=2Gi", devices: "2Gi"},
		"ahead-count-twice": {again: "IfNeeded", adds: "nvidia.com/gpu=2", limits: share, devices: "1Gi 1Gi"},
		"later-count":       {again: "Never", adds: "nvidia.com/gpu=1", limits: share, devices: "1Gi"},
		"later-other-count": {again: "Never", adds: "nvidia.com/gpu=2", limits: share, rejection: "a webhook or an edit added this"},
		"later-count-twice": {again: "IfNeeded", adds: "nvidia.com/gpu=1", limits: share, diagnosis: "in addition to its claim"},
		"later-line":        {again: "Never", adds: "apportion.dev/gpu-memory=2Gi", diagnosis: "never translated into a claim. Delete the pod"},
	} {
		p.want("created", "", "create namespace "+name)
		p.want("created", fmt.Sprintf(configuration, name, test.again, server.URL, test.adds, authority), "create -f -")
		p.await("mutated", podText("probe", ""), "create --dry-run=server -o yaml -f - -n "+name)

		p.want(cmp.Or(test.rejection, "created"), podText("p", test.limits), "create -f - -n "+name)
		if test.devices != "" {
			p.wantDevices(name, test.devices)
		}
		if test.diagnosis != "" {
			p.want("Pod "+name+"/p: .{0,80}"+test.diagnosis, "", "apportion doctor")
			p.want(test.diagnosis, "", "apportion explain p -n "+name)
		}
	}
}

func ineffectiveQuotas(p plane) {
	p.want("created", "", "create namespace ineffective")
	const create = "create quota -n ineffective --warnings-as-errors "
	p.want("denied the request.*requests.apportion.dev/gpu-memory.{0,150}gpu.apportion.dev.deviceclass", "", create+"memory --hard=requests.apportion.dev/gpu-memory=10Gi")
	for _, command := range []string{create + "scoped --hard=requests.nvidia.com/gpu=1 --scopes=NotTerminating", "apportion doctor", "apportion preflight -o json"} {
		p.want("ResourceQuota ineffective/scoped: requests.nvidia.com/gpu.{0,150}gpu.apportion.dev.deviceclass", "", command)
	}
}

func forged(p plane) {
	p.want("created", "", "create namespace forged")
	pods := p.client.CoreV1().Pods("forged")
	honest, err := pods.Create(p.Context(), p.parse(podText("p", share)), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	p.must(err)
	forgery := strings.Replace(honest.Annotations["apportion.dev/requested"], "1Gi", "70Gi", 1)
	pod := &corev1.Pod{Name: "p", Annotations: map[string]string{"apportion.dev/requested": forgery}, Spec: honest.Spec}

	if _, err := pods.Create(p.Context(), pod, metav1.CreateOptions{}); !strings.Contains(fmt.Sprint(err), "cannot be restored") {
		p.Errorf("the answer is %v", err)
	}
	p.want("^$", "", "get resourceclaimtemplates -o name -n forged")

	// Once the template exists, the pod gets what that says.
	p.want("created", podText("honest", share), "create -f - -n forged")
	p.await("node-a", "", "get pod honest -o jsonpath={.spec.nodeName} -n forged")
	_, err = pods.Create(p.Context(), pod, metav1.CreateOptions{})
	p.must(err)
	p.wantDevices("forged", "1Gi 1Gi")
}

func ownScheduler(p plane) {
	p.want("created", strings.Replace(podText("notebook", share), "spec: {", "spec: {schedulerName: hub-user-scheduler, ", 1), "create -f -")
	p.await("may not be bound.*hub-user-scheduler", "", "apportion explain notebook")

	// A scheduler without DRA binds the pod, and leaves its claim unallocated.
	p.want("created|<unknown>", "{apiVersion: v1, kind: Binding, metadata: {name: notebook}, target: {name: node-a}}", "create -f -")
	p.want("not allocated.*hub-user-scheduler.*userScheduler.enabled=false", "", "apportion explain notebook")
}

func quotaBecomesFree(p plane) {
	if testing.Short() {
		p.Skip("make e2e-long runs it")
	}
	p.want("created", "", "create namespace waiting")
	p.want("created", "", "create quota gpus -n waiting --hard=gpu.apportion.dev.deviceclass.resource.k8s.io/devices=0")
	p.await("0", "", "get quota gpus -n waiting -o jsonpath={.status.used}")
	p.want("created", podText("p", share), "create -f - -n waiting")
	// The controller's pause doubles from 5 ms, so it is 40 seconds after the 14th failure. Events are combined from the tenth on.
	p.await("^(1 ){9}[5-9]$", "", "get events -n waiting --field-selector=reason=FailedResourceClaimCreation -o jsonpath={..count}")
	p.want("deleted", "", "delete quota gpus -n waiting")

	said := p.kubectl("", "apportion explain p -n waiting")
	command := regexp.MustCompile("claim controller.*`kubectl ([^`]+)`").FindStringSubmatch(said)
	if command == nil {
		p.Fatalf("explain says: %s", said)
	}
	p.want("annotated", "", command[1])
	p.wantDevices("waiting", "1Gi")
}

// Between the runs of its CronJob, the descheduler has only finished pods.
func descheduler(p plane) {
	p.want("created", "", "run descheduler --image=x --restart=Never --labels=app.kubernetes.io/name=descheduler")
	p.want("patched", "", `patch pod descheduler --subresource=status -p {"status":{"phase":"Succeeded"}}`)
	p.want("PodsWithResourceClaims.*apportion.dev/preempting to excludedTaints", "", "apportion preflight")
}
