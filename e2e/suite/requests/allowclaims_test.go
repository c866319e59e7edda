package requests

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/webhook"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
)

const (
	tenant   = "system:serviceaccount:web:default"
	asTenant = " --as=" + tenant

	// otherClasses has a class for a MIG profile as the converter names it, one of the site's own, and another driver.
	otherClasses = `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: mig-1g.10gb.gpu.apportion.dev}, spec: {extendedResourceName: nvidia.com/mig-1g.10gb,
  selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev" && device.attributes["gpu.apportion.dev"].?profile.orValue("") == "1g.10gb"'}}]}}
---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: site-gpu}, spec: {selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}
---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: nic.example.com}, spec: {extendedResourceName: example.com/nic, selectors: [{cel: {expression: 'device.driver == "nic.example.com"'}}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: nics}, spec: {driver: nic.example.com, nodeName: node-a,
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}, devices: [{name: a}, {name: b}]}}`
)

// lacksLabel matches the whole of the policy's sentence, at the end of a message.
var lacksLabel = "denied request: " + allowclaims.Refusal("web") + `\s*$`

// startLabeled returns once the policies refuse the namespace web, whose tenant may write pods and claims.
func startLabeled(t testing.TB, values string) plane {
	p := startPlane(t, "{claimNamespaces: labeled, "+values+"}")
	p.enableDoctor()
	p.createNamespace("web")
	p.want("created", "", "create role tenant -n web --verb=* --resource=pods,events,replicasets,resourcequotas,resourceclaims,resourceclaimtemplates")
	p.want("created", "", "create rolebinding tenant -n web --role=tenant --serviceaccount=web:default")
	p.await("yes", "", "auth can-i create pods -n web"+asTenant)
	p.awaitRefusals("web")
	return p
}

func (p plane) awaitRefusals(namespace string) {
	p.await(allowclaims.Label, podText("probe", share), tryIn(namespace))
	p.await(allowclaims.Label, claimText("probe", "gpu.apportion.dev"), tryIn(namespace))
}

func (p plane) allow(namespace string) {
	p.want("labeled", "", strings.TrimPrefix(allowclaims.Command([]string{namespace}), "kubectl "))
	p.await(wasCreated, podText("probe", share), tryIn(namespace))
}

func (p plane) awaitNode(pod string) {
	p.Helper()
	p.await("node-a", "", "get pod -n web -o jsonpath={.spec.nodeName} "+pod)
}

// awaitRefusalOf waits for the Event of a pod whose claim is refused.
func (p plane) awaitRefusalOf(pod string) {
	p.Helper()
	p.await(allowclaims.Refusal("web"), "", "get events -n web -o jsonpath={.items[*].message} --field-selector=involvedObject.name="+pod)
	p.want("^$", "", "get pod -n web -o jsonpath={.spec.nodeName} "+pod)
}

// tenantIsTold runs explain as a member of the namespace, who may read neither its labels nor the classes.
func (p plane) tenantIsTold(about string) {
	config, err := clientcmd.LoadFromFile(p.central.Kubeconfig())
	p.must(err)
	config.AuthInfos[config.Contexts[config.CurrentContext].AuthInfo].Impersonate = tenant
	path := filepath.Join(p.TempDir(), "kubeconfig")
	p.must(clientcmd.WriteToFile(*config, path))

	program, err := cluster.Program(p.Context(), "apportion")
	p.must(err)
	output, err := exec.CommandContext(p.Context(), program, "explain", "-n", "web", about, "--kubeconfig", path).CombinedOutput()
	if !strings.Contains(strings.Join(strings.Fields(string(output)), " "), allowclaims.Refusal("web")) {
		p.Errorf("explain %s tells the tenant: %s (%v)", about, output, err)
	}
}

func named(name, pod string) string { return strings.Replace(pod, "name: a}", "name: "+name+"}", 1) }

func usingClaim(pod, claim string) string {
	return named(pod, withClaims("{name: gpu, resourceClaimName: "+claim+"}"))
}

// claimForCounts is a claim as kube-scheduler and KAI's binder create it for a pod.
func claimForCounts(owner types.UID) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{
		GenerateName:    "counts-",
		Annotations:     map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: "owner", UID: owner, Controller: new(true)}}}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "gpu.apportion.dev"}}}
	return claim
}

