package quota

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const container = `terminationGracePeriodSeconds: 1, containers: [{name: main, image: "` + cluster.BusyboxImage + `", command: [sleep, 1d], resources: {limits: {%s}}}]`

func TestTeams(t *testing.T) {
	r := start(t, "h100-sxm5-80gb:1")
	r.Install("{memoryQuota: {enabled: true, largestGPU: 80Gi}, requests: {counts: all}, preemption: {enabled: true, dryRun: false}, fillOrder: {enabled: true}, webhook: {replicas: 2}}")
	r.Step("explain names the quota that is full", fullQuotaOnDevices)
	r.Step("nobody is evicted for a GPU that the quota refuses", noUselessEviction)
	r.Step("a restored Deployment, and a member's questions", restoreAndMembers)
	r.Step("a Job of 500 pods", largeJob)
}

func bothQuotas(r shell.Rig) {
	setQuota(r, "optics", "100Gi")
	r.Do("kubectl create quota devices -n optics --hard=gpu.apportion.dev.deviceclass.resource.k8s.io/devices=2,mig.apportion.dev.deviceclass.resource.k8s.io/devices=2")
	r.Await(`devices +0 `, "kubectl describe quota devices -n optics")
	createPods(r, "optics", "sweep", 102, "limits: {"+share+"10Gi}", "")
	awaitRunning(r, "optics", 2)

	began := time.Now()
	createPods(r, "optics", "partition", 1, "limits: {apportion.dev/partition-memory: 10Gi}", "")
	r.Await("^a$", "kubectl get pod partition-0 -n optics -o jsonpath={.spec.nodeName}")
	r.Logf("the pod that fits both quotas was bound within %s", time.Since(began).Round(time.Second))
	if time.Since(began) > 15*time.Second {
		r.Error("that is more than 15 seconds")
	}
	r.Do("kubectl delete pods --all -n optics --wait=false")
	awaitUse(r, "optics", "0")
}

// fullQuotaOnDevices leaves room for two more pods in the quota on memory, and for none in the one on devices.
func fullQuotaOnDevices(r shell.Rig) {
	setQuota(r, "maps", "12Gi")
	r.Do("kubectl create quota devices -n maps --hard=gpu.apportion.dev.deviceclass.resource.k8s.io/devices=1")
	r.Await(`devices +0 `, "kubectl describe quota devices -n maps")
	createPods(r, "maps", "first", 1, "limits: {"+share+"4Gi}", "")
	awaitRunning(r, "maps", 1)
	createPods(r, "maps", "tiles", 5, "limits: {"+share+"4Gi}", "")
	awaitUse(r, "maps", "4Gi")

	for i := range 5 {
		answer := r.Await(`(?s).*ResourceQuota\s+devices\s+allows\s+1\s.*with\s+1\s+used.*`, fmt.Sprint("apportion explain -n maps tiles-", i))
		if strings.Contains(answer, "12Gi") {
			r.Errorf("the quota on memory is blamed: %s", answer)
		}
	}

	// The running pod goes last, or another one would take its place.
	r.Do("kubectl delete pods -n maps --field-selector=status.phase=Pending")
	r.Do("kubectl delete pod -n maps first-0")
}

func noUselessEviction(r shell.Rig) {
	setQuota(r, "lab", "40Gi")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: small, namespace: lab}, spec: {devices: {requests: [{name: gpu,
		exactly: {deviceClassName: mig.apportion.dev, selectors: [{cel: {expression: 'device.attributes["gpu.apportion.dev"].profile == "1g.10gb"'}}]}}]}}}`)
	awaitUse(r, "lab", "10Gi")

	r.Do("kubectl annotate quota gpus -n lab apportion.dev/unsized-device=24Gi")
	r.Do("kubectl create priorityclass high --value=1000")
	deploy(r, "default", 1, "nvidia.com/gpu: 1")
	filler := awaitRunning(r, "default", 1)
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: demo, namespace: lab}, spec: {priorityClassName: high, `+container+`}}`, "nvidia.com/gpu: 1")

	r.Await(`quota has no room`, "kubectl get events -n lab")
	r.Await(`exceeded\s+quota:\s+gpus`, "apportion explain demo -n lab")
	if now := awaitRunning(r, "default", 1); now != filler {
		r.Errorf("%s was evicted", filler)
	}
	r.Do("kubectl delete pod demo -n lab")
	r.Do("kubectl delete deployment serve --cascade=foreground")
}

