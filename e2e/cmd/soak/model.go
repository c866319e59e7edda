package main

import (
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/e2e/gpumodel"
)

// The state of the nodes is written as sentences: those that the model expects for the claims
// are compared with those that were observed.

func recorded(node string, claim types.UID, device string) string {
	return fmt.Sprintf("a record on %s that claim %s has %s", node, claim, device)
}

func specified(node string, claim types.UID, deviceNodes sets.Set[string]) string {
	return fmt.Sprintf("a CDI spec on %s that gives claim %s %s", node, claim, strings.Join(sets.List(deviceNodes), " "))
}

func limited(pod types.UID, gpu string, bytes int64) string {
	return fmt.Sprintf("a limit of %d bytes of %s for pod %s", bytes, gpu, pod)
}

func owned(node, device string, claim types.UID) string {
	return fmt.Sprintf("an owner of %s on %s: claim %s", device, node, claim)
}

func used(node, device string, claim, pod types.UID) string {
	return fmt.Sprintf("a user of %s on %s by claim %s: pod %s", device, node, claim, pod)
}

// gpuFacts are what the model knows of a GPU. The device node is "/dev/nvidia0".
type gpuFacts struct {
	// kept is the part of the memory that the NVIDIA driver keeps.
	memory, kept int64
	deviceNode   string
}

// look is what was seen of a cluster at one time.
type look struct {
	gpus      map[string]gpuFacts
	published gpumodel.Published
	claims    []resourceapi.ResourceClaim
	// running are the pods that run.
	running sets.Set[types.UID]
	// found is what is on the nodes, in the sentences above.
	found sets.Set[string]
	// lost is a GPU that was lost and has not been reset yet, and untilReset are its partitions. They
	// need no claim: the plugin leaves them to the reset, without which no real GPU returns.
	lost       string
	untilReset []string
}

// differences are what contradicts the model, in order: GPUs hold no more than they can;
// what claims of running pods have is on the nodes; and there is nothing else but what
// belongs to other allocated claims, which may be about to start or to end.
func (l *look) differences() []string {
	model := map[string]*gpumodel.GPU{}
	for uuid, facts := range l.gpus {
		model[uuid] = gpumodel.New(uuid, facts.memory)
	}
	var out []string
	for _, err := range l.published.Check(model, l.claims) {
		out = append(out, "given twice: "+err.Error())
	}
	must, may := sets.New[string](), sets.New(l.untilReset...)
	for _, claim := range l.claims {
		if claim.Status.Allocation == nil {
			continue
		}
		expected := l.expected(claim)
		may.Insert(expected...)
		if slices.ContainsFunc(claim.Status.ReservedFor, func(r resourceapi.ResourceClaimConsumerReference) bool { return l.running.Has(r.UID) }) {
			must.Insert(expected...)
		}
	}
	for _, missing := range sets.List(must.Difference(l.found)) {
		out = append(out, "missing: "+missing)
	}
	for _, extra := range sets.List(l.found.Difference(may)) {
		out = append(out, "of no claim: "+extra)
	}
	return out
}

// expected is what there is on the node of an allocated claim, in no order.
func (l *look) expected(claim resourceapi.ResourceClaim) []string {
	all := l.published.Places(claim)
	deviceNodes, limits, node := sets.New[string](), map[string]int64{}, ""
	for _, result := range claim.Status.Allocation.Devices.Results {
		device := l.published.Of(result)
		gpu := gpumodel.GPUOf(device)
		node = result.Pool
		deviceNodes.Insert(l.gpus[gpu].deviceNode)
		all = append(all, recorded(node, claim.UID, result.Device), owned(node, result.Device, claim.UID))
		memory := result.ConsumedCapacity["memory"]
		if !gpumodel.IsPartition(device) && gpumodel.IsLimited(device) && memory.Value() < l.gpus[gpu].memory {
			// Each share bears its part of what the driver keeps, and the rest is rounded down to a MiB.
			total, kept := l.gpus[gpu].memory>>20, l.gpus[gpu].kept>>20
			limits[gpu] += memory.Value() >> 20 * (total - kept) / total << 20
		}
		for _, reserved := range claim.Status.ReservedFor {
			all = append(all, used(node, result.Device, claim.UID, reserved.UID))
		}
	}
	all = append(all, specified(node, claim.UID, deviceNodes))
	for gpu, bytes := range limits {
		for _, reserved := range claim.Status.ReservedFor {
			all = append(all, limited(reserved.UID, gpu, bytes))
		}
	}
	return all
}
