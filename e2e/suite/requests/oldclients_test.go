package requests

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/mod/semver"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// oldClient has the types of an earlier release of k8s.io/api.
type oldClient struct {
	release string
	// lacks matches the JSON of the fields about claims that those types do not have.
	lacks string
}

var (
	client133  = oldClient{"1.33", `"extendedResourceClaimStatus":`}
	oldClients = []oldClient{
		client133,
		{"1.30", `"(extendedResourceClaimStatus|resourceClaimTemplateName|request)":`},
		{"1.25", `"(extendedResourceClaimStatus|resourceClaimStatuses|resourceClaims|claims)":`},
	}
)

// update reads a pod, changes it and writes it back, to the subresource if one is named.
func (c oldClient) update(t testing.TB, client kubernetes.Interface, pod *corev1.Pod, change func(*corev1.Pod), subresource ...string) (*corev1.Pod, error) {
	var updated corev1.Pod
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		stored, err := client.CoreV1().Pods(pod.Namespace).Get(t.Context(), pod.Name, metav1.GetOptions{})
		shell.Must(t, err)
		text, err := json.Marshal(stored)
		shell.Must(t, err)

		var sent corev1.Pod
		shell.Must(t, json.Unmarshal(regexp.MustCompile(c.lacks).ReplaceAll(text, []byte(`"unknown":`)), &sent))
		change(&sent)
		return client.CoreV1().RESTClient().Put().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource(subresource...).
			Body(&sent).Do(t.Context()).Into(&updated)
	})
	return &updated, err
}

// annotate is what a network plugin does to each new pod.
func annotate(pod *corev1.Pod) {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, "example.com/network", pod.ResourceVersion)
}

func (p plane) createBound(pod *corev1.Pod) *corev1.Pod {
	pods := p.client.CoreV1().Pods(pod.Namespace)
	_, err := pods.Create(p.Context(), pod, metav1.CreateOptions{})
	p.must(err)
	p.await("^node-", "", "get pod -o jsonpath={.spec.nodeName} -n "+pod.Namespace+" "+pod.Name)

	pod, err = pods.Get(p.Context(), pod.Name, metav1.GetOptions{})
	p.must(err)
	return pod
}

func TestOlderClientsUpdateEachKindOfPod(t *testing.T) {
	p := startPlane(t, "{requests: {hami: true, counts: labeled}, packing: {enabled: true}, webhook: {timeoutSeconds: 30}}")
	p.schedule()
	p.addNode("node-b", nil)
	p.want("created", `{apiVersion: v1, kind: Namespace, metadata: {name: counts, labels: {apportion.dev/translate-counts: "true"}}}`, "create -f -")
	p.want("created", templateText("own", "gpu.apportion.dev"), "create -f -")
	p.await("resourceClaims", podText("a", "nvidia.com/gpu: 2"), "create -n counts --dry-run=server -f - -o yaml")

	for _, test := range []struct {
		name, namespace, limits string
		ownClaim                bool
	}{
		{name: "count", namespace: "default", limits: "nvidia.com/gpu: 1"},
		{name: "class", namespace: "default", limits: "deviceclass.resource.kubernetes.io/mig.apportion.dev: 1"},
		{name: "converted-count", namespace: "counts", limits: "nvidia.com/gpu: 2"},
		{name: "share", namespace: "default", limits: share},
		{name: "two-shares", namespace: "default", limits: share + ", nvidia.com/gpu: 2"},
		{name: "mps", namespace: "default", limits: share + ", apportion.dev/gpu-compute-percent: 25"},
		{name: "hami", namespace: "default", limits: "nvidia.com/gpumem: 3000, nvidia.com/gpu: 1"},
		{name: "partition", namespace: "default", limits: "apportion.dev/partition-memory: 10Gi"},
		{name: "own", namespace: "default", ownClaim: true},
		{name: "own-and-share", namespace: "default", limits: share, ownClaim: true},
	} {
		pod := p.parse(podText(test.name, test.limits))
		pod.Namespace = test.namespace
		pod.Spec.InitContainers = []corev1.Container{{Name: "init", Image: "x", Resources: pod.Spec.Containers[0].Resources}}
		if test.ownClaim {
			pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "own", ResourceClaimTemplateName: new("own")}}
			pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "own"}}
		}
		pod = p.createBound(pod)

		for _, c := range oldClients {
			name := test.name + " with the types of " + c.release
			got, err := c.update(t, p.client, pod, annotate, "status")
			if diff := cmp.Diff(pod.Status, got.Status); err != nil || diff != "" {
				t.Errorf("%s: the update of the status gives %v, and (-before +after):\n%s", name, err, diff)
			}

			got, err = c.update(t, p.client, pod, annotate)
			erasesOwnClaim := test.ownClaim && c != client133
			if apierrors.IsInvalid(err) != erasesOwnClaim || (!erasesOwnClaim && !cmp.Equal(pod.Spec, got.Spec)) {
				t.Errorf("%s: the update gives %v", name, err)
			}

			for _, changed := range []corev1.ResourceName{"nvidia.com/gpu", "apportion.dev/gpu-memory"} {
				_, err = c.update(t, p.client, pod, func(pod *corev1.Pod) {
					pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{changed: resource.MustParse("3")}
					pod.Spec.Containers[0].Resources.Requests = nil
				})
				if !apierrors.IsInvalid(err) {
					t.Errorf("%s: another amount of %s gives %v", name, changed, err)
				}
			}
		}
	}

	onlyErasuresReachTheWebhook(p)
}

