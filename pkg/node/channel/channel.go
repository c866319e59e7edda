// Package channel is the DRA driver that gives a pod the IMEX channel of its ComputeDomain. It runs in
// the kubelet plugin, and its CDI specs are its only state. It neither assigns numbers nor runs a daemon.
package channel

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceslice"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

const (
	// TaintKey keeps new claims from a node whose daemon is not ready.
	TaintKey = computedomain.Driver + "/not-ready"
	// askEvery paces the questions to the daemon, which announces nothing.
	askEvery  = 5 * time.Second
	askWithin = 10 * time.Second
)

// Plugin is the driver of one node. Its exported fields are set before its first use.
type Plugin struct {
	// Enabled is false where it only lets the pods go that got a channel earlier.
	Enabled bool
	// CheckPods refuses a claim for what else its pods have; nil for no check.
	CheckPods func(context.Context, *resourceapi.ResourceClaim) error
	Client    kubernetes.Interface
	// Namespace is Apportion's own.
	Namespace, NodeName, BootID string
	// DriverDir is the GPU driver's directory, and RegistrarDir the kubelet's for registration.
	DriverDir, RegistrarDir string
	// Specs has the vendor [computedomain.Driver].
	Specs *cdi.Writer
	// Node returns what is known of the hardware now.
	Node func() inventory.Node

	// mu guards prepared, which has the notes of the specs by claim, and the specs themselves.
	mu       sync.Mutex
	prepared map[types.UID]note
	problem  atomic.Pointer[string]
	// fieldsDropped is true in a cluster without shareable devices or taints.
	fieldsDropped atomic.Bool
	fail          context.CancelCauseFunc
}

// Run serves the kubelet until ctx ends. A failure is its [Plugin.Problem], and leaves the GPUs alone.
func (p *Plugin) Run(ctx context.Context) {
	if err := p.run(ctx); err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "IMEX channels are not served")
		p.problem.Store(new(fmt.Sprintf("channels are not served: %v; delete the plugin's pod to try again", err)))
	}
}

func (p *Plugin) run(ctx context.Context) error {
	ctx, p.fail = context.WithCancelCause(ctx)
	defer p.fail(nil)
	if found, err := p.load(); err != nil || !p.Enabled && found == 0 {
		return err
	}
	dir := filepath.Join(p.DriverDir, "nvlink")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	helper, err := kubeletplugin.Start(ctx, p,
		kubeletplugin.DriverName(computedomain.Driver), kubeletplugin.NodeName(p.NodeName), kubeletplugin.KubeClient(p.Client),
		kubeletplugin.PluginDataDirectoryPath(dir), kubeletplugin.RegistrarDirectoryPath(p.RegistrarDir),
		kubeletplugin.NodeV1beta1(false), kubeletplugin.HealthService(false))
	if err != nil {
		return err
	}
	defer helper.Stop()
	for tick := time.Tick(askEvery); ; {
		// Until the GPUs are known, the pool of the last process stays.
		if p.Enabled && !inventory.GPUsUnknown(p.Node()) {
			// The helper writes only what differs.
			if err := helper.PublishResources(ctx, p.resources(ctx)); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick:
		}
	}
}

// resources asks the daemon, and returns what to publish.
func (p *Plugin) resources(ctx context.Context) resourceslice.DriverResources {
	node, device, problem := p.Node(), computedomain.Device(), ""
	clique, err := cliqueOf(node)
	if err == nil {
		err = p.daemonReady(ctx, clique)
	}
	device.Attributes[computedomain.AttributeClique] = resourceapi.DeviceAttribute{StringValue: &clique}
	if err != nil {
		problem, device.Taints = err.Error(), []resourceapi.DeviceTaint{{Key: TaintKey, Effect: resourceapi.DeviceTaintEffectNoSchedule}}
	}
	if p.fieldsDropped.Load() {
		problem = "the cluster has no shareable devices or no device taints; ComputeDomains need Kubernetes 1.36 or newer"
	}
	p.problem.Store(&problem)
	if len(node.GPUs) == 0 || p.fieldsDropped.Load() {
		return resourceslice.DriverResources{}
	}
	return resourceslice.DriverResources{Pools: map[string]resourceslice.Pool{p.NodeName: {Slices: []resourceslice.Slice{{Devices: []resourceapi.Device{device}}}}}}
}

// Problem says why the node gives out no channels, and is empty if it does.
func (p *Plugin) Problem() string {
	return *cmp.Or(p.problem.Load(), new("the IMEX daemon has not been asked yet"))
}

// cliqueOf is empty only for a node that is known to be in none: its pods start without a channel.
func cliqueOf(node inventory.Node) (clique string, err error) {
	unknown := errors.New("no GPU can be asked for the node's clique")
	var unregistered error
	for _, gpu := range node.GPUs {
		switch own := gpu.Condition.FabricClique; {
		case gpu.Problem != "" || gpu.Lent:
		case !ptr.Deref(gpu.Condition.FabricReady, true):
			unregistered = fmt.Errorf("GPU %s is not registered with its NVLink fabric; nvidia-smi -q shows its state", gpu.UUID)
		case own != "" && clique != "" && own != clique:
			return "", fmt.Errorf("the node's GPUs are in different cliques, %s and %s; put them into one NVLink partition", clique, own)
		default:
			clique, unknown = cmp.Or(clique, own), nil
		}
	}
	if clique != "" {
		return clique, nil
	}
	return "", cmp.Or(unregistered, unknown)
}

// daemonReady asks the supervisor. A node without a clique needs no daemon.
func (p *Plugin) daemonReady(ctx context.Context, clique string) error {
	if clique == "" {
		return nil
	}
	var status computedomain.DaemonStatus
	conn, err := new(net.Dialer).DialContext(ctx, "unix", computedomain.StatusSocket(p.DriverDir))
	if err == nil {
		err = errors.Join(conn.SetDeadline(time.Now().Add(askWithin)), json.NewDecoder(conn).Decode(&status), conn.Close())
	}
	switch {
	case err != nil:
		return fmt.Errorf("apportion-imex does not answer; check its pod, which runs on nodes with the label nvidia.com/gpu.clique (%w)", err)
	case status.Problem != "":
		return errors.New(status.Problem)
	case cmp.Or(status.Clique, clique) != clique:
		return fmt.Errorf("the node has moved from clique %s to %s; nvidia-imex is restarted when no pod of the node has a channel", status.Clique, clique)
	}
	return nil
}

// HandleError implements [kubeletplugin.DRAPlugin].
func (p *Plugin) HandleError(ctx context.Context, err error, msg string) {
	klog.FromContext(ctx).Error(err, msg, "driver", computedomain.Driver)
	if _, dropped := errors.AsType[*resourceslice.DroppedFieldsError](err); dropped {
		p.fieldsDropped.Store(true)
	} else if !errors.Is(err, kubeletplugin.ErrRecoverable) {
		p.fail(fmt.Errorf("%s: %w", msg, err))
	}
}

// WatchHealthStatus implements [kubeletplugin.DRAPlugin]. A channel has no health of its own.
func (p *Plugin) WatchHealthStatus(context.Context, chan<- kubeletplugin.DeviceHealthReport) error {
	return kubeletplugin.ErrHealthNotSupported
}
