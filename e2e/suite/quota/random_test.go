package quota

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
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

// randomLimits has the GiB of each quota. The two scopes together exceed the quota without a scope.
var randomLimits = map[string]int64{"gpus": 100, "guarantee": 60, "borrowing": 60}

// random has eight schedulers at once, whose allocations are often larger than the requests. The names
// of the pods that borrow begin with "borrow".
func random(r shell.Rig) {
	const seed = 85
	setQuota(r, "random", "100Gi")
	r.Do("kubectl create priorityclass borrowed --value=-10")
	setScopedQuota(r, "random", "guarantee", "NotIn", "borrowed", "60Gi")
	setScopedQuota(r, "random", "borrowing", "In", "borrowed", "60Gi")
	owners := [][]metav1.OwnerReference{nil, createOwner(r, "own", ""), createOwner(r, "borrow-a", "borrowed"), createOwner(r, "borrow-b", "borrowed")}

	claims := r.Client.ResourceV1().ResourceClaims("random")
	changes, err := claims.Watch(r.Context(), metav1.ListOptions{ResourceVersion: "0"})
	r.Must(err)
	peak := make(chan map[string]int64)
	go func() { peak <- mostAllocated(changes) }()

	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	var allocations, refusals atomic.Int32
	var workers sync.WaitGroup
	for worker := range uint64(8) {
		workers.Go(func() {
			numbers := rand.New(rand.NewPCG(seed, worker))
			for ctx.Err() == nil {
				owner := owners[numbers.IntN(len(owners))]
				// Calls to a replica that is killed fail in other ways.
				if err := replaceClaim(r, fmt.Sprint("c", worker, "-", numbers.IntN(2)), owner, numbers); err == nil {
					allocations.Add(1)
				} else if strings.Contains(err.Error(), "exceeded quota") {
					refusals.Add(1)
				}
			}
		})
	}
	// These are refused while the claims come and go, and one large and one small pod of each scope fit afterwards.
	r.Await(`gpu-memory +([7-9]\d|1\d\d)Gi `, "kubectl describe quota gpus -n random")
	createPods(r, "random", "oversized", 3, "limits: {"+share+"101Gi}", "")
	for _, class := range []string{"", "borrowed"} {
		pods{namespace: "random", name: class + "large", count: 3, class: class, limit: share + "35Gi", spread: true}.create(r)
		pods{namespace: "random", name: class + "small", count: 1, class: class, limit: share + "2Gi", spread: true}.create(r)
	}
	for range 3 {
		goal := allocations.Load() + 25
		r.Must(cluster.Eventually(ctx, "more allocations", func(context.Context) (bool, error) { return allocations.Load() >= goal, nil }))
		killReplica(r)
	}
	stop()
	workers.Wait()

	r.Do("kubectl delete resourceclaims -l handwritten -n random")
	awaitRunning(r, "random", 4)
	r.Await(`^(\S+/turn-\d+ ?){4}$`, "kubectl get resourceclaims -n random -o jsonpath={..results[*].request}")
	awaitUseOf(r, "random", "guarantee", "37Gi")
	awaitUseOf(r, "random", "borrowing", "37Gi")
	awaitUse(r, "random", "74Gi")

	r.Do("kubectl delete pods --all -n random")
	quotas := slices.Sorted(maps.Keys(randomLimits))
	for _, quota := range quotas {
		awaitUseOf(r, "random", quota, "0")
	}

	changes.Stop()
	most := <-peak
	r.Logf("%d allocations and %d refusals; the most GiB that were allocated: %v", allocations.Load(), refusals.Load(), most)
	if refusals.Load() == 0 {
		r.Error("no claim was refused")
	}
	for _, quota := range quotas {
		if limit := randomLimits[quota]; most[quota] > limit || most[quota] < limit*7/10 {
			r.Errorf("%s: want a quota that was nearly full, and never exceeded", quota)
		}
	}
}

// createOwner creates a pod that never runs, and returns the references of a claim that it owns.
func createOwner(r shell.Rig, name, class string) []metav1.OwnerReference {
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: random},
		spec: {priorityClassName: %q, schedulingGates: [{name: example.com/never}], `+container+`}}`, name, class, "")
	pod, err := r.Client.CoreV1().Pods("random").Get(r.Context(), name, metav1.GetOptions{})
	r.Must(err)
	return []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: name, UID: pod.UID, Controller: new(true)}}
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

func replaceClaim(r shell.Rig, name string, owner []metav1.OwnerReference, numbers *rand.Rand) error {
	claims := r.Client.ResourceV1().ResourceClaims("random")
	if err := claims.Delete(r.Context(), name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return err
	}

	claim := &resourceapi.ResourceClaim{Name: name, OwnerReferences: owner, Labels: map[string]string{"handwritten": "true"}}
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

// mostAllocated follows every stored state, and returns the highest sum in GiB for each quota.
func mostAllocated(changes watch.Interface) map[string]int64 {
	most := map[string]int64{}
	allocated := map[string]*resourceapi.ResourceClaim{}
	for change := range changes.ResultChan() {
		claim, is := change.Object.(*resourceapi.ResourceClaim)
		if !is {
			continue
		}

		delete(allocated, claim.Name)
		if change.Type != watch.Deleted && claim.Status.Allocation != nil {
			allocated[claim.Name] = claim
		}

		sums := map[string]int64{}
		for _, held := range allocated {
			size := new(held.Status.Allocation.Devices.Results[0].ConsumedCapacity["memory"]).Value() >> 30
			sums["gpus"] += size
			sums[scopedQuotaOf(held)] += size
		}
		for quota, sum := range sums {
			most[quota] = max(most[quota], sum)
		}
	}
	return most
}

func scopedQuotaOf(claim *resourceapi.ResourceClaim) string {
	if len(claim.OwnerReferences) > 0 && strings.HasPrefix(claim.OwnerReferences[0].Name, "borrow") {
		return "borrowing"
	}
	return "guarantee"
}
