package requests

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

func TestPods(t *testing.T) {
	r := shell.Start(t, "req", cluster.NodeSpec{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:4"}, cluster.NodeSpec{Name: "nvl", FakeGPUs: "h100-nvl-94gb:4"},
		cluster.NodeSpec{Name: "mixed", FakeGPUs: "t4:1,l40s:1,l4:1,h100-sxm5-80gb:1,h200-sxm5-141gb:1"})
	step := func(name string, run func(shell.Rig)) {
		r.Step(name, run)
		r.Do("kubectl delete deployments,pods --all --cascade=foreground")
	}

	r.Install("{}")
	step("Deployments with one line", deployments)
	step("pods name their models", namedModels)
	step("the webhook is down", webhookIsDown)
	step("a class of all types gets a warning", ownClass)
	step("an overrun spares the next share", overrun)
	step("pods hear what MPS does", mpsEvents)
	step("a namespace is restored", restored)

	r.Install("{requests: {hami: true, counts: all}, mps: {limitShares: true}, packing: {enabled: true}, deviceClasses: {share: {enabled: true}}}")
	step("a count gets the linked pair", linkedPair)
	step("MPS limits shares, and leaves whole GPUs alone", limitedByMPS)
}

// spec is that of a pod with a container for each of the limits.
func spec(node string, limits ...string) string {
	var containers []string
	for i, each := range limits {
		containers = append(containers, fmt.Sprintf(`{name: c%d, image: "apportion.dev/apportion:dev", command: [sleep, 1d], resources: {limits: {%s}},
			volumeMounts: [{name: fake, mountPath: %s}, {name: shm, mountPath: /dev/shm}]}`, i, each, machine))
	}
	return fmt.Sprintf(`{terminationGracePeriodSeconds: 1, restartPolicy: Always, nodeSelector: {kubernetes.io/hostname: %s}, containers: [%s],
		volumes: [{name: fake, hostPath: {path: %s}}, {name: shm, emptyDir: {medium: Memory}}]}`, node, strings.Join(containers, ", "), machine)
}

const machine = cluster.MachineDir

// allocating has a pod take memory of a GPU.
func allocating(spec, gpu, memory string) string {
	return strings.Replace(spec, "sleep, 1d", fmt.Sprintf("/usr/bin/apportion, fake, allocate, --machine, %s, --gpu, %s, --device-check=%t, --hold, %s", machine, gpu, gpu == "visible", memory), 1)
}

// run returns the UUID of the pod's first GPU.
func run(r shell.Rig, name, spec string) string {
	r.Helper()
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: %s}`, name, spec)
	return r.Await(`GPU-[-\w]+`, "kubectl exec "+name+" -- nvidia-smi -L")
}

func deployments(r shell.Rig) {
	deploy := func(name, limits string) {
		r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s, namespace: default},
			spec: {selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, spec: %s}}}`, name, spec("node-a", limits))
	}
	for _, want := range []struct{ amount, env, profile string }{
		{"20Gi", `BYTES=21329084416\s+\w+FRACTION=1.0000\s+\w+UTILIZATION=0.9000`, "1g.20gb"},
		{"40Gi", `BYTES=42659217408\s+\w+FRACTION=1.0000`, "3g.40gb"},
	} {
		deploy("share", "apportion.dev/gpu-memory: "+want.amount)
		deploy("partition", "apportion.dev/partition-memory: "+want.amount)
		r.Do("kubectl rollout status deployments --timeout=3m")
		r.Await(want.env, "kubectl exec deployment/share -- env")
		r.Await("MIG "+want.profile, "kubectl exec deployment/partition -- nvidia-smi -L")
	}

	r.Do("kubectl delete deployments --all --cascade=foreground")
	deploy("all", "nvidia.com/gpu: 4")
	r.Do("kubectl rollout status deployments --timeout=3m")
	r.Do("kubectl rollout restart deployment all")
	r.Await("would help:\n- Set `maxSurge: 0`", "apportion explain "+r.Await(`pod/(\S+)`, "kubectl get pods -o name --field-selector=status.phase=Pending"))
}