func TestANamespaceWithoutTheLabelKeepsOnlyTheDevicePluginsResources(t *testing.T) {
	p := startLabeled(t, "requests: {counts: all, hami: true}")
	p.schedule()
	p.want("created", otherClasses, "create -f -")
	create := "create -n web -f -" + asTenant
	byClaims := []string{
		podText("a", byClass+"gpu.apportion.dev: 1"), podText("a", byClass+"mig.apportion.dev: 1"), claimText("a", "gpu.apportion.dev"), templateText("a", "mig.apportion.dev"),
		strings.Replace(claimText("a", "x"), "exactly: {deviceClassName: x}", "firstAvailable: [{name: a, deviceClassName: nic.example.com}, {name: b, deviceClassName: gpu.apportion.dev}]", 1),
	}
	bySize := []string{podText("a", share), podText("a", share+", nvidia.com/gpu: 1"), podText("a", partition), podText("a", "nvidia.com/gpu: 1, nvidia.com/gpumem: 1000")}

	t.Log("every other request is refused at its creation")
	for _, object := range append(bySize, byClaims...) {
		p.want(lacksLabel, object, create)
	}

	t.Log("counts, other drivers and admin access are not")
	p.want("labeled", "", "label namespace web resource.kubernetes.io/admin-access=true")
	p.want("created", "{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: empty}, spec: {}}", create)
	p.want("created", templateText("nic", "nic.example.com")+"\n---\n"+templateText("admin", "gpu.apportion.dev, adminAccess: true"), create)
	for name, pod := range map[string]string{
		"count":      podText("count", "nvidia.com/gpu: 1, "+byClass+"mig.apportion.dev: 0"),
		"profile":    podText("profile", "nvidia.com/mig-1g.10gb: 1"),
		"two-counts": podText("two-counts", "nvidia.com/gpu: 1, example.com/nic: 1"),
		"nic":        named("nic", fromTemplate("nic")),
		"admin":      named("admin", fromTemplate("admin")),
	} {
		p.want(wasCreated, pod, create)
		p.awaitNode(name)
	}
	p.want("^$", "", "get pod count -n web -o jsonpath={.spec.resourceClaims}")
	p.want("created", claimText("a", "gpu.apportion.dev"), tryIn(cluster.DriverNamespace))

	t.Log("a site's own class is refused at its allocation")
	p.want("created", templateText("own", "site-gpu")+"\n---\n"+named("by-template", fromTemplate("own"))+"\n---\n"+podText("by-name", byClass+"site-gpu: 1"), create)
	p.awaitRefusalOf("by-template")
	p.awaitRefusalOf("by-name")
	p.want(allowclaims.Refusal("web"), "", "apportion explain -n web by-template")
	p.want(allowclaims.Command([]string{"web"}), "", "apportion doctor")

	t.Log("the policies do not need the webhook")
	p.stopWebhook()
	for _, object := range byClaims {
		p.want(lacksLabel, object, create)
	}
	for _, object := range bySize {
		p.want("failed calling webhook", object, create)
	}
	p.want(wasCreated, podText("without-webhook", "nvidia.com/gpu: 1"), create)
	p.awaitNode("without-webhook")

	t.Log("with the label, the pods that waited get their devices, and counts are converted")
	webhook.Start(t, p.central, "{claimNamespaces: labeled, requests: {counts: all}}")
	p.allow("web")
	p.awaitNode("by-template")
	p.awaitNode("by-name")
	p.await("resourceClaims", podText("a", "nvidia.com/gpu: 1"), tryIn("web")+" -o yaml")
	p.want("^no", "", "auth can-i create pods -n web --as="+webhook.Account)
}

func TestOnlyASchedulersClaimPassesAsACount(t *testing.T) {
	p := startLabeled(t, "")
	p.schedule()
	claims := p.client.ResourceV1().ResourceClaims("web")
	p.want(wasCreated, podText("count", "nvidia.com/gpu: 1"), "create -n web -f -")
	p.awaitNode("count")

	t.Log("a tenant may neither forge such a claim, nor give one to another pod")
	_, err := p.as(tenant).ResourceV1().ResourceClaims("web").Create(t.Context(), claimForCounts("owner"), metav1.CreateOptions{})
	if !strings.Contains(fmt.Sprint(err), allowclaims.Refusal("web")) {
		t.Errorf("a tenant's forged claim gets %v", err)
	}
	name := p.kubectl("", "get pod count -n web -o jsonpath={.status.extendedResourceClaimStatus.resourceClaimName}")
	p.want(lacksLabel, "", "patch resourceclaim -n web "+name+asTenant+
		` --type=json -p [{"op":"add","path":"/metadata/ownerReferences/-","value":{"apiVersion":"v1","kind":"Pod","name":"guest","uid":"guest"}}]`)
	p.want("labeled", "", "label resourceclaim -n web "+name+" a=b"+asTenant)
	p.want(wasCreated, usingClaim("guest", name), "create -n web -f -"+asTenant)
	p.awaitRefusalOf("guest")

	t.Log("an administrator's copy is of no use to a pod that does not own it")
	forged := claimForCounts("")
	forged.OwnerReferences = nil
	forged, err = claims.Create(t.Context(), forged, metav1.CreateOptions{})
	p.must(err)
	p.want(wasCreated, usingClaim("forged", forged.Name), "create -n web -f -")
	p.awaitRefusalOf("forged")

	t.Log("another scheduler passes, if it may bind pods")
	p.want("created", "", "create clusterrolebinding binder --clusterrole=system:kube-scheduler --user=binder")
	p.await("yes", "", "auth can-i create pods --subresource=binding -A --as=binder")
	owner := p.parse(podText("owner", "nvidia.com/gpu: 1"))
	owner.Spec.SchedulerName = "binder"
	owner, err = p.client.CoreV1().Pods("web").Create(t.Context(), owner, metav1.CreateOptions{})
	p.must(err)

	claims = p.as("binder").ResourceV1().ResourceClaims("web")
	claim, err := claims.Create(t.Context(), claimForCounts(owner.UID), metav1.CreateOptions{})
	p.must(err)
	claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: owner.Name, UID: owner.UID}}
	claim.Status.Allocation = &resourceapi.AllocationResult{}
	claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Request: "gpu", Driver: "gpu.apportion.dev", Pool: "node-b", Device: "gpu"}}
	_, err = claims.UpdateStatus(t.Context(), claim, metav1.UpdateOptions{})
	p.must(err)
}

