package requests

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

const spreadAnnotation = `, annotations: {apportion.dev/spread: "true"}`

// exactQuota has room for twelve shares of 5Gi, if each counts once.
const exactQuota = `{apiVersion: v1, kind: ResourceQuota, metadata: {name: exact},
  spec: {hard: {gpu.apportion.dev.deviceclass.resource.k8s.io/devices: 12, limits.apportion.dev/gpu-memory: 60Gi}}}`

func spreadShares(p plane) {
	p.addNode("current", map[string]string{"release": "current"})
	p.addNode("old", map[string]string{"release": "old"}, func(slice *resourceapi.ResourceSlice) {
		for i := range slice.Spec.Devices {
			slice.Spec.Devices[i].Capacity = devicemodel.WithoutTurn(slice.Spec.Devices[i].Capacity)
		}
	})

	for release, want := range map[string]string{"current": "[1 1 1 1 2 2 2 2]", "old": "[12]"} {
		if got := p.spreadOn(release); got != want {
			p.Errorf("on the %s node, the GPUs have %s replicas, want %s", release, got, want)
		}
	}

	const try = "create --warnings-as-errors --dry-run=server -f -"
	p.want(`^pod/x created \(server dry run\)\n$`, podText("x"+spreadAnnotation, share), try)
	p.want("no effect without a share", podText("x"+spreadAnnotation, "nvidia.com/gpu: 1"), try)
	p.want("no effect on a pod with several", podText("x"+spreadAnnotation, share+", nvidia.com/gpu: 2"), try)
}

// spreadOn creates twelve replicas for a node, in a namespace of its name, and returns how many are on each GPU.
func (p plane) spreadOn(node string) string {
	p.want("created", "", "create namespace "+node)
	p.want("labeled", "", "label namespace "+node+" apportion.dev/memory-quota=true")
	p.want("created", exactQuota, "create -f - -n "+node)
	p.await("^12$", "", "get quota exact -o jsonpath={.status.hard.gpu\\.apportion\\.dev\\.deviceclass\\.resource\\.k8s\\.io/devices} -n "+node)

	oneByOne, err := cluster.CountsSharesTwice(p.client)
	p.must(err)
	for i := range 12 {
		pod := p.parse(podText(fmt.Sprint("p", i, spreadAnnotation), "apportion.dev/gpu-memory: 5Gi"))
		pod.Spec.NodeSelector = map[string]string{"release": node}
		created, err := p.client.CoreV1().Pods(node).Create(p.Context(), pod, metav1.CreateOptions{})
		p.must(err)
		if created.Spec.Affinity != nil {
			p.Errorf("pod %s was packed", created.Name)
		}
		if oneByOne {
			p.await("^"+node+"$", "", "get pod -o jsonpath={.spec.nodeName} -n "+node+" "+created.Name)
		}
	}
	p.await("^("+node+" ?){12}$", "", "get pods -o jsonpath={..spec.nodeName} -n "+node)

	onGPU := map[string]int{}
	for device := range strings.FieldsSeq(p.kubectl("", "get resourceclaims -o jsonpath={..allocation.devices.results[*].device} -n "+node)) {
		onGPU[device]++
	}
	return fmt.Sprint(slices.Sorted(maps.Values(onGPU)))
}
