package handover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"apportion.dev/apportion/pkg/node/prepare"
)

// forwardAgain is how soon a call is passed on again that the active driver did not take. Nothing
// says when a driver that is starting has begun to listen.
const forwardAgain = 200 * time.Millisecond

// Drain waits sendWait for an answer to be sent, and repeats that at most mostSendWaits times.
const (
	sendWait      = 100 * time.Millisecond
	mostSendWaits = 20
)

// Intercept lets a call from the kubelet, with all that the helper library does for it, finish
// before the driver ends, and refuses new ones from then on. A call that comes before this driver
// is active goes to the one that is; if that is starting or ending, the call waits for it or for
// the handover.
func (h *Handover) Intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	ctx = prepare.Arrived(ctx)
	for !h.IsActive() && isAboutClaims(request) {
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
	if isAboutClaims(request) {
		defer func() { h.answered.Store(new(time.Now())) }()
	}

	// The helper's own RegistrationStatus races with the kubelet's call.
	if result, ok := request.(*registerapi.RegistrationStatus); ok {
		h.registration.notify(result.PluginRegistered && ctx.Err() == nil)
	}
	return handler(ctx, request)
}

// Drain waits for the kubelet's calls that are under way, and refuses all later ones.
//
// gRPC sends an answer after Intercept has returned, and the helper library closes its connections
// without waiting for that. No event says that an answer has been sent, so Drain pauses after the last
// call. It accepts new calls during the pause, because refusing one would delay its pod's start.
func (h *Handover) Drain() {
	h.calls.Lock()
	for range mostSendWaits {
		if last := h.answered.Load(); last == nil || time.Since(*last) >= sendWait {
			return
		}

		h.calls.Unlock()
		time.Sleep(sendWait)
		h.calls.Lock()
	}
}

// isAboutClaims is false for the registration, and for the liveness probe's call without claims.
func isAboutClaims(request any) bool {
	call, ok := request.(interface{ GetClaims() []*drapb.Claim })
	return ok && len(call.GetClaims()) > 0
}

// forward has the active driver answer a call. It fails with the code Unavailable if there is none.
func (h *Handover) forward(ctx context.Context, method string, request any) (any, error) {
	data, err := os.ReadFile(h.lockFile())
	if err != nil {
		return nil, fmt.Errorf("find the active driver: %w", err)
	}
	socket, _, whole := strings.Cut(string(data), "\n")
	if !whole || socket == h.options.Socket {
		return nil, status.Error(codes.Unavailable, "no other driver is active")
	}

	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	// An empty message keeps all fields as unknown ones, and sends them on unchanged.
	response := &emptypb.Empty{}
	err = conn.Invoke(ctx, method, request, response)
	return response, errors.Join(err, conn.Close())
}