func TestRunningPodsDoNotDependOnTheLabel(t *testing.T) {
	p := startLabeled(t, "")
	p.schedule()
	p.allow("web")
	p.want("created", strings.Join([]string{
		podText("share", share), claimText("common", "gpu.apportion.dev"), usingClaim("first", "common"), usingClaim("second", "common"),
		claimText("unused", "gpu.apportion.dev"), templateText("older", "gpu.apportion.dev"),
	}, "\n---\n"), "create -n web -f -")
	for _, pod := range []string{"share", "first", "second"} {
		p.awaitNode(pod)
	}

	p.want("labeled", "", "label namespace web "+allowclaims.Label+"-")
	p.awaitRefusals("web")

	t.Log("new pods get nothing from older objects")
	for name, pod := range map[string]string{"joins": usingClaim("joins", "common"), "allocates": usingClaim("allocates", "unused"), "generates": named("generates", fromTemplate("older"))} {
		p.want(wasCreated, pod, "create -n web -f -")
		p.awaitRefusalOf(name)
		p.want(allowclaims.Refusal("web"), "", "apportion explain -n web "+name)
		p.tenantIsTold(name)
	}
	p.must(p.central.StartControllers("replicaset-controller"))
	p.want("created", `{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: serve}, spec: {selector: {matchLabels: {app: serve}},
  template: {metadata: {labels: {app: serve}}, spec: {containers: [{name: main, image: x, resources: {limits: {`+share+`}}}]}}}}`, "create -n web -f -")
	p.await(allowclaims.Refusal("web"), "", "apportion explain -n web replicaset/serve")
	p.tenantIsTold("replicaset/serve")
	p.want(allowclaims.Command([]string{"web"}), "", "apportion doctor")

	t.Log("the claims of running pods can be updated, released and deleted")
	p.want("labeled", "", "label pods,resourceclaims --all -n web a=b"+asTenant)
	claims := p.client.ResourceV1().ResourceClaims("web")
	claim, err := claims.Get(t.Context(), "common", metav1.GetOptions{})
	p.must(err)
	result := claim.Status.Allocation.Devices.Results[0]
	claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{Driver: result.Driver, Pool: result.Pool, Device: result.Device, ShareID: (*string)(result.ShareID)}}
	_, err = claims.UpdateStatus(t.Context(), claim, metav1.UpdateOptions{})
	p.must(err)

	p.want("deleted", "", "delete pod first -n web --force")
	p.await("^second$", "", "get resourceclaim common -n web -o jsonpath={.status.reservedFor[*].name}")
	p.want("deleted", "", "delete pods --all -n web --force")
	p.want("deleted", "", "delete resourceclaims common unused -n web --wait=false")
	p.await("^$", "", "get resourceclaims -n web -o name")
}

// A copy of the pod would have another requester, and its matchLabelKeys would be merged twice.
func TestASitesRulesSeeOnlyTheRealPod(t *testing.T) {
	p := startLabeled(t, "")
	p.allow("web")
	p.want("created", `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: site}, spec: {
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]},
  validations: [{message: only the tenant may use GPUs, expression: 'request.userInfo.username == "`+tenant+`" ||
    object.spec.containers.all(c, !("nvidia.com/gpu" in c.?resources.?limits.orValue({})))'}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: site}, spec: {policyName: site, validationActions: [Deny]}}`, "create -f -")
	p.await("only the tenant", podText("a", "nvidia.com/gpu: 1"), tryIn("web"))

	pod := p.parse(podText("a", share))
	pod.Labels = map[string]string{"revision": "1"}
	pod.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{
		MaxSkew: 1, TopologyKey: "zone", WhenUnsatisfiable: corev1.ScheduleAnyway, LabelSelector: &metav1.LabelSelector{}, MatchLabelKeys: []string{"revision"},
	}}
	_, err := p.as(tenant).CoreV1().Pods("web").Create(t.Context(), pod, metav1.CreateOptions{})
	p.must(err)
	p.want(wasCreated, podText("b", share), tryIn("web")+" --warnings-as-errors"+asTenant)
}
