package handover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
)

func TestCallsUnderWayFinishBeforeTheDriverEnds(t *testing.T) {
	h := New(Options{})
	call := func(handler grpc.UnaryHandler) error {
		_, err := h.Intercept(t.Context(), nil, nil, handler)
		return err
	}
	called, finish, drained := make(chan struct{}), make(chan struct{}), make(chan struct{})
	first := make(chan error, 1)
	go func() {
		first <- call(func(context.Context, any) (any, error) { close(called); <-finish; return nil, nil })
	}()
	<-called
	go func() { h.Drain(); close(drained) }()
	none := func(context.Context, any) (any, error) { return nil, nil }
	for call(none) == nil {
	}
	if err := call(none); status.Code(err) != codes.Unavailable {
		t.Errorf("a call of a driver that is stopping: %v", err)
	}
	select {
	case <-drained:
		t.Fatal("drained with a call under way")
	default:
	}
	close(finish)
	<-drained
	if err := <-first; err != nil {
		t.Error(err)
	}
}

// startingDriver answers every call about claims with one claim, "answered".
type startingDriver struct {
	drapb.UnimplementedDRAPluginServer
}

func (startingDriver) NodeUnprepareResources(context.Context, *drapb.NodeUnprepareResourcesRequest) (*drapb.NodeUnprepareResourcesResponse, error) {
	return &drapb.NodeUnprepareResourcesResponse{Claims: map[string]*drapb.NodeUnprepareResourceResponse{"answered": {}}}, nil
}

// refusesFirst closes the first connection, as if nobody listened yet.
type refusesFirst struct {
	net.Listener
	refused bool
}

func (l *refusesFirst) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || l.refused {
		return conn, err
	}
	l.refused = true
	return conn, conn.Close()
}

func TestACallWaitsForAnOldDriverThatIsStillStarting(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("", "handover") // A socket's path must be short.
	must(err)
	t.Cleanup(func() { must(os.RemoveAll(dir)) })
	h := New(Options{Dir: dir, Socket: dir + "/dra-22222222.sock"})
	socket := dir + "/dra-11111111.sock"
	must(os.WriteFile(h.lockFile(), []byte(socket+"\n"), 0o600))
	listener, err := net.Listen("unix", socket)
	must(err)
	server := grpc.NewServer()
	drapb.RegisterDRAPluginServer(server, startingDriver{})
	go func() { _ = server.Serve(&refusesFirst{Listener: listener}) }() // It ends with Stop.
	defer server.Stop()

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	request := &drapb.NodeUnprepareResourcesRequest{Claims: []*drapb.Claim{{Uid: "c"}}}
	response, err := h.Intercept(ctx, request, &grpc.UnaryServerInfo{FullMethod: drapb.DRAPlugin_NodeUnprepareResources_FullMethodName}, nil)
	if err != nil || !strings.Contains(fmt.Sprint(response), "answered") {
		t.Errorf("the answer is %v, %v", response, err)
	}
}

// lastCall is a plugin that begins to end during a call.
type lastCall struct {
	drapb.UnimplementedDRAPluginServer
	handover *Handover
	server   *grpc.Server
}

func (p *lastCall) NodePrepareResources(context.Context, *drapb.NodePrepareResourcesRequest) (*drapb.NodePrepareResourcesResponse, error) {
	go func() {
		p.handover.Drain()
		p.server.Stop() // As the helper library does.
	}()

	// This fails once Drain waits for the call.
	for p.handover.calls.TryRLock() {
		p.handover.calls.RUnlock()
	}
	return &drapb.NodePrepareResourcesResponse{}, nil
}

func TestTheKubeletGetsTheLastAnswerBeforeTheSocketCloses(t *testing.T) {
	call := func() error {
		h := New(Options{})
		close(h.active)
		server := grpc.NewServer(grpc.UnaryInterceptor(h.Intercept))
		drapb.RegisterDRAPluginServer(server, &lastCall{handover: h, server: server})
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		served := make(chan error, 1)
		go func() { served <- server.Serve(listener) }()

		conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		_, err = drapb.NewDRAPluginClient(conn).NodePrepareResources(t.Context(), &drapb.NodePrepareResourcesRequest{Claims: []*drapb.Claim{{}}})
		server.Stop()
		return errors.Join(err, conn.Close(), <-served)
	}

	for range 20 {
		if err := call(); err != nil {
			t.Fatal(err)
		}
	}
}
