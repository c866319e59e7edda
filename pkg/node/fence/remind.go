package fence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"
	deviceplugin "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// Five minutes after a device plugin has left, the kubelet forgets its endpoint and stops reporting
// its resource (k8s.io/kubernetes/pkg/kubelet/cm/devicemanager). That does harm in two ways:
//
//   - While a pod still has a device of the resource, no container that asks for the resource is
//     started, not even if DRA serves it: "endpoint not found in cache".
//   - The capacity is set to 0 by a single report. If that is lost, the old number becomes
//     allocatable again, and pods start without a GPU.
//
// So a Watcher reminds the kubelet: it registers as the resource's device plugin, lists no devices
// and leaves, which starts the five minutes anew. It does not stay connected, because the kubelet
// of 1.36.0 answers the end of any connection for a resource by dropping the newest, which by then
// may be a real device plugin's.
//
// It registers through the folder for all kinds of plugins, so that the folder for device plugins
// can stay read-only.

const (
	// remindInterval lets one reminder fail, or the driver restart, within the five minutes.
	remindInterval = 2 * time.Minute
	// remindTimeout is how long the kubelet, which looks for new sockets every second, may take.
	remindTimeout = 15 * time.Second
)

// needed returns the resources that the kubelet must not forget: those that pods hold, and those of
// which the Node still has a capacity. Of a Node that is not known, that may be all that are registered.
func needed(node *corev1.Node, held, registered []string) []string {
	resources := slices.Clone(held)
	if node == nil {
		resources = append(resources, registered...)
	} else {
		for name := range GPUCapacity(node) {
			resources = append(resources, string(name))
		}
	}
	slices.Sort(resources)
	return slices.Compact(resources)
}

// reminders decides when the kubelet is reminded of which resource.
type reminders struct {
	// vacantSince is when the node was first found without a device plugin; zero if it is not.
	vacantSince time.Time
	needed      []string
	last        map[string]time.Time
}

func (r *reminders) note(seen Observation, now time.Time) {
	r.needed = seen.Needed
	switch {
	case !seen.Vacant:
		*r = reminders{}
	case r.vacantSince.IsZero():
		r.vacantSince, r.last = now, map[string]time.Time{}
	}
}

// allowed is false while a reminder could replace the devices of a device plugin that restarts.
func (r *reminders) allowed(now time.Time) bool {
	return !r.vacantSince.IsZero() && now.Sub(r.vacantSince) >= Quiet
}

func (r *reminders) due(now time.Time) []string {
	if !r.allowed(now) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.needed), func(resource string) bool { return now.Sub(r.last[resource]) < remindInterval })
}

func (r *reminders) sent(resource string, now time.Time) {
	if r.last != nil {
		r.last[resource] = now
	}
}

// keepReminding reminds the kubelet whenever that is due, until ctx ends.
func (w *Watcher) keepReminding(ctx context.Context) {
	if w.o.RegistrarDir == "" {
		return
	}
	logger := klog.FromContext(ctx)
	if err := removeReminderSockets(w.o.RegistrarDir); err != nil {
		logger.Error(err, "The socket of a plugin that was killed could not be removed")
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		w.mu.Lock()
		due := w.reminders.due(time.Now())
		w.mu.Unlock()
		for _, resource := range due {
			err := remind(ctx, w.o.RegistrarDir, resource, w.mayRemind)
			switch {
			case err == nil:
				logger.V(2).Info("The kubelet was reminded of a device plugin's resource", "resource", resource)
				w.mu.Lock()
				w.reminders.sent(resource, time.Now())
				w.mu.Unlock()
			case ctx.Err() == nil && !errors.Is(err, errNotVacant):
				logger.Error(err, "The kubelet could not be reminded of a device plugin's resource, so pods that ask for it may not start; this is tried again", "resource", resource)
			}
		}
	}
}

// mayRemind looks once more. A device plugin listens before it registers.
func (w *Watcher) mayRemind(ctx context.Context) bool {
	w.Refresh(ctx)
	socket, err := listening(w.o.DevicePluginsDir, pluginSocket)
	w.mu.Lock()
	defer w.mu.Unlock()
	return socket == "" && err == nil && w.reminders.allowed(time.Now())
}

var reminderSocket = regexp.MustCompile(`^apportion-[[:xdigit:]]{8}\.sock$`)

// removeReminderSockets removes what a killed driver has left, which the kubelet would try forever.
func removeReminderSockets(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if reminderSocket.MatchString(entry.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

var errNotVacant = errors.New("a device plugin has come")

// remind has the kubelet register a device plugin without devices, and returns when that has left
// again. vacant is asked before each step that could displace a real one.
func remind(ctx context.Context, registrarDir, resource string, vacant func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, remindTimeout)
	defer cancel()
	hash := sha256.Sum256([]byte(resource))
	listener, err := net.Listen("unix", filepath.Join(registrarDir, fmt.Sprintf("apportion-%x.sock", hash[:4])))
	if err != nil {
		return err
	}
	plugin := &emptyPlugin{resource: resource, vacant: vacant, registered: make(chan error, 1), listed: make(chan error, 1)}
	server := grpc.NewServer()
	registration.RegisterRegistrationServer(server, plugin)
	deviceplugin.RegisterDevicePluginServer(server, plugin)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	defer context.AfterFunc(ctx, server.Stop)()
	for _, step := range []chan error{plugin.registered, plugin.listed} {
		select {
		case err = <-step:
		case <-ctx.Done():
			err = fmt.Errorf("wait for the kubelet on %s: %w", listener.Addr(), ctx.Err())
		}
		if err != nil {
			break
		}
	}
	server.GracefulStop() // It lets the list arrive, and removes the socket.
	return errors.Join(err, <-served)
}

// emptyPlugin is a device plugin that has no devices.
type emptyPlugin struct {
	registration.UnimplementedRegistrationServer
	deviceplugin.UnimplementedDevicePluginServer
	resource string
	vacant   func(context.Context) bool
	// registered and listed get the first result of those steps.
	registered, listed chan error
}

func report(step chan<- error, result error) error {
	select {
	case step <- result:
	default: // The kubelet has tried again.
	}
	return result
}

func (p *emptyPlugin) GetInfo(ctx context.Context, _ *registration.InfoRequest) (*registration.PluginInfo, error) {
	if !p.vacant(ctx) {
		return nil, report(p.registered, errNotVacant)
	}
	return &registration.PluginInfo{Type: registration.DevicePlugin, Name: p.resource, SupportedVersions: []string{deviceplugin.Version}}, nil
}

func (p *emptyPlugin) NotifyRegistrationStatus(_ context.Context, status *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	var refusal error
	if !status.PluginRegistered {
		refusal = fmt.Errorf("the kubelet refuses: %s", status.Error)
	}
	return &registration.RegistrationStatusResponse{}, report(p.registered, refusal)
}

func (p *emptyPlugin) GetDevicePluginOptions(context.Context, *deviceplugin.Empty) (*deviceplugin.DevicePluginOptions, error) {
	return &deviceplugin.DevicePluginOptions{}, nil
}

func (p *emptyPlugin) ListAndWatch(_ *deviceplugin.Empty, stream deviceplugin.DevicePlugin_ListAndWatchServer) error {
	if !p.vacant(stream.Context()) {
		return report(p.listed, errNotVacant)
	}
	return report(p.listed, stream.Send(&deviceplugin.ListAndWatchResponse{}))
}
