package requests

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"apportion.dev/apportion/e2e/internal/webhook"
)

const (
	wasCreated = `^pod/\S+ created`
	byClass    = "deviceclass.resource.kubernetes.io/"
	partition  = "apportion.dev/partition-memory: 10Gi"
)

// restrict gives a new namespace a policy of Kubernetes' own, and waits until it refuses a pod.
func (p plane) restrict(namespace, expression, refused string) {
	p.want("created", "", "create namespace "+namespace)
	p.want("created", "", "create serviceaccount default -n "+namespace)
	p.want("created", fmt.Sprintf(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: %[1]s}, spec: {
  matchConstraints: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}, resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]},
  validations: [{expression: %[2]q, message: the rule of %[1]s}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: %[1]s}, spec: {policyName: %[1]s, validationActions: [Deny]}}`,
		namespace, expression), "create -f -")
	p.await("the rule of", refused, tryIn(namespace))
}

func atMost(gpus int) string {
	return fmt.Sprintf(`object.spec.containers.map(c, int(c.?resources.?limits[?"nvidia.com/gpu"].orValue("0"))).sum() <= %d`, gpus)
}

func tryIn(namespace string) string { return "create --dry-run=server -f - -n " + namespace }

func withClaims(entries string) string {
	return `{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {resourceClaims: [` + entries + `], containers: [{name: main, image: x}]}}`
}

func fromTemplate(name string) string {
	return withClaims("{name: gpu, resourceClaimTemplateName: " + name + "}")
}

func claimText(name, class string) string {
	return fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: %s}, spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %s}}]}}}`, name, class)
}

func (p plane) as(user string) kubernetes.Interface {
	config := rest.CopyConfig(p.central.Config)
	config.Impersonate.UserName = user
	config.QPS = -1
	client, err := kubernetes.NewForConfig(config)
	p.must(err)
	return client
}

func TestASitesPoliciesDecideAboutEveryRequest(t *testing.T) {
	p := startPlane(t, "{}", "--enable-admission-plugins=OwnerReferencesPermissionEnforcement")
	const refused = `(?s)the rule of web.*apportion.dev/site-rules=ignore`
	p.restrict("web", atMost(0), podText("a", "nvidia.com/gpu: 1"))
	p.want("created", templateText("gpu", "gpu.apportion.dev")+"\n---\n"+templateText("nic", "nic.example.com")+"\n---\n"+claimText("named", "mig.apportion.dev"), "create -f - -n web")

	owned := strings.Replace(podText("a", share), "name: a", "name: a, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: r, uid: r, blockOwnerDeletion: true}]", 1)
	for _, pod := range []string{
		podText("a", share), podText("a", share+", nvidia.com/gpu: 1"), podText("a", partition), owned,
		podText("a", byClass+"gpu.apportion.dev: 1"), podText("a", byClass+"mig.apportion.dev: 1"),
		fromTemplate("gpu"), withClaims("{name: gpu, resourceClaimName: named}"),
	} {
		p.want(refused, pod, tryIn("web"))
	}
	p.want("(?s)the rule of web.*ResourceClaimTemplate later does not exist.*create it first", fromTemplate("later"), tryIn("web"))
	p.want(wasCreated, fromTemplate("nic"), tryIn("web"))
	p.want(wasCreated, podText("a", ""), tryIn("web"))

	t.Run("at most two", func(t *testing.T) {
		p := p
		p.TB = t
		p.restrict("capped", atMost(2), podText("a", "nvidia.com/gpu: 3"))
		p.want("created", templateText("two", "gpu.apportion.dev, count: 2")+"\n---\n"+templateText("all", "gpu.apportion.dev, allocationMode: All"), "create -f - -n capped")
		p.want(wasCreated, fromTemplate("two"), tryIn("capped"))
		p.want("the rule of capped", fromTemplate("all"), tryIn("capped"))
		p.want("the rule of capped", withClaims("{name: a, resourceClaimTemplateName: two}, {name: b, resourceClaimTemplateName: two}"), tryIn("capped"))
		p.want("the rule of capped", podText("a", share+", nvidia.com/gpu: 3"), tryIn("capped"))
	})

	t.Run("a rule that refuses our account", func(t *testing.T) {
		p := p
		p.TB = t
		p.restrict("people", `object.metadata.name != "probe" && !request.userInfo.username.startsWith("system:serviceaccount:")`, podText("probe", ""))
		p.want(wasCreated, podText("a", share), tryIn("people"))
		p.want("(?s)could not check the pod's GPUs.*the rule of people", podText("a", share), tryIn("people")+" --warnings-as-errors")
	})

	t.Run("200 pods at once", func(t *testing.T) {
		p.want("created", "", "create role maker -n web --verb=create --resource=pods")
		p.want("created", "", "create rolebinding maker -n web --role=maker --serviceaccount=web:default")
		p.await("yes", "", "auth can-i create pods -n web --as=system:serviceaccount:web:default")
		pods := p.as("system:serviceaccount:web:default").CoreV1().Pods("web")

		var all sync.WaitGroup
		for i := range 200 {
			pod := p.parse(fromTemplate("gpu"))
			pod.Name = fmt.Sprint("p", i)
			all.Go(func() {
				_, err := pods.Create(t.Context(), pod, metav1.CreateOptions{})
				if got := fmt.Sprint(err); !strings.Contains(got, "the rule of web") && !strings.Contains(got, "try again") {
					t.Errorf("%s: %v", pod.Name, err)
				}
			})
		}
		all.Wait()
	})

	p.await("only as a dry run", podText("real", ""), "create -f - --validate=false --as="+webhook.Account)

	p.want("labeled", "", "label namespace web apportion.dev/site-rules=ignore")
	p.await(wasCreated, fromTemplate("gpu"), tryIn("web"))

	p.stopWebhook()
	p.want(wasCreated, fromTemplate("all"), tryIn("capped"))
	p.want("created", claimText("a", "mig.apportion.dev"), tryIn("capped"))
}

