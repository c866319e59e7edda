// Command draplugin stands in for the kubelet plugin of NVIDIA's DRA driver. It has that driver's name,
// and offers each device node nvidiaN of a directory as the device gpu-N.
//
//	draplugin NODE DIRECTORY
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceslice"
)

const driver = "gpu.nvidia.com"

func main() {
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "draplugin:", err)
		os.Exit(1)
	}
}

func run(node, dev string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config, configErr := rest.InClusterConfig()
	files, err := filepath.Glob(dev + "/nvidia[0-9]*")
	if err := errors.Join(configErr, err, os.MkdirAll(filepath.Join(kubeletplugin.KubeletPluginsDir, driver), 0o750)); err != nil {
		return err
	}

	var slice resourceslice.Slice
	for _, file := range files {
		name := "gpu-" + strings.TrimPrefix(filepath.Base(file), "nvidia")
		slice.Devices = append(slice.Devices, resourceapi.Device{Name: name, Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"type": {StringValue: new("gpu")}}})
		spec := fmt.Appendf(nil, `{"cdiVersion": "0.5.0", "kind": "example.com/gpu", "devices": [{"name": %q, "containerEdits": {"deviceNodes": [{"path": "/dev/%s", "hostPath": %q}]}}]}`,
			name, filepath.Base(file), file)
		if err := os.WriteFile("/var/run/cdi/stand-in-"+name+".json", spec, 0o644); err != nil {
			return err
		}
	}

	helper, err := kubeletplugin.Start(ctx, plugin{}, kubeletplugin.DriverName(driver), kubeletplugin.NodeName(node), kubeletplugin.KubeClient(kubernetes.NewForConfigOrDie(config)))
	if err != nil {
		return err
	}
	defer helper.Stop()
	if err := helper.PublishResources(ctx, resourceslice.DriverResources{Pools: map[string]resourceslice.Pool{node: {Slices: []resourceslice.Slice{slice}}}}); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

type plugin struct{}

func (plugin) PrepareResourceClaims(_ context.Context, claims []*resourceapi.ResourceClaim) (map[types.UID]kubeletplugin.PrepareResult, error) {
	results := map[types.UID]kubeletplugin.PrepareResult{}
	for _, claim := range claims {
		var devices []kubeletplugin.Device
		for _, d := range claim.Status.Allocation.Devices.Results {
			devices = append(devices, kubeletplugin.Device{Requests: []string{d.Request}, PoolName: d.Pool, DeviceName: d.Device, CDIDeviceIDs: []string{"example.com/gpu=" + d.Device}})
		}
		results[claim.UID] = kubeletplugin.PrepareResult{Devices: devices}
	}
	return results, nil
}

func (plugin) UnprepareResourceClaims(_ context.Context, claims []kubeletplugin.NamespacedObject) (map[types.UID]error, error) {
	results := map[types.UID]error{}
	for _, claim := range claims {
		results[claim.UID] = nil
	}
	return results, nil
}

func (plugin) HandleError(_ context.Context, err error, message string) {
	fmt.Fprintln(os.Stderr, message, err)
}

func (plugin) WatchHealthStatus(context.Context, chan<- kubeletplugin.DeviceHealthReport) error {
	return kubeletplugin.ErrHealthNotSupported
}
