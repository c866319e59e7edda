// Package order tests the values that change what a node publishes first, on clusters of their own.
package order

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const anyDevice = `
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: any}
spec: {selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}
`

// podWithClaim takes the name of both, the class and the image.
const podWithClaim = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: %[1]s, namespace: default}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %[2]s}}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: default}
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: gpu, resourceClaimName: %[1]s}]
  containers: [{name: work, image: %[3]q, command: [sleep, "1000000"], resources: {claims: [{name: gpu}]}}]
`

// A node of four H100 has two slices of devices, so the change moves GPUs from one to the other.
func TestTheOrderChangesUnderRunningPods(t *testing.T) {
	if testing.Short() {
		t.Skip("needs root and minutes for a cluster; make e2e-long runs it")
	}
	r := start(t, nil, cluster.NodeSpec{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:4"})
	r.kubectl(anyDevice, "apply", "--filename=-")
	gpus := r.awaitOrder("each GPU after its partitions", "mgmgmgmg")
	r.run("whole", "gpu.apportion.dev", gpus[0])
	r.run("either-before", "any", gpus[1]+"-mig-1g-10gb-")
	r.awaitOrder("the partly used GPU, then the full one without its partitions", "mggmgmg")
	const containers = `--output=jsonpath={.items[*].status.containerStatuses[*].containerID}`
	before := r.kubectl("", "get", "pods", containers)

	if err := r.cluster.InstallDriver(t.Context(), map[string]any{"partitions": map[string]any{"wholeGPUsFirst": true}}); err != nil {
		t.Fatal(err)
	}
	r.awaitOrder("whole GPUs first", "ggggm")
	if after := r.kubectl("", "get", "pods", containers); after != before {
		t.Errorf("the containers were %s, and are %s", before, after)
	}
	// The scheduler still counts both earlier claims, and partitions still gather on one GPU.
	r.run("either-after", "any", gpus[2])
	r.run("partition", "mig.apportion.dev", gpus[1]+"-mig-1g-10gb-")
	r.run("last", "gpu.apportion.dev", gpus[3])
	r.kubectl(fmt.Sprintf(podWithClaim, "waits", "gpu.apportion.dev", cluster.BusyboxImage), "apply", "--filename=-")
	r.kubectl("", "wait", "--for=condition=PodScheduled=False", "--timeout=3m", "pod/waits")

	// The second slice of devices is empty by now, and the pool still serves.
	r.kubectl("", "delete", "pod", "whole")
	r.kubectl("", "wait", "--for=condition=Ready", "--timeout=3m", "pod/waits")
	r.wantDevice("waits", gpus[0])
}

type rig struct {
	t       *testing.T
	cluster *cluster.Cluster
	client  kubernetes.Interface
}

func start(t *testing.T, values map[string]any, nodes ...cluster.NodeSpec) *rig {
	t.Helper()
	s := shell.Start(t, "order", nodes...)
	s.Must(s.Cluster.InstallDriver(t.Context(), values))
	return &rig{t: t, cluster: s.Cluster, client: s.Client}
}

func (r *rig) kubectl(input string, arguments ...string) string {
	r.t.Helper()
	out, err := r.cluster.RunKubectl(r.t.Context(), []byte(input), arguments...)
	if err != nil {
		state, stateErr := r.cluster.RunKubectl(r.t.Context(), nil, "get", "pods,resourceclaims,events", "--output=wide")
		r.t.Fatalf("kubectl %v: %v\n%s%v", arguments, err, state, stateErr)
	}
	return string(out)
}

// awaitOrder waits for a pool of one generation whose devices are as wanted: g for each GPU, and m for
// each run of partitions. It returns the GPUs' names.
func (r *rig) awaitOrder(what, want string) (gpus []string) {
	r.t.Helper()
	err := cluster.Eventually(r.t.Context(), what, func(ctx context.Context) (bool, error) {
		list, err := r.client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err
		}
		slices.SortFunc(list.Items, func(a, b resourceapi.ResourceSlice) int { return strings.Compare(a.Name, b.Name) })
		var got string
		gpus = nil
		for _, slice := range list.Items {
			if pool := slice.Spec.Pool; pool != list.Items[0].Spec.Pool || pool.ResourceSliceCount != int64(len(list.Items)) {
				return false, fmt.Errorf("%s, one of %d slices, is of the pool %+v", slice.Name, len(list.Items), pool)
			}
			for _, d := range slice.Spec.Devices {
				switch {
				case !strings.Contains(d.Name, "-mig-"):
					got, gpus = got+"g", append(gpus, d.Name)
				case !strings.HasSuffix(got, "m"):
					got += "m"
				}
			}
		}
		return got == want, fmt.Errorf("the devices are %s, want %s", got, want)
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return gpus
}

// run starts a pod with a device of a class, and checks which it gets.
func (r *rig) run(name, class, device string) {
	r.t.Helper()
	r.kubectl(fmt.Sprintf(podWithClaim, name, class, cluster.BusyboxImage), "apply", "--filename=-")
	r.kubectl("", "wait", "--for=condition=Ready", "--timeout=3m", "pod/"+name)
	r.wantDevice(name, device)
}

// wantDevice checks a claim's device, apart from a partition's placement.
func (r *rig) wantDevice(claim, want string) {
	r.t.Helper()
	got := r.kubectl("", "get", "resourceclaim", claim, "--output=jsonpath={.status.allocation.devices.results[*].device}")
	if got != want && (!strings.HasSuffix(want, "-") || strings.TrimRight(got, "0123456789") != want) {
		r.t.Fatalf("claim %s has %s, want %s", claim, got, want)
	}
}