// The site's webhook adds a sidecar once, as injectors do, and refuses GPUs to pods named "forbidden".
func TestASitesWebhooksAndPodSecurityDecideToo(t *testing.T) {
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		var pod corev1.Pod
		if json.NewDecoder(r.Body).Decode(&review) != nil || json.Unmarshal(review.Request.Object.Raw, &pod) != nil {
			t.Error("the review cannot be read")
			return
		}

		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		_, hasGPU := pod.Spec.Containers[0].Resources.Limits["nvidia.com/gpu"]
		switch {
		case r.URL.Path == "/validate" && hasGPU && pod.Name == "forbidden":
			review.Response.Allowed = false
			review.Response.Result = &metav1.Status{Message: "the site says no"}
		case r.URL.Path == "/inject" && !slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == "proxy" }):
			review.Response.PatchType = new(admissionv1.PatchTypeJSONPatch)
			review.Response.Patch = []byte(`[{"op": "add", "path": "/spec/containers/-", "value": {"name": "proxy", "image": "proxy"}}]`)
		}
		if err := json.NewEncoder(w).Encode(review); err != nil {
			t.Error(err)
		}
	}))
	defer site.Close()

	p := startPlane(t, "{}")
	authority := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: site.Certificate().Raw}))
	for kind, path := range map[string]string{"Mutating": "/inject", "Validating": "/validate"} {
		p.want("created", fmt.Sprintf(`{apiVersion: admissionregistration.k8s.io/v1, kind: %sWebhookConfiguration, metadata: {name: site}, webhooks: [{name: site.example.com,
  rules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}], sideEffects: None, admissionReviewVersions: [v1], clientConfig: {url: %q, caBundle: %s}}]}`,
			kind, site.URL+path, authority), "create -f -")
	}
	p.want("labeled", "", "label namespace default pod-security.kubernetes.io/enforce=baseline")

	p.await("^main proxy$", podText("a", share), tryIn("default")+" --warnings-as-errors -o jsonpath={.spec.containers[*].name}")
	p.await("the site says no", podText("forbidden", share), tryIn("default"))
	p.await("violates PodSecurity", strings.Replace(podText("a", share), "spec: {", "spec: {hostPID: true, ", 1), tryIn("default"))
}

