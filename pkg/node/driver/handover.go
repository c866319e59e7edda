package driver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"k8s.io/klog/v2"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/internal/atomicfile"
	"apportion.dev/apportion/pkg/node/prepare"
)

// While the DaemonSet is updated a node has two drivers, and the kubelet calls the newer one. Only
// the holder of a file lock does anything on the node: which partitions are the driver's own is
// known for certain only within one process. The other passes the kubelet's calls on to it.

// lockFile contains the path of its holder's socket.
func (c Config) lockFile() string { return filepath.Join(c.Dir(), "active.lock") }

// takeOver returns when this driver is the node's active one, which it is until the file is closed.
// If it has to wait, it first checks that it could take over, and calls listen.
func (d *Driver) takeOver(ctx context.Context, listen func() error) (*os.File, error) {
	lock, err := atomicfile.Lock(ctx, d.config.lockFile(), func() error {
		klog.FromContext(ctx).Info("Another driver is active on this node; this one takes over when it ends")
		if d.config.PodUID == "" {
			return nil // Its sockets may have the same names as the other driver's.
		}
		if err := d.preflight(ctx); err != nil {
			return fmt.Errorf("not replacing the plugin that is active on this node: %w; correct the settings, or delete that plugin's pod to replace it anyway", err)
		}
		// The other driver's pod is not deleted until this one is ready.
		d.ready.Store(true)
		return listen()
	})
	d.ready.Store(false)
	if err != nil {
		return nil, err
	}
	_, err = lock.WriteAt([]byte(d.config.pluginSocket()+"\n"), 0)
	if err = errors.Join(err, d.removeDeadSockets()); err != nil {
		// A full disk must not keep pods from ending.
		klog.FromContext(ctx).Error(err, "The next update of the driver may delay pods")
	}
	return lock, nil
}

// removeDeadSockets removes the sockets of killed drivers, which the kubelet would retry forever.
func (d *Driver) removeDeadSockets() error {
	sockets, err := filepath.Glob(filepath.Join(d.config.Dir(), "dra*.sock"))
	errs := []error{err}
	for _, socket := range sockets {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			errs = append(errs, conn.Close())
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			dead := d.config
			_, dead.PodUID, _ = strings.Cut(strings.TrimSuffix(filepath.Base(socket), ".sock"), "-")
			errs = append(errs, os.RemoveAll(dead.registrationSocket()), os.RemoveAll(socket))
		}
	}
	return errors.Join(errs...)
}

// forwardAgain is how soon a call is passed on again that the active driver did not take. Nothing
// says when a driver that is starting has begun to listen.
const forwardAgain = 200 * time.Millisecond

// whileServing lets a call from the kubelet, with all that the helper library does for it, finish
// before the driver ends, and refuses new ones from then on. A call that comes before this driver
// is active goes to the one that is; if that is starting or ending, the call waits for it or for
// the handover.
func (d *Driver) whileServing(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	ctx = prepare.Arrived(ctx)
	for !d.isActive() && isAboutClaims(request) {
		if response, err := d.forward(ctx, info.FullMethod, request); status.Code(err) != codes.Unavailable {
			return response, err
		}
		select {
		case <-d.active:
		case <-time.After(forwardAgain):
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	if !d.calls.TryRLock() {
		return nil, status.Error(codes.Unavailable, "the driver is stopping; the kubelet asks again when it is back")
	}
	defer d.calls.RUnlock()
	response, err := handler(ctx, request)
	if prepared, ok := response.(*drapb.NodePrepareResourcesResponse); ok && err == nil && isAboutClaims(request) {
		err = addWholeClaimDevices(d.preparer, prepared)
	}
	return response, err
}

func (d *Driver) isActive() bool {
	select {
	case <-d.active:
		return true
	default:
		return false
	}
}

// isAboutClaims is false for the registration, and for the liveness probe's call without claims.
func isAboutClaims(request any) bool {
	call, ok := request.(interface{ GetClaims() []*drapb.Claim })
	return ok && len(call.GetClaims()) > 0
}

// forward has the active driver answer a call. It fails with the code Unavailable if there is none.
func (d *Driver) forward(ctx context.Context, method string, request any) (any, error) {
	data, err := os.ReadFile(d.config.lockFile())
	if err != nil {
		return nil, fmt.Errorf("find the active driver: %w", err)
	}
	socket, _, whole := strings.Cut(string(data), "\n")
	if !whole || socket == d.config.pluginSocket() {
		return nil, status.Error(codes.Unavailable, "no other driver is active")
	}
	// An empty message keeps all fields as unknown ones, and sends them on unchanged.
	response := &emptypb.Empty{}
	return response, withSocket(socket, func(conn *grpc.ClientConn) error { return conn.Invoke(ctx, method, request, response) })
}
