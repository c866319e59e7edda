package quota

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

func memory(gibibytes int64) map[resourceapi.QualifiedName]resource.Quantity {
	return map[resourceapi.QualifiedName]resource.Quantity{"memory": *resource.NewQuantity(gibibytes<<30, resource.BinarySI)}
}

// random has eight schedulers at once, whose allocations are often larger than the requests.
func random(r shell.Rig) {
	const seed = 85
	setQuota(r, "random", "100Gi")
	claims := r.Client.ResourceV1().ResourceClaims("random")
	changes, err := claims.Watch(r.Context(), metav1.ListOptions{ResourceVersion: "0"})
	r.Must(err)
	peak := make(chan int64)
	go func() { peak <- mostAllocated(changes) }()

	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	var allocations, refusals atomic.Int32
	var workers sync.WaitGroup
	for worker := range uint64(8) {
		workers.Go(func() {
			numbers := rand.New(rand.NewPCG(seed, worker))
			for ctx.Err() == nil {
				// Calls to a replica that is killed fail in other ways.
				if err := replaceClaim(r, fmt.Sprint("c", worker, "-", numbers.IntN(2)), numbers); err == nil {
					allocations.Add(1)
				} else if strings.Contains(err.Error(), "exceeded quota") {
					refusals.Add(1)
				}
			}
		})
	}
	// These are refused while the claims come and go, and exactly two of them fit afterwards.
	r.Await(`gpu-memory +([7-9]\d|1\d\d)Gi `, "kubectl describe quota gpus -n random")
	createPods(r, "random", "oversized", 3, "limits: {"+share+"101Gi}", "")
	createPods(r, "random", "waiting", 3, "limits: {"+share+"35Gi}", "")
	for range 3 {
		goal := allocations.Load() + 25
		r.Must(cluster.Eventually(ctx, "more allocations", func(context.Context) (bool, error) { return allocations.Load() >= goal, nil }))
		killReplica(r)
	}
	stop()
	workers.Wait()

	r.Do("kubectl delete resourceclaims -l handwritten -n random")
	awaitRunning(r, "random", 2)
	r.Do("kubectl delete pods --all -n random")
	awaitUse(r, "random", "0")
	changes.Stop()
	most := <-peak
	r.Logf("%d allocations and %d refusals; at most %dGi were allocated", allocations.Load(), refusals.Load(), most)
	if most > 100 || most < 70 || refusals.Load() == 0 {
		r.Error("want a quota that was nearly full, and never exceeded")
	}
}

// killReplica kills the older replica's process, and waits until both are ready again.
func killReplica(r shell.Rig) {
	pod := r.Do("kubectl get pods --sort-by=.metadata.creationTimestamp -o jsonpath={.items[0].metadata.name}" + webhook)
	id := r.Await(`containerd://(\w+)`, "kubectl get pod "+pod+" -o jsonpath={..containerID} -n "+cluster.DriverNamespace)
	_, err := r.Cluster.Node("a").Exec(r.Context(), "ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=KILL", id)
	r.Must(err)

	r.Do("kubectl delete pod " + pod + " -n " + cluster.DriverNamespace)
	r.Await("^true true$", "kubectl get pods -o jsonpath={..containerStatuses[*].ready}"+webhook)
}

func replaceClaim(r shell.Rig, name string, numbers *rand.Rand) error {
	claims := r.Client.ResourceV1().ResourceClaims("random")
	if err := claims.Delete(r.Context(), name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return err
	}

	claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"handwritten": "true"}}}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: "gpu.apportion.dev", Capacity: &resourceapi.CapacityRequirements{Requests: memory(1 + numbers.Int64N(4))},
	}}}
	claim, err := claims.Create(r.Context(), claim, metav1.CreateOptions{})
	if err != nil {
		return err
	}

	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{
		Request: "gpu", Driver: "gpu.apportion.dev", Pool: "elsewhere", Device: "gpu", ShareID: &claim.UID, ConsumedCapacity: memory(1 + numbers.Int64N(40)),
	}}}}
	_, err = claims.UpdateStatus(r.Context(), claim, metav1.UpdateOptions{})
	return err
}

// mostAllocated follows every stored state, and returns the highest sum in GiB.
func mostAllocated(changes watch.Interface) (most int64) {
	var sum int64
	held := map[string]int64{}
	for change := range changes.ResultChan() {
		claim, is := change.Object.(*resourceapi.ResourceClaim)
		if !is {
			continue
		}

		sum -= held[claim.Name]
		delete(held, claim.Name)
		if change.Type != watch.Deleted && claim.Status.Allocation != nil {
			held[claim.Name] = new(claim.Status.Allocation.Devices.Results[0].ConsumedCapacity["memory"]).Value() >> 30
		}
		sum += held[claim.Name]
		most = max(most, sum)
	}
	return most
}