func onlyErasuresReachTheWebhook(p plane) {
	needed := semver.Compare(semver.MajorMinor(p.central.Kubernetes), "v1.37") < 0
	if names := p.kubectl("", "get mutatingwebhookconfigurations -o jsonpath={..name}"); strings.Contains(names, "keep-status") != needed {
		p.Errorf("on Kubernetes %s, the webhooks are %s", p.central.Kubernetes, names)
	}

	calls := func() string {
		return regexp.MustCompile(`webhook_request_total\{.*keep-status.*`).FindString(p.kubectl("", "get --raw /metrics"))
	}
	before := calls()
	p.createBound(p.parse(podText("plain, namespace: default", "")))
	p.want("created", podText("unbound", "nvidia.com/gpu: 99"), "create -f -")
	const claim = `{"resourceClaimName":"c","requestMappings":[{"containerName":"main","resourceName":"nvidia.com/gpu","requestName":"r"}]}`
	for _, update := range [][2]string{
		{"plain", `"message":"a"`},
		{"count", `"message":"a"`},
		{"share", `"message":"a"`},
		{"unbound", `"extendedResourceClaimStatus":` + claim},
		{"unbound", `"extendedResourceClaimStatus":null`},
	} {
		p.want("patched", "", fmt.Sprintf(`patch pod %s --subresource=status -p {"status":{%s}}`, update[0], update[1]))
	}
	if after := calls(); after != before || (before != "") != needed {
		p.Errorf("the webhook's calls went from %q to %q", before, after)
	}

	// This is Kubernetes' bug. It also shows that no update is refused while the webhook is down.
	p.stopWebhook()
	got, err := client133.update(p, p.client, p.parse(podText("count, namespace: default", "")), annotate, "status")
	if err != nil || (got.Status.ExtendedResourceClaimStatus == nil) != needed {
		p.Errorf("without the webhook, the update gives %v, and the claim is %v", err, got.Status.ExtendedResourceClaimStatus)
	}
}

func TestAPodGetsItsGPUBesideAnOlderClient(t *testing.T) {
	r := shell.Start(t, "old"+semver.MajorMinor("v"+cluster.OptionsForTests("", nil).Kubernetes), cluster.NodeSpec{Name: "node-a", FakeGPUs: "l4:2"})
	r.Install("{}")
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: tune, namespace: default}, spec: {
		initContainers: [{name: fetch, image: %q, command: [sh, -c, "until [ -e /dev/shm/go ]; do sleep 0.1; done; sleep 1"]}],
		containers: [{name: main, image: %[1]q, command: [sh, -c, "nvidia-smi -L; sleep 1d"], resources: {limits: {nvidia.com/gpu: 1}}}]}}`, cluster.BusyboxImage)
	r.Await("^$", "kubectl exec tune -c fetch -- true")

	pod := &corev1.Pod{Namespace: "default", Name: "tune"}
	_, err := client133.update(t, r.Client, pod, annotate, "status")
	r.Must(err)
	r.Do("kubectl exec tune -c fetch -- touch /dev/shm/go")
	r.Await("^GPU 0: .*\n$", "kubectl logs tune -c main")
	r.Await("^NAME", "apportion doctor")

	pod.Name = "task"
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: task, namespace: default, finalizers: [example.com/task]}, spec: %s}`, spec("node-a", share))
	r.Await("Running", "kubectl get pod task")
	r.Do("kubectl delete pod task --wait=false")
	_, err = oldClients[1].update(t, r.Client, pod, func(pod *corev1.Pod) { pod.Finalizers = nil })
	r.Must(err)
	r.Await("NotFound", "kubectl get pod task")
}
