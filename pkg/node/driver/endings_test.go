package driver

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// These tests hold the three promises about the end of a claim in docs/development/reliability.md.

// outage is a reason why the first GPU cannot be reached.
type outage struct {
	name       string
	begin, end func(*endingsNode)
	// lasts is how long it has lasted when the claim ends, if that is longer than the node needs to notice.
	lasts time.Duration
	// ofNode is true if the second GPU cannot be reached either.
	ofNode bool
}

func restoreGPU(n *endingsNode) { n.must(n.machine.RestoreGPU(n.uuids[0])) }

func silence(n *endingsNode) { n.must(n.machine.LoseGPUWith(n.uuids[0], "unknown")) }

// drain also fails the removal of a partition, as the real NVML does on a drained GPU.
func drain(active bool) func(*endingsNode) {
	return func(n *endingsNode) {
		n.must(n.machine.UpdateCondition(n.uuids[0], func(c *fakegpu.Condition) { c.Drained = active }))
		if active {
			n.must(n.machine.Fail(n.uuids[0], "mig-destroy", "unknown"))
		} else {
			n.must(n.machine.Heal(n.uuids[0], "mig-destroy"))
		}
	}
}

var outages = []outage{
	{name: "lost", begin: func(n *endingsNode) { n.must(n.machine.LoseGPU(n.uuids[0])) }, end: func(n *endingsNode) { n.must(n.machine.ResetGPU(n.uuids[0])) }},
	{name: "left out", end: restoreGPU, begin: func(n *endingsNode) {
		n.must(n.machine.LeaveOutGPU(n.uuids[0]))
		n.restart()
	}},
	{name: "silent", begin: silence, end: restoreGPU},
	{name: "silent until it is lost", begin: silence, end: restoreGPU, lasts: time.Minute},
	{name: "hung", begin: func(n *endingsNode) { n.setHang(true) }, end: func(n *endingsNode) { n.setHang(false) }},
	{name: "drained", begin: drain(true), end: drain(false)},
	{name: "removed", begin: func(n *endingsNode) { n.must(n.machine.RemoveGPU(n.uuids[0])) }, end: func(n *endingsNode) {
		_, err := n.machine.AddGPU(endingsGPU, 0)
		n.must(err)
	}},
	{name: "driver released", ofNode: true, begin: func(n *endingsNode) { n.setRelease(true) }, end: func(n *endingsNode) { n.setRelease(false) }},
	{name: "driver gone", ofNode: true, end: func(n *endingsNode) { n.must(n.machine.SetDriverVersion(endingsDriver)) }, begin: func(n *endingsNode) {
		n.stop()
		n.must(n.machine.SetDriverVersion("none"))
		n.start()
	}},
}

// portion is what a claim has of a GPU.
type portion struct {
	name string
	// suffix follows the GPU's name in that of the device.
	suffix   string
	consumed map[resourceapi.QualifiedName]resource.Quantity
	config   string
}

var (
	aPartition = portion{name: "partition", suffix: "-mig-3g-40gb-4", consumed: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("40448Mi")}}
	anMPSShare = portion{name: "MPS", consumed: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("8Gi"), "computePercent": resource.MustParse("20")}}
	aTimeSlice = portion{
		name: "time slice", consumed: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("8Gi")},
		config: `{"apiVersion":"resource.apportion.dev/v1alpha1","kind":"GPUConfig","sharing":{"timeSlicing":{"interval":"Long"}}}`,
	}
	aWholeGPU = portion{name: "whole", consumed: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("81559Mi")}}
)

