// Command deviceplugin is a classic device plugin for tests of the fence. Each argument is one
// device: its resource, its ID and the host's device node that a container gets for it. After
// SIGUSR1 all devices are unhealthy.
//
//	deviceplugin nvidia.com/gpu,GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34::0,/dev/nvidia0
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "deviceplugin:", err)
		os.Exit(1)
	}
}

// run ends with an error when the kubelet goes away, to be started again and register anew.
func run(devices []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	broken, stopBreaking := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	defer stopBreaking()
	plugins := map[string]*plugin{}
	for _, device := range devices {
		fields := strings.Split(device, ",")
		if len(fields) != 3 {
			return fmt.Errorf("device %q: give RESOURCE,ID,NODE", device)
		}
		if plugins[fields[0]] == nil {
			plugins[fields[0]] = &plugin{nodes: map[string]string{}, broken: broken.Done(), fail: fail}
		}
		plugins[fields[0]].nodes[fields[1]] = fields[2]
	}
	group, serving := errgroup.WithContext(ctx)
	for resource, p := range plugins {
		group.Go(func() error { return p.serve(serving, group, resource) })
	}
	return errors.Join(group.Wait(), context.Cause(ctx))
}

// plugin serves one resource.
type plugin struct {
	api.UnimplementedDevicePluginServer
	// nodes are device nodes by the device's ID.
	nodes  map[string]string
	broken <-chan struct{}
	fail   context.CancelCauseFunc
}

// serve registers the resource, and has the group serve it until ctx ends.
func (p *plugin) serve(ctx context.Context, group *errgroup.Group, resource string) error {
	socket := "nvidia-" + path.Base(resource) + ".sock"
	if err := os.RemoveAll(api.DevicePluginPath + socket); err != nil {
		return err
	}
	listener, err := net.Listen("unix", api.DevicePluginPath+socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	api.RegisterDevicePluginServer(server, p)
	group.Go(func() error { return server.Serve(listener) })
	context.AfterFunc(ctx, server.Stop)
	conn, err := grpc.NewClient("unix://"+api.KubeletSocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	_, err = api.NewRegistrationClient(conn).Register(ctx, &api.RegisterRequest{Version: api.Version, Endpoint: socket, ResourceName: resource})
	return errors.Join(err, conn.Close())
}

func (p *plugin) GetDevicePluginOptions(context.Context, *api.Empty) (*api.DevicePluginOptions, error) {
	return &api.DevicePluginOptions{}, nil
}

func (p *plugin) ListAndWatch(_ *api.Empty, stream api.DevicePlugin_ListAndWatchServer) error {
	defer p.fail(errors.New("the kubelet has gone"))
	health, broken := api.Healthy, p.broken
	for {
		var list api.ListAndWatchResponse
		for id := range p.nodes {
			list.Devices = append(list.Devices, &api.Device{ID: id, Health: health})
		}
		if err := stream.Send(&list); err != nil {
			return err
		}
		select {
		case <-stream.Context().Done():
			return nil
		case <-broken:
			health, broken = api.Unhealthy, nil
		}
	}
}

func (p *plugin) Allocate(_ context.Context, request *api.AllocateRequest) (*api.AllocateResponse, error) {
	var response api.AllocateResponse
	for _, container := range request.ContainerRequests {
		var given api.ContainerAllocateResponse
		for _, id := range container.DevicesIds {
			given.Devices = append(given.Devices, &api.DeviceSpec{HostPath: p.nodes[id], ContainerPath: "/dev/" + path.Base(p.nodes[id]), Permissions: "rw"})
		}
		response.ContainerResponses = append(response.ContainerResponses, &given)
	}
	return &response, nil
}
