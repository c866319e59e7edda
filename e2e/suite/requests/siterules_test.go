package requests

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"apportion.dev/apportion/e2e/internal/webhook"
)

const (
	wasCreated = `^\S+ created`
	byClass    = "deviceclass.resource.kubernetes.io/"
	partition  = "apportion.dev/partition-memory: 10Gi"
)

func (p plane) createNamespace(name string) {
	p.want("created", "", "create namespace "+name)
	p.want("created", "", "create serviceaccount default -n "+name)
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
	p.want("ResourceQuota scoped allows no", strings.Replace(podText("a", share), "spec: {", "spec: {activeDeadlineSeconds: 9, ", 1), tryIn("default"))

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

// Kubernetes applies each scope to a pod with a count, and the webhook must give a share the same answer.
func TestAScopedQuotaOfZeroForbidsTheSamePodsAsInKubernetes(t *testing.T) {
	p := startPlane(t, "{}")
	p.startScheduling()
	p.want("created", "", "create priorityclass low --value=1")
	p.want("created", "", "create priorityclass high --value=2")
	priority := func(operator string) string {
		return "scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: " + operator + "}]}"
	}

	for i, scope := range []string{
		"scopes: [Terminating]", "scopes: [NotTerminating]", "scopes: [BestEffort]", "scopes: [NotBestEffort]", "scopes: [CrossNamespacePodAffinity]",
		priority("Exists"), priority("DoesNotExist"), priority("In, values: [low]"), priority("NotIn, values: [low]"),
	} {
		namespace := fmt.Sprint("scope-", i)
		p.createNamespace(namespace)
		p.want("created", "{apiVersion: v1, kind: ResourceQuota, metadata: {name: none}, spec: {hard: {requests.nvidia.com/gpu: 0}, "+scope+"}}", "create -f - -n "+namespace)
		p.await(`"used"`, "", "get quota none -o json -n "+namespace)

		verdicts := map[bool]int{}
		for _, fields := range []string{
			"", "activeDeadlineSeconds: 9, ", "priorityClassName: low, ", "priorityClassName: high, ", "initContainers: [{name: first, image: x, resources: {requests: {cpu: 1}}}], ",
			"affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, namespaces: [other]}]}}, ",
		} {
			try := func(limits string) string {
				pod := p.parse(strings.Replace(podText("a", limits), "spec: {", "spec: {"+fields, 1))
				_, err := p.client.CoreV1().Pods(namespace).Create(t.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
				return fmt.Sprint(err)
			}

			forbidden := strings.Contains(try("nvidia.com/gpu: 1"), "exceeded quota: none")
			if got := try(share); strings.Contains(got, "ResourceQuota none allows no") != forbidden || (!forbidden && got != "<nil>") {
				t.Errorf("%s, %s: Kubernetes forbids the count: %t, but the share gets %s", scope, fields, forbidden, got)
			}
			verdicts[forbidden]++
		}
		if len(verdicts) != 2 {
			t.Errorf("%s: want pods on both sides of the scope", scope)
		}
	}
}

func TestAQuotaOnDevicesHoldsWhileTheWebhookIsDown(t *testing.T) {
	p := startPlane(t, "{}")
	p.schedule()
	for class, driver := range map[string]string{"h100.example.com": "gpu.apportion.dev", "nic.example.com": "nic.example.com"} {
		p.want("created", fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: %s},
			spec: {selectors: [{cel: {expression: "device.driver == '%s'"}}]}}`, class, driver), "create -f -")
	}
	const gpus, partitions = "--hard=requests.nvidia.com/gpu=9", "mig.apportion.dev.deviceclass.resource.k8s.io/devices=9"
	for namespace, quota := range map[string]string{
		"free": "--hard=pods=9", "limited": gpus, "counted": gpus + "," + partitions, "scoped": gpus + " --scopes=Terminating", "exempt": gpus,
	} {
		p.createNamespace(namespace)
		p.want("created", "", "create quota q -n "+namespace+" "+quota)
		p.await(`"used"`, "", "get quota q -o json -n "+namespace)
	}
	p.want("labeled", "", "label namespace exempt apportion.dev/site-rules=ignore")
	p.await("add the key", claimText("a", "h100.example.com"), tryIn("limited"))

	p.stopWebhook()
	const refused = `failed calling webhook "uncounted-claims`
	p.await(refused, claimText("a", "h100.example.com"), tryIn("limited"))
	withNIC := strings.Replace(claimText("a", "gpu.apportion.dev"), "requests: [", "requests: [{name: nic, exactly: {deviceClassName: nic.example.com}}, ", 1)
	forged := strings.Replace(claimText("a", "mig.apportion.dev"), "{name: a}", `{name: a, annotations: {apportion.dev/uncounted-classes: ""}}`, 1)
	fallback := strings.Replace(claimText("a", "mig.apportion.dev"), "exactly: {deviceClassName: mig.apportion.dev}", "firstAvailable: [{name: b, deviceClassName: mig.apportion.dev}]", 1)
	for _, test := range []struct{ namespace, claim, want string }{
		{"limited", claimText("a", "mig.apportion.dev"), refused},
		{"limited", forged, refused},
		{"limited", fallback, refused},
		{"limited", claimText("a", "gpu.apportion.dev"), wasCreated},
		{"limited", claimText("a", "nic.example.com"), wasCreated},
		{"limited", withNIC, wasCreated},
		{"counted", claimText("a", "mig.apportion.dev"), wasCreated},
		{"free", claimText("a", "mig.apportion.dev"), wasCreated},
		{"free", claimText("a", "h100.example.com"), wasCreated},
		{"scoped", claimText("a", "mig.apportion.dev"), wasCreated},
		{"exempt", claimText("a", "mig.apportion.dev"), wasCreated},
	} {
		p.want(test.want, test.claim, tryIn(test.namespace))
	}
}

func TestAQuotaOnMemoryNeedsTheLabel(t *testing.T) {
	p := startPlane(t, "{memoryQuota: {enabled: true, largestGPU: 80Gi}}")
	const create = "create quota m --hard=limits.apportion.dev/gpu-memory=1Gi"
	p.want("denied the request: .*kubectl label namespace default --overwrite apportion.dev/memory-quota=true", "", create)
	p.want("labeled", "", "label namespace default --overwrite apportion.dev/memory-quota=true")
	p.want("created", "", create)

	p.want("unlabeled", "", "label namespace default apportion.dev/memory-quota-")
	p.want("patched", "", `patch quota m -p {"spec":{"hard":{"limits.apportion.dev/gpu-memory":"2Gi"}}}`)
	p.want("deleted", "", "delete quota m")
}

func TestTheGPUOperatorCannotDeleteTheLabelsThatKeepItsDevicePluginOff(t *testing.T) {
	p := startPlane(t, "{}")
	const plugin, manager, account = "nvidia.com/gpu.deploy.device-plugin", "nvidia.com/gpu.deploy.mig-manager", "system:serviceaccount:nvidia:gpu-operator"
	const host = "kubernetes.io/hostname"
	p.want("created", "", "create clusterrolebinding gpu-operator --clusterrole=cluster-admin --user="+account)
	p.addNode("ours", map[string]string{plugin: "false", manager: "off-for-claims", "other": "a", host: "a"})
	p.addNode("theirs", map[string]string{plugin: "true", manager: "true", host: "a"})
	const onlyHost = `^{"` + host + `":"a"}$`
	// kubectl label would print its own copy, and not what the API server returns.
	const remove = ` -p {"metadata":{"labels":{"` + plugin + `":null,"` + manager + `":null,"other":null}}} -o jsonpath={.metadata.labels}`

	p.await(`^{"`+host+`":"a","`+plugin+`":"false","`+manager+`":"off-for-claims"}$`, "", "patch --dry-run=server --as="+account+" node ours"+remove)
	p.want(onlyHost, "", "patch --as="+account+" node theirs"+remove)
	p.want(onlyHost, "", "patch node ours"+remove)
}