// run allocates devices that are on offer to a claim, and has it prepared at the first attempt.
func (n *endingsNode) run(uid types.UID, h portion, gpus ...int) {
	n.t.Helper()
	var devices resourceapi.DeviceAllocationResult
	for _, gpu := range gpus {
		n.await(fmt.Sprintf("GPU %d offers the %s", gpu, h.name), backWithin, func() bool { return n.offered(gpu, h.suffix) != "" })
		devices.Results = append(devices.Results, resourceapi.DeviceRequestAllocationResult{
			Request: "gpu", Driver: n.config.DriverName, Pool: n.config.NodeName, Device: n.offered(gpu, h.suffix),
			ShareID: new(types.UID(fmt.Sprint(uid, "-on-", gpu))), ConsumedCapacity: h.consumed,
		})
	}
	if h.config != "" {
		opaque := &resourceapi.OpaqueDeviceConfiguration{Driver: n.config.DriverName, Parameters: runtime.RawExtension{Raw: []byte(h.config)}}
		devices.Config = []resourceapi.DeviceAllocationConfiguration{{Source: resourceapi.AllocationConfigSourceClaim, Opaque: opaque}}
	}

	n.must(n.plugin.claims.prepareClaim(n.ctx, &resourceapi.ResourceClaim{
		Namespace: "team", Name: string(uid), UID: uid,
		Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{Devices: devices}},
	}).Err)
}

// end has a claim unprepared at the first attempt.
func (n *endingsNode) end(uid types.UID) {
	n.t.Helper()
	n.must(n.plugin.claims.unprepareClaim(n.ctx, kubeletplugin.NamespacedObject{UID: uid}))
}

func (n *endingsNode) records() []string {
	records, err := filepath.Glob(filepath.Join(n.config.Dir(), "claims", "*.json"))
	n.must(err)
	return records
}

// wantNothingLeft also gives each GPU to a claim, which resets a time slice that has kept its marker.
func (n *endingsNode) wantNothingLeft() {
	n.t.Helper()
	n.await("no record is left", backWithin, func() bool { return len(n.records()) == 0 })
	n.run("last", aWholeGPU, 0, 1)
	n.end("last")

	for _, gpu := range n.summary() {
		n.locked(func() {
			if len(gpu.MIG) > 0 || len(n.mpsUsers[gpu.UUID]) > 0 || n.intervals[gpu.PCIBusID] == "Long" {
				n.t.Errorf("GPU %s has the partitions %v, the MPS users %v and the time slice %q", gpu.UUID, gpu.MIG, n.mpsUsers[gpu.UUID], n.intervals[gpu.PCIBusID])
			}
		})
	}

	events, err := n.client.CoreV1().Events("team").List(n.ctx, metav1.ListOptions{})
	n.must(err)
	for _, event := range events.Items {
		if about := event.InvolvedObject; string(about.UID) != about.Name {
			n.t.Errorf("the Event %s is about a claim that never existed: %s", event.Reason, about.UID)
		}
	}
}

// ending is a row of the table.
type ending struct {
	outage
	portion
	// gpus are the claim's, and again is true if its next pod gets the second GPU.
	gpus  []int
	again bool
	// restarts is true if the plugin restarts between the claim's end and the GPU's return.
	restarts bool
	// slowStart is true if the first reading of that plugin takes longer than its start waits.
	slowStart bool
}

func (e ending) play(t *testing.T) {
	n := newEndingsNode(t)
	n.run("claim", e.portion, e.gpus...)
	e.begin(n)
	n.await("the first GPU is withheld", withheldWithin+perSlowGPU, func() bool { return n.offered(0, e.suffix) == "" })
	time.Sleep(e.lasts)

	n.end("claim")
	if e.slowStart {
		n.restartSlowly()
	} else if e.restarts {
		n.restart()
	}

	if e.again && !e.ofNode {
		n.run("claim", e.portion, 1)
	} else if !e.ofNode {
		n.run("next", aWholeGPU, 1)
	}

	e.end(n)
	if e.again {
		if e.ofNode {
			n.await("the old allocation is undone", backWithin, func() bool { return len(n.records()) == 0 })
			n.run("claim", e.portion, 1)
		}
		n.await("only the new allocation has a record", backWithin, func() bool { return len(n.records()) == 1 })
		e.wantIntact(n)
	}
	n.end("claim")
	n.end("next")
	n.wantNothingLeft()
}

