package driver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceslice"
	"k8s.io/klog/v2"

	"google.golang.org/grpc"
	resourceapi "k8s.io/api/resource/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

var _ kubeletplugin.DRAPlugin = &Driver{}

// errNotActive answers a call about claims that does not come through the handover, which passes
// the kubelet's calls on to the active driver.
var errNotActive = errors.New("this plugin is not the active one on its node")

// listen registers with the kubelet and answers its probes. stop lets the calls under way finish.
func (d *Driver) listen(ctx context.Context) (stop func(), err error) {
	helper, err := kubeletplugin.Start(ctx, d, d.helperOptions()...)
	if err != nil {
		return nil, fmt.Errorf("serve the kubelet: %w", err)
	}
	d.publisher.helper = helper

	// Without its pods, a plugin would start shares without a limit, so an update must halt.
	ready := func(now time.Time) bool { return !d.AsNode.IsRefused() && d.handover.PassesReadiness(now) }
	stopServers, err := startServers(ctx, podServers(d.config, d.Metrics, &healthService{liveness: liveness{d.config}, ready: ready}))
	if err != nil {
		helper.Stop()
		return nil, err
	}

	return func() {
		stopServers()
		d.handover.Drain()
		helper.Stop()
		d.publisher.running.Wait() // It may wait for the API server until the helper stops.
	}, nil
}

func (d *Driver) helperOptions() []kubeletplugin.Option {
	return []kubeletplugin.Option{
		kubeletplugin.DriverName(d.config.DriverName),
		kubeletplugin.NodeName(d.config.NodeName),
		kubeletplugin.KubeClient(observedClient{d.Client, d.publisher.writes}),
		kubeletplugin.PluginDataDirectoryPath(d.config.Dir()),
		kubeletplugin.RegistrarDirectoryPath(d.config.RegistrarDir),
		kubeletplugin.Serialize(false),
		kubeletplugin.RollingUpdate(d.config.instance()),
		kubeletplugin.NodeV1beta1(false), // Every kubelet since 1.34 uses v1.
		kubeletplugin.GRPCInterceptor(d.handover.Intercept),
		kubeletplugin.GRPCInterceptor(d.withWholeClaimDevices),
		kubeletplugin.EnableDeviceMetadata(true, metadataVersions),
		kubeletplugin.CDIDirectory(d.config.CDIRoot),
		// Prepare is called again after a restart of the machine, so these need not wait for the disk.
		kubeletplugin.MetadataFileOps(kubeletplugin.MetadataFileOperations{WriteFile: atomicfile.WriteVolatile}),
	}
}

// PrepareResourceClaims prepares the claims independently and in parallel.
func (d *Driver) PrepareResourceClaims(ctx context.Context, claims []*resourceapi.ResourceClaim) (map[types.UID]kubeletplugin.PrepareResult, error) {
	if plugin := d.active.Load(); plugin != nil {
		return plugin.claims.prepare(ctx, claims), nil
	}
	if len(claims) > 0 {
		return nil, errNotActive
	}
	return map[types.UID]kubeletplugin.PrepareResult{}, nil // The liveness probe asks for no claim.
}

// UnprepareResourceClaims takes each claim's devices back, all at once.
func (d *Driver) UnprepareResourceClaims(ctx context.Context, claims []kubeletplugin.NamespacedObject) (map[types.UID]error, error) {
	if plugin := d.active.Load(); plugin != nil {
		return plugin.claims.unprepare(ctx, claims), nil
	}
	if len(claims) > 0 {
		return nil, errNotActive
	}
	return map[types.UID]error{}, nil
}

// withWholeClaimDevices adds to an answer what the helper library cannot say.
func (d *Driver) withWholeClaimDevices(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	response, err := handler(ctx, request)
	plugin := d.active.Load()
	if prepared, ok := response.(*drapb.NodePrepareResourcesResponse); ok && err == nil && plugin != nil {
		err = addWholeClaimDevices(plugin.preparer, prepared)
	}
	return response, err
}

// HandleError is called by the helper for errors in the background.
func (d *Driver) HandleError(ctx context.Context, err error, msg string) {
	logger := klog.FromContext(ctx)
	plugin := d.active.Load()

	// The helper publishes in the background. In a call of the kubelet, it only reports that health is late.
	_, inCall := grpc.Method(ctx)

	var dropped *resourceslice.DroppedFieldsError
	switch {
	case inCall && errors.Is(err, kubeletplugin.ErrRecoverable):
		logger.Info("The kubelet treats the health of the GPUs as unknown, because NVML is slow or hangs", "reason", err)
	case errors.As(err, &dropped):
		d.Metrics.publishErrors.WithLabelValues(reasonDroppedFields).Inc()
		logger.Error(err, "The cluster does not keep some fields of the devices; they are published without those fields", "featureGates", dropped.DisabledFeatures())
		if plugin != nil {
			plugin.events.node("FieldsDropped", "The API server dropped fields of this node's devices because the feature gates %v are disabled", dropped.DisabledFeatures())
			send[follow.Event](ctx, plugin.toLoop, follow.FieldsDropped{Features: dropped.DisabledFeatures()})
		}
	case errors.Is(err, kubeletplugin.ErrRecoverable):
		d.Metrics.publishErrors.WithLabelValues(reasonOther).Inc()
		d.publisher.writes.giveUp()
		d.publisher.retryLater(ctx)
		before := d.publisher.unpublished.Swap(new(err.Error()))
		if before == nil && plugin != nil {
			plugin.prober.wake()
		}
		logger.Error(err, msg)
	default:
		logger.Error(err, msg)
		d.fail(fmt.Errorf("%s: %w", msg, err))
	}
}
