package nvidiadra

import (
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

func TestTheGuide(t *testing.T) {
	r := start(t, "guide")
	for _, node := range []string{"a", "b"} {
		r.deploy("claim-"+node, node, byClaim)
		r.deploy("count-"+node, node, byCount)
	}
	r.wantRunning(4)
	wantNewPods := func() {
		r.Do("kubectl delete pods --all")
		r.wantRunning(4)
	}
	move := func(node, to string) {
		r.follow("3.", "NODE="+node, "TO="+to)
		r.wantRunning(4)
	}

	r.Await("from-nvidia-dra.md(?s).*exit status 3", "apportion preflight --driver-name gpu.nvidia.com")
	r.follow("1.")
	r.follow("2.")
	r.stopsAtTheDrain("nvidia", "apportion")
	move("a", "apportion")
	wantNewPods()
	r.Do("apportion doctor")

	r.stopsAtTheDrain("apportion", "nvidia")
	move("a", "nvidia")
	r.follow("Go back")
	wantNewPods()

	r.follow("2.")
	move("a", "apportion")
	move("b", "apportion")
	r.follow("4.")
	wantNewPods()
	r.Do("apportion doctor")
}

// stopsAtTheDrain tries to move node a while a pod without a controller has its last GPU.
func (r rig) stopsAtTheDrain(from, to string) {
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: bare, namespace: default}, spec: {nodeSelector: {kubernetes.io/hostname: a},
		terminationGracePeriodSeconds: 1, containers: [{name: main, image: %q, command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 1}}}]}}`, cluster.BusyboxImage)
	r.wantRunning(5)

	if err := r.paste(r.guide("3."), "NODE=a", "TO="+to); err == nil || !strings.Contains(err.Error(), "default/bare") {
		r.Fatalf("the move ends with %v", err)
	}
	r.Await("^"+from+"true$", "kubectl get node a -o jsonpath={.metadata.labels.gpu-driver}{.spec.unschedulable}")
	r.wantRunning(5)
	r.Do("kubectl delete pod bare")
}

func TestMistakes(t *testing.T) {
	r := start(t, "mistakes")
	r.underTheDefaultName()
	r.follow("1.")
	r.follow("2.")
	r.withoutADrain()

	r.sh("helm upgrade nvidia $NVIDIA_CHART -n nvidia --reuse-values --force-conflicts --set kubeletPlugin.nodeSelector.gpu-driver=apportion")
	r.Await("Node a runs both(?s).*exit status 3", "apportion doctor")

	r.Do("kubectl delete deviceclass gpu.nvidia.com")
	r.Await("DeviceClass gpu.nvidia.com is missing", "apportion doctor")
}

// underTheDefaultName installs despite preflight's blocker, and restarts NVIDIA's plugin slowly.
func (r rig) underTheDefaultName() {
	r.sh("apportion preflight -o values > values.yaml || true\n" + fakeValues + "\nhelm install apportion ./deployments/helm/apportion -n apportion-system -f values.yaml --wait")
	r.deploy("count", "a", byCount)
	r.deploy("waiting", "a", "deviceClassName: gpu.apportion.dev")
	r.wantRunning(1)

	r.sh(`plugin="-n nvidia daemonset/dra-driver-nvidia-gpu-kubelet-plugin"
kubectl patch $plugin -p 'spec: {template: {spec: {initContainers: [{name: slow, image: "apportion.dev/busybox:dev", command: [sleep, "50"]}]}}}'
kubectl rollout status $plugin
kubectl patch $plugin --type json -p '[{"op": "remove", "path": "/spec/template/spec/initContainers/0"}]'`)
	r.wantRunning(1)

	r.Do("kubectl delete deployment waiting --cascade=foreground")
	r.sh("helm uninstall apportion -n apportion-system --wait")
}

// withoutADrain moves node a while idle pods hold two of its GPUs, and a monitor has all three.
func (r rig) withoutADrain() {
	r.deploy("claim", "a", byClaim)
	r.wantRunning(2)
	r.Do("kubectl label namespace default resource.kubernetes.io/admin-access=true")
	r.deploy("monitor", "a", byClaim+", allocationMode: All, adminAccess: true")
	r.Await("1/1", "kubectl get deployment monitor")

	r.sh(strings.NewReplacer("kubectl drain", ": drain", `wait_until_gone "[`, `: "[`).Replace(r.guide("3.")), "NODE=a", "TO=apportion")
	r.Await(`(?s)Draining.*Waits for: default/claim-\S+ default/count-.*Pod default/monitor-\S+ has admin access`, "apportion doctor")
	r.Do("kubectl delete deployment monitor --cascade=foreground")

	r.deploy("first", "a", byClaim)
	r.wantRunning(3)
	r.deploy("second", "a", byCount)
	r.Await("Unschedulable", "kubectl get pods -l app=second -o yaml")

	r.Do("kubectl delete deployment count --cascade=foreground")
	r.Await("1/1", "kubectl get deployment second")
	r.wantRunning(3)
}