// wantIntact checks that the cleanup has left the claim's new allocation alone.
func (e ending) wantIntact(n *endingsNode) {
	gpus := n.summary()
	second := gpus[slices.IndexFunc(gpus, func(gpu fakegpu.GPUSummary) bool { return gpu.UUID == n.uuids[1] })]
	specs, err := filepath.Glob(filepath.Join(n.config.CDIRoot, "*_claim.json"))
	n.must(err)

	n.locked(func() {
		if len(specs) != 1 || (len(second.MIG) != 1 && len(n.mpsUsers[second.UUID]) != 1 && n.intervals[second.PCIBusID] != "Long") {
			n.t.Errorf("the new allocation has lost its %s, or its spec: %q", e.portion.name, specs)
		}
	})
}

func TestAClaimEndsWhateverKeepsItsGPUOutOfReach(t *testing.T) {
	for _, o := range outages {
		for _, h := range []portion{aPartition, anMPSShare, aTimeSlice} {
			for shape, e := range map[string]ending{"one GPU": {gpus: []int{0}}, "two GPUs": {gpus: []int{0, 1}}, "allocated again": {gpus: []int{0}, again: true}} {
				if h.name == anMPSShare.name && len(e.gpus) > 1 {
					continue // A container has MPS on one GPU at most.
				}

				e.outage = o
				e.portion = h
				// Only a partition leaves a record for the next plugin.
				for _, e.restarts = range slices.Compact([]bool{false, h.name == aPartition.name}) {
					t.Run(fmt.Sprintf("%s/%s/%s/restarts=%t", o.name, h.name, shape, e.restarts), func(t *testing.T) { synctest.Test(t, e.play) })
				}
				if e.restarts {
					e.slowStart = true
					t.Run(fmt.Sprintf("%s/%s/%s/slow start", o.name, h.name, shape), func(t *testing.T) { synctest.Test(t, e.play) })
				}
			}
		}
	}
}

func TestAGPUIsWithheldWhileItsClaimCannotBeUnprepared(t *testing.T) {
	failToEnd := func(n *endingsNode) {
		if n.plugin.claims.unprepareClaim(n.ctx, kubeletplugin.NamespacedObject{UID: "claim"}) == nil {
			n.t.Fatal("Unprepare succeeded")
		}
	}
	awaitTaint := func(n *endingsNode) {
		time.Sleep(39 * time.Second)
		if n.offered(0, "") == "" {
			n.t.Error("the GPU is withheld before three attempts have failed")
		}
		n.await("the GPU is withheld", 25*time.Second, func() bool { return n.offered(0, "") == "" })
	}

	for name, then := range map[string]func(*endingsNode){
		"the kubelet never asks again": func(n *endingsNode) {
			awaitTaint(n)
			n.run("next", aWholeGPU, 1)
			n.end("next")
		},
		"the kubelet asks the next plugin": func(n *endingsNode) {
			awaitTaint(n)
			n.restart()
			n.await("the GPU is on offer", backWithin, func() bool { return n.offered(0, "") != "" })
			failToEnd(n)
			awaitTaint(n)
		},
		"the claim is prepared again": func(n *endingsNode) {
			n.run("claim", aPartition, 0)
			n.must(n.machine.Heal(n.uuids[0], "mig-destroy"))
			time.Sleep(2 * time.Minute)
			if n.offered(0, "") == "" || len(n.summary()[0].MIG) != 1 {
				n.t.Error("the cleanup has gone on")
			}
			n.end("claim")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newEndingsNode(t)
				n.run("claim", aPartition, 0)
				n.must(n.machine.Fail(n.uuids[0], "mig-destroy", "unknown"))
				failToEnd(n)

				then(n)
				n.must(n.machine.Heal(n.uuids[0], "mig-destroy"))
				n.wantNothingLeft()
			})
		})
	}
}
