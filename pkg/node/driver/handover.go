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

	"apportion.dev/apportion/internal/util/atomicfile"
	"apportion.dev/apportion/pkg/node/prepare"
	"sync"
	"sync/atomic"
)

// While the DaemonSet is updated a node has two drivers, and the kubelet calls the newer one. Only
// the holder of a file lock does anything on the node: which partitions are the driver's own is
// known for certain only within one process. The other passes the kubelet's calls on to it.

// handover decides which of a node's drivers is the active one.
type handover struct {
	config Config
	// calls is held for reading by each call from the kubelet, and for writing once the driver
	// takes no more.
	calls sync.RWMutex
	// active is closed when this driver prepares claims itself.
	active chan struct{}
	// ready is true while the driver stands by to take over, and while it serves.
	ready atomic.Bool
	trial trial
}

// passesReadiness is the answer to the kubelet's readiness probe. It must not depend on the API
// server: during an outage, Kubernetes would replace all unready plugins at once.
func (h *handover) passesReadiness(now time.Time) bool { return h.ready.Load() && h.trial.passed(now) }

// lockFile contains the path of its holder's socket.
func (c Config) lockFile() string { return filepath.Join(c.Dir(), "active.lock") }

// takeOver returns when this driver is the node's active one, which it is until the file is closed.
// If it has to wait, it first asks preflight whether it could take over, and calls listen.
func (h *handover) takeOver(ctx context.Context, preflight func(context.Context) error, listen func() error) (*os.File, error) {
	lock, err := atomicfile.Lock(ctx, h.config.lockFile(), func() error {
		klog.FromContext(ctx).Info("Another plugin is active on this node; this one takes over when it ends")
		if h.config.PodUID == "" {
			return nil // Its sockets may have the same names as the other driver's.
		}
		if err := preflight(ctx); err != nil {
			return fmt.Errorf("not replacing the plugin that is active on this node: %w; correct the settings, or delete that plugin's pod to replace it anyway", err)
		}
		// The other driver's pod is not deleted until this one is ready.
		h.ready.Store(true)
		return listen()
	})
	h.ready.Store(false)
	if err != nil {
		return nil, err
	}
	_, err = lock.WriteAt([]byte(h.config.pluginSocket()+"\n"), 0)
	if err = errors.Join(err, h.removeDeadSockets()); err != nil {
		// A full disk must not keep pods from ending.
		klog.FromContext(ctx).Error(err, "The next update of the plugin may delay pods")
	}
	return lock, nil
}

// removeDeadSockets removes the sockets of killed drivers, which the kubelet would retry forever.
func (h *handover) removeDeadSockets() error {
	sockets, err := filepath.Glob(filepath.Join(h.config.Dir(), "dra*.sock"))
	errs := []error{err}
	for _, socket := range sockets {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			errs = append(errs, conn.Close())
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			dead := h.config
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
func (h *handover) whileServing(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	ctx = prepare.Arrived(ctx)
	for !h.isActive() && isAboutClaims(request) {
		if response, err := h.forward(ctx, info.FullMethod, request); status.Code(err) != codes.Unavailable {
			return response, err
		}
		select {
		case <-h.active:
		case <-time.After(forwardAgain):
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	if !h.calls.TryRLock() {
		return nil, status.Error(codes.Unavailable, "the plugin is stopping; the kubelet asks again when it is back")
	}
	defer h.calls.RUnlock()
	return handler(ctx, request)
}

func (h *handover) isActive() bool {
	select {
	case <-h.active:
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
func (h *handover) forward(ctx context.Context, method string, request any) (any, error) {
	data, err := os.ReadFile(h.config.lockFile())
	if err != nil {
		return nil, fmt.Errorf("find the active driver: %w", err)
	}
	socket, _, whole := strings.Cut(string(data), "\n")
	if !whole || socket == h.config.pluginSocket() {
		return nil, status.Error(codes.Unavailable, "no other driver is active")
	}
	// An empty message keeps all fields as unknown ones, and sends them on unchanged.
	response := &emptypb.Empty{}
	return response, withSocket(socket, func(conn *grpc.ClientConn) error { return conn.Invoke(ctx, method, request, response) })
}