func deploy(r shell.Rig, namespace string, replicas int, limit string) {
	r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: serve, namespace: %s}, spec: {replicas: %d, selector: {matchLabels: {app: serve}},
		template: {metadata: {labels: {app: serve}}, spec: {`+container+`}}}}`, namespace, replicas, limit)
}

func restoreAndMembers(r shell.Rig) {
	setQuota(r, "teach", "40Gi")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: old, namespace: teach, annotations: {resource.kubernetes.io/pod-claim-name: gpu}},
		spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 19Gi}}}}]}}}`)
	deploy(r, "teach", 2, share+"19Gi")
	awaitRunning(r, "teach", 2)
	awaitUse(r, "teach", "38Gi")

	const stalled = `(?s)used:\s+38Gi,\s+limited:\s+40Gi;\s+largest\s+holders:\s+pod\s+serve-.*maxSurge:\s+0`
	r.Do("kubectl rollout restart deploy/serve -n teach")
	r.Await(stalled, "apportion explain deploy/serve -n teach")

	r.Do("kubectl create rolebinding member -n teach --clusterrole=view --serviceaccount=teach:default")
	createPods(r, "teach", "large", 1, "limits: {"+share+"90Gi}", "")
	awaitAsMember(r, "teach", stalled, "explain deploy/serve")
	awaitAsMember(r, "teach", `(?s)namespace teach alone.*19Gi.*serve-`, "owners")
	awaitAsMember(r, "teach", `(?s)=90Gi.*Not checked.*large enough`, "explain large-0")
	r.Do("kubectl create clusterrolebinding member --clusterrole=apportion-device-reader --serviceaccount=teach:default")
	awaitAsMember(r, "teach", `too large for every GPU`, "explain large-0")
	r.Log(r.Do("kubectl events -n teach --for=pod/large-0"))

	r.Do("kubectl delete deployment serve -n teach")
	awaitUse(r, "teach", "0")
}

// awaitAsMember runs the CLI with the token of the ServiceAccount default, in its namespace. It returns the output.
func awaitAsMember(r shell.Rig, namespace, pattern, command string) string {
	r.Helper()
	config, err := clientcmd.LoadFromFile(r.Cluster.Kubeconfig())
	r.Must(err)
	current := config.Contexts[config.CurrentContext]
	current.Namespace = namespace
	config.AuthInfos[current.AuthInfo] = &clientcmdapi.AuthInfo{Token: strings.TrimSpace(r.Do("kubectl create token default -n " + namespace))}
	path := filepath.Join(r.TempDir(), "kubeconfig")
	r.Must(clientcmd.WriteToFile(*config, path))

	program, err := cluster.Program(r.Context(), "apportion")
	r.Must(err)
	var output []byte
	r.Must(cluster.Eventually(r.Context(), command+" prints "+pattern, func(ctx context.Context) (bool, error) {
		output, err = exec.CommandContext(ctx, program, append(strings.Fields(command), "--kubeconfig", path)...).CombinedOutput()
		return regexp.MustCompile(pattern).Match(output), fmt.Errorf("it prints %s: %w", output, err)
	}))
	r.Logf("apportion %s\n%s", command, output)
	return string(output)
}

// counted adds up the API server's samples of a counter that have some labels.
func counted(r shell.Rig, series string) (sum float64) {
	for _, match := range regexp.MustCompile(`(?m)^`+series+`.* (\S+)$`).FindAllStringSubmatch(r.Do("kubectl get --raw /metrics"), -1) {
		value, err := strconv.ParseFloat(match[1], 64)
		r.Must(err)
		sum += value
	}
	return sum
}

// claimDelay is how long a new pod of the namespace physics waits for its claim.
func claimDelay(r shell.Rig, name string) time.Duration {
	createPods(r, "physics", name, 1, "limits: {"+share+"1Gi}", "")
	began := time.Now()
	r.Must(cluster.Eventually(r.Context(), name+" has its claim", func(ctx context.Context) (bool, error) {
		pod, err := r.Client.CoreV1().Pods("physics").Get(ctx, name+"-0", metav1.GetOptions{})
		return err == nil && len(pod.Status.ResourceClaimStatuses) > 0, err
	}))
	return time.Since(began).Round(100 * time.Millisecond)
}

func largeJob(r shell.Rig) {
	const (
		failedCalls = `apiserver_admission_webhook_rejection_count\{error_type="calling_webhook_error"`
		podPatches  = `apiserver_request_total\{.*resource="pods",scope="resource",subresource="",verb="PATCH"`
	)
	setQuota(r, "bio", "20Gi")
	setQuota(r, "physics", "160Gi")
	r.Log("another team's claim takes", claimDelay(r, "before"), "before the Job")
	failed := counted(r, failedCalls)

	r.Apply(`{apiVersion: batch/v1, kind: Job, metadata: {name: sweep, namespace: bio}, spec: {completions: 500, parallelism: 500,
		template: {spec: {restartPolicy: Never, `+container+`}}}}`, share+"5Gi")
	running := awaitRunning(r, "bio", 4)
	r.Await("^500$", "kubectl get job sweep -n bio -o jsonpath={.status.active}")
	for i := range 3 {
		r.Log("and", claimDelay(r, fmt.Sprint("during-", i)), "beside it")
	}

	patches := counted(r, podPatches)
	r.Do("kubectl delete pod -n bio " + running)
	awaitRunning(r, "bio", 4)
	r.Log("and", claimDelay(r, "after"), "after one of its pods has ended")

	// Kubernetes' own retries can refill the ended pod's room unnoticed. An edit of the quota always
	// reaches the webhook, and must not wake all pods either.
	setQuota(r, "bio", "25Gi")
	awaitRunning(r, "bio", 5)
	r.Log("and", claimDelay(r, "raised"), "after its quota was raised")

	// The Job controller patches the ended pod too.
	patches = counted(r, podPatches) - patches
	failed = counted(r, failedCalls) - failed
	r.Logf("%.0f pod patches, and %.0f failed calls of the webhook", patches, failed)
	if events := r.Do("kubectl get events -n physics -o name --field-selector=reason=FailedResourceClaimCreation"); patches < 1 || patches > 10 || failed > 0 || events != "" {
		r.Errorf("want at most ten patches, and no failure; the other team's failures: %s", events)
	}
}