func TestNoClassGetsRoundAQuota(t *testing.T) {
	p := startPlane(t, "{}")
	p.schedule()
	const key = "mig.apportion.dev.deviceclass.resource.k8s.io/devices"
	quota := func(arguments string) {
		p.want("created", "", "create quota "+arguments)
		p.await(`"used"`, "", "get quota -o json "+strings.Fields(arguments)[0])
	}

	quota("scoped --scopes=Terminating --hard=requests.nvidia.com/gpu=0")
	p.want(wasCreated, podText("a", partition), tryIn("default"))
	p.want("exceeded quota: scoped", strings.Replace(podText("a", share), "spec: {", "spec: {activeDeadlineSeconds: 9, ", 1), tryIn("default"))

	quota("gpus --hard=requests.nvidia.com/gpu=0")
	for _, object := range []string{claimText("a", "mig.apportion.dev"), podText("a", partition), podText("a", byClass+"mig.apportion.dev: 1")} {
		p.want("ResourceQuota gpus limits requests.nvidia.com/gpu.*add the key "+key, object, tryIn("default"))
	}
	p.want(wasCreated, podText("a", share), tryIn("default"))
	p.want("created", claimText("a", "nic.example.com"), tryIn("default"))

	quota("partitions --hard=" + key + "=1")
	p.want(wasCreated, podText("a", partition), "create -f -")
	p.await("node-a", "", "get pod a -o jsonpath={.spec.nodeName}")
	p.want("^true$", "", `get resourceclaims -o jsonpath={.items[*].metadata.labels.velero\.io/exclude-from-backup}`)

	for _, dead := range []string{"limits.apportion.dev/gpu-memory", "requests.apportion.dev/partition-memory"} {
		p.want("denied the request: "+dead, "", "create quota dead --hard="+dead+"=1Gi")
	}
	p.want("created", "", "create quota early --hard=share.gpu.apportion.dev.deviceclass.resource.k8s.io/devices=1")

	// A quota that had such a key before the webhook was installed can still be changed.
	p.stopWebhook()
	p.want("created", "", "create quota old --hard=limits.apportion.dev/gpu-memory=1Gi")
	webhook.Start(t, p.central, "{}")
	p.want("labeled", "", "label quota old a=b")
}

func TestAPodThatNamesItsNodeDoesNotRunWithoutItsGPU(t *testing.T) {
	p := startPlane(t, "{}")
	p.addNode("node-a", nil)
	bound := strings.Replace(podText("a", "nvidia.com/gpu: 1"), "spec: {", "spec: {nodeName: node-a, ", 1)
	p.await("would not get its nvidia.com/gpu.*nodeSelector", bound, tryIn("default"))
	p.want(wasCreated, strings.Replace(bound, "gpu: 1", "gpu: 0", 1), tryIn("default"))

	p.want("patched", "", `patch node node-a --subresource=status -p {"status":{"capacity":{"nvidia.com/gpu":"8"}}}`)
	p.want(wasCreated, bound, tryIn("default"))
}

// BenchmarkSiteRules has pods take turns between a namespace that is checked and one that has opted out,
// and compares the medians of the time to create one.
func BenchmarkSiteRules(b *testing.B) {
	p := startPlane(b, "{}")
	namespaces := []string{"checked", "exempt"}
	for _, namespace := range namespaces {
		p.restrict(namespace, atMost(2), podText("a", "nvidia.com/gpu: 3"))
		p.want("created", templateText("gpu", "gpu.apportion.dev"), "create -f - -n "+namespace)
	}
	p.want("labeled", "", "label namespace exempt apportion.dev/site-rules=ignore")

	pod := p.parse(fromTemplate("gpu"))
	times := map[string][]float64{}
	for b.Loop() {
		for _, namespace := range namespaces {
			pod.Name = fmt.Sprint("p", len(times[namespace]))
			began := time.Now()
			_, err := p.client.CoreV1().Pods(namespace).Create(b.Context(), pod, metav1.CreateOptions{})
			p.must(err)
			times[namespace] = append(times[namespace], time.Since(began).Seconds()*1000)
		}
	}
	b.ReportMetric(median(times["checked"])-median(times["exempt"]), "added-ms")
	b.ReportMetric(median(times["checked"])/median(times["exempt"]), "ratio")
}
