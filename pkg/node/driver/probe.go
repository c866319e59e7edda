package driver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/atomicfile"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/node/mps"
)

const (
	// probeInterval is the time between probes of a healthy node, and probeAgain of an unhealthy
	// one. A failed Prepare or a change of the NVIDIA driver starts a probe at once.
	probeInterval = time.Minute
	probeAgain    = 5 * time.Second
)

// probed is what the last probe found.
type probed struct {
	onBus   int
	problem gpunode.Problem
}

// notProbed is the result before the first probe of a driver.
func (d *Driver) notProbed() *probed {
	return &probed{
		onBus:   inventory.GPUsOnBus(inventory.SysFS(d.config.DriverRoot)),
		problem: gpunode.Problem{Reason: fleet.NotProbed, Message: "the node has not been probed with this NVIDIA driver yet"},
	}
}

// followProbes probes the node until ctx ends. The probe has a writer of CDI specs of its own, so
// that no Prepare waits for it.
func (d *Driver) followProbes(ctx context.Context, specs *cdi.Writer) {
	for {
		result := d.notProbed()
		if node := d.seen.Load().Node; node.Problem == "" && node.Changing == "" {
			result.problem = d.probe(ctx, specs, node)
		}
		d.probed.Store(result)
		pause := probeInterval
		if published := d.checkPublished(ctx); !published || result.problem.Reason != "" && result.onBus > 0 {
			pause = probeAgain
		}
		select {
		case <-ctx.Done():
			return
		case <-d.probeDue:
		case <-time.After(pause):
		}
	}
}

// probe tries what a Prepare of each free GPU needs, and leaves nothing behind.
func (d *Driver) probe(ctx context.Context, specs *cdi.Writer, node inventory.Node) gpunode.Problem {
	file := filepath.Join(d.config.Dir(), "probe")
	if err := errors.Join(atomicfile.WriteVolatile(file, []byte("probe\n"), 0o600), os.RemoveAll(file)); err != nil {
		// The name of the temporary file would make each message a new one.
		if cause, ok := errors.AsType[*os.PathError](err); ok {
			err = cause.Err
		}
		return gpunode.Problem{Reason: fleet.DiskNotWritable, Message: fmt.Sprintf("no claim can be recorded in %s: %v; free space on its disk, or repair it", d.config.Dir(), err)}
	}
	used, model := d.used(), d.seen.Load().Model
	for _, gpu := range node.GPUs {
		if used[gpu.UUID] || gpu.Problem != "" || len(model.DevicesOf(gpu.UUID)) == 0 {
			continue
		}
		if err := specs.Probe(ctx, gpu.UUID); err != nil {
			return gpunode.Problem{Reason: fleet.CDISpecFailed, Message: fmt.Sprintf("GPU %s: %v", gpu.UUID, err)}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := mps.New(filepath.Join(d.config.MPSDir(), mps.SocketName)).List(ctx); err != nil && !errors.Is(err, mps.ErrUnavailable) {
		return gpunode.Problem{Reason: fleet.MPSNotAnswering, Message: err.Error()}
	}
	return gpunode.Problem{}
}

// notYetPublished is why there are no slices at the start.
var notYetPublished = new("the API server has not yet said which features it has, or which pods are on the node")

// checkPublished says whether the devices are published. The helper reports its failures but not
// its recovery, so after a failure the API server is asked.
func (d *Driver) checkPublished(ctx context.Context) bool {
	why, wanted := d.unpublished.Load(), d.handedOver.Load()
	if why == nil || wanted == nil {
		return why == nil
	}
	list, err := d.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{FieldSelector: fields.Set{
		resourceapi.ResourceSliceSelectorNodeName: d.config.NodeName, resourceapi.ResourceSliceSelectorDriver: d.config.DriverName,
	}.String()})
	if err != nil || len(list.Items) != len(*wanted) {
		return false // The helper's error stands.
	}
	want, have := sets.New[string](), sets.New[string]()
	note := func(in sets.Set[string], devices []resourceapi.Device) {
		for _, device := range devices {
			in.Insert(fmt.Sprint(device.Name, " ", len(device.Taints)))
		}
	}
	for i, slice := range *wanted {
		note(want, slice.Devices)
		note(have, list.Items[i].Spec.Devices)
	}
	return want.Equal(have) && d.unpublished.CompareAndSwap(why, nil)
}