// namedModels has each pod pass over the GPUs that kube-scheduler would try first.
func namedModels(r shell.Rig) {
	for name, test := range map[string]struct{ models, limits, want string }{
		"whole":     {"l4", "nvidia.com/gpu: 1", `^GPU 0: NVIDIA L4 \(`},
		"share":     {"A100 80GB, NVIDIA-L40S", share, `^GPU 0: NVIDIA L40S \(`},
		"partition": {"H200", "apportion.dev/partition-memory: 10Gi", `^GPU 0: NVIDIA H200 .*\s+MIG 1g.18gb`},
	} {
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default, annotations: {apportion.dev/gpu-model: %q}}, spec: %s}`, name, test.models, spec("mixed", test.limits))
		r.Await(test.want, "kubectl exec "+name+" -- nvidia-smi -L")
	}

	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: absent, namespace: default, annotations: {apportion.dev/gpu-model: H1000}}, spec: %s}`, spec("mixed", share))
	r.Await(`(?s)H1000,\s+which\s+does\s+not\s+exist.*T4`, "apportion explain absent")
}

func overrun(r shell.Rig) {
	const twenty = "apportion.dev/gpu-memory: 20Gi"
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: greedy, namespace: default, annotations: {apportion.dev/memory-library: "false"}}, spec: %s}`,
		allocating(spec("node-a", twenty), "visible", "72Gi"))
	overrun := r.Await(`GPU-[-\w]+`, "kubectl exec greedy -- nvidia-smi -L")
	// It takes the only other GPU of the same slice.
	whole := run(r, "whole", spec("node-a", "nvidia.com/gpu: 1"))
	r.Await("MemoryOverrun", "kubectl events --for=pod/greedy")
	r.Await("gpu-"+overrun[4:12]+"$", "kubectl get resourceslices --field-selector=spec.nodeName=node-a -o jsonpath={..devices[*].name}")
	if run(r, "modest", allocating(spec("node-a", twenty), "visible", "15Gi")) == overrun {
		r.Error("the next share is on the GPU that is overrun")
	}

	run(r, "last-resort", spec("node-a", twenty+", nvidia.com/gpu: 3"))
	if events := r.Await("(?s).*NeighborOverrun.*", "kubectl events --for=pod/last-resort"); strings.Contains(events, "greedy") {
		r.Errorf("an Event names the offender: %s", events)
	}

	run(r, "stray", allocating(spec("node-a", share), whole, "70Gi"))
	r.Await("GPUUsedWithoutClaim.*gpu-"+whole[4:12], "kubectl events --for=pod/stray")
	r.Await("NeighborOverrun.*without a claim", "kubectl events --for=pod/whole")
	r.Await("^stray$", "kubectl get events --field-selector=reason=GPUUsedWithoutClaim -o jsonpath={..involvedObject.name}")
}

func mpsEvents(r shell.Rig) {
	const compute = share + ", apportion.dev/gpu-compute-percent: 25"
	run(r, "server", spec("node-a", compute))
	r.Await("SharedMemoryReplaced", "kubectl events --for=pod/server")
	page, err := os.ReadFile("../../../docs/upgrade.md")
	r.Must(err)
	columns := regexp.MustCompile(`custom-columns=[^']+`).Find(page)
	r.Await(`^default +server +True\n$`, "kubectl get resourceclaims --all-namespaces --no-headers --output "+string(columns))

	// Its init container ends when the supervisor is gone.
	const init = `restartPolicy: Never, initContainers: [{name: init, image: "apportion.dev/apportion:dev", command: [sh, -c, "until [ -e /tmp/go ]; do sleep 0.1; done"]}]`
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: job, namespace: default}, spec: %s}`, strings.Replace(spec("node-a", compute), "restartPolicy: Always", init, 1))
	r.Await("^$", "kubectl exec job -c init -- true")
	r.Await("^$", "kubectl get events --field-selector=reason=MPSDaemonEnded -o name")
	const restarts = `kubectl get pods -A -l app.kubernetes.io/component=kubelet-plugin --field-selector=spec.nodeName=node-a -o jsonpath={..containerStatuses[0].restartCount}{..containerStatuses[0].ready}`
	r.Must(r.Cluster.Node("node-a").Signal(r.Context(), "KILL", "apportion-mps"))
	r.Await("1true", restarts)
	r.Await("MPSDaemonEnded", "kubectl events --for=pod/server")
	r.Await("MPSDaemonEnded: container c0 of pod default/server", "apportion doctor")

	r.Must(r.Cluster.Node("node-a").Signal(r.Context(), "KILL", "apportion-mps"))
	r.Do("kubectl exec job -c init -- touch /tmp/go")
	const reasons = `kubectl get resourceclaims -o jsonpath={..conditions[?(@.type=="MPS")].reason}`
	r.Await("THREAD_PERCENTAGE=25", "kubectl exec job -- env")

	// Without the kubelet, the supervisor stays away.
	node := r.Cluster.Node("node-a")
	r.Must(node.StopKubelet(r.Context()))
	r.Must(node.Signal(r.Context(), "KILL", "apportion-mps"))
	r.Await("DaemonEnded", reasons)
	r.Must(node.StartKubelet(r.Context()))
	r.Await("^Running Running$", reasons)
}

func linkedPair(r shell.Rig) {
	run(r, "one", spec("nvl", "nvidia.com/gpu: 1"))
	run(r, "two", spec("nvl", "nvidia.com/gpu: 2"))
	r.Await(`(?s)nvidia2\n.*nvidia3\n`, "kubectl exec two -- ls /dev")
}

func limitedByMPS(r shell.Rig) {
	r.Apply("%s", templateText("hand, namespace: default", "gpu.apportion.dev, capacity: {requests: {memory: 20Gi}}"))
	withClaim := strings.NewReplacer("limits: {}", "claims: [{name: gpu}]", "restartPolicy: Always", "resourceClaims: [{name: gpu, resourceClaimTemplateName: hand}]")
	run(r, "claim", withClaim.Replace(spec("node-a", "")))
	run(r, "three", spec("node-a", "apportion.dev/gpu-memory: 20Gi", "nvidia.com/gpumem: 70000, nvidia.com/gpucores: 30", "nvidia.com/gpu: 1"))

	// The driver of an H100 leaves 81008 of its 81559 MiB, and each share bears its part.
	r.Await("MEM_LIMIT=0=20341M", "kubectl exec claim -- env")
	r.Await("MEM_LIMIT=0=20341M", "kubectl exec three -c c0 -- env")
	r.Await("(?s)PERCENTAGE=30.*MEM_LIMIT=0=69527M", "kubectl exec three -c c1 -- env")
	if env := r.Do("kubectl exec three -c c2 -- env"); strings.Contains(env, "MPS") || strings.Contains(env, "APPORTION_GPU") {
		r.Errorf("a whole GPU has %s", env)
	}
}

func ownClass(r shell.Rig) {
	const warning = "matches MIG partitions as well as GPUs"
	_, err := r.Cluster.RunKubectl(r.Context(), []byte(`---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: own}, spec: {selectors: [{cel: {expression: "device.driver == 'gpu.apportion.dev'"}}]}}`),
		"apply", "--warnings-as-errors", "-f", "-")
	if !strings.Contains(fmt.Sprint(err), warning) {
		r.Errorf("kubectl apply says %v", err)
	}

	r.Await("^DeviceClass own: it "+warning+".*\nNAME", "apportion doctor")
	r.Do("kubectl delete deviceclass own")
}
