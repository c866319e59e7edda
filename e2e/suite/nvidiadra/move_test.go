package nvidiadra

import (
	"strings"
	"testing"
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
		r.sh(r.guide("3."), "NODE="+node, "TO="+to)
		r.wantRunning(4)
	}

	r.Await("from-nvidia-dra.md(?s).*exit status 3", "apportion preflight --driver-name gpu.nvidia.com")
	r.sh(r.guide("1.") + r.guide("2."))
	move("a", "apportion")
	wantNewPods()
	r.Do("apportion doctor")

	move("a", "nvidia")
	r.sh(r.guide("Go back"))
	wantNewPods()

	r.sh(r.guide("2."))
	move("a", "apportion")
	move("b", "apportion")
	r.sh(r.guide("4."))
	wantNewPods()
	r.Do("apportion doctor")
}

func TestMistakes(t *testing.T) {
	r := start(t, "mistakes")
	r.underTheDefaultName()
	r.sh(r.guide("1.") + r.guide("2."))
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

	r.sh(strings.Replace(r.guide("3."), "kubectl drain", "# kubectl drain", 1), "NODE=a", "TO=apportion")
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
