package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"k8s.io/klog/v2"

	ownershipv1 "apportion.dev/apportion/api/ownership/v1"
	"apportion.dev/apportion/pkg/ownership/journal"
)

const (
	// longestPath is what fits into a Unix socket's address (sun_path in unix(7)).
	longestPath = 107
	// A request has a generation; anything far larger is not a request.
	largestRequest = 64 << 10
	// A stopped process keeps its connection, and what waits to be sent to it. After
	// keepaliveAfter without a word it is pinged, and has keepaliveTimeout to answer.
	keepaliveAfter   = 30 * time.Second
	keepaliveTimeout = 20 * time.Second
)

// Serve answers on a Unix socket, which only root can connect to, until the context ends. The
// socket's folder must exist. An existing socket is replaced. This one stays when the process ends, as
// [journal.SocketMode] requires.
func (s *Server) Serve(ctx context.Context, socketPath string) error {
	listener, err := listen(ctx, socketPath)
	if err != nil {
		return fmt.Errorf("ownership service: %w", err)
	}
	server := grpc.NewServer(
		grpc.MaxRecvMsgSize(largestRequest),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveAfter, Timeout: keepaliveTimeout}),
		grpc.WaitForHandlers(true),
	)
	ownershipv1.RegisterOwnershipServer(server, s)
	klog.FromContext(ctx).V(1).Info("Ownership service listens", "socket", socketPath)

	var stopping sync.WaitGroup
	ctx, end := context.WithCancel(ctx)
	stopping.Go(func() {
		<-ctx.Done()
		server.Stop()
	})
	err = server.Serve(listener)
	end()
	stopping.Wait()
	if errors.Is(err, grpc.ErrServerStopped) {
		// The context ended before the server started.
		err = nil
	}
	if err != nil {
		return fmt.Errorf("ownership service: %w", err)
	}
	return nil
}

// listen makes the socket with its mode: at no moment can anyone but root connect, and the
// process's umask, which all its threads share, stays as it is.
func listen(ctx context.Context, path string) (net.Listener, error) {
	if len(path) > longestPath {
		return nil, fmt.Errorf("%s has %d characters and a socket's path at most %d: choose a shorter folder", path, len(path), longestPath)
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	config := net.ListenConfig{Control: func(_, _ string, connection syscall.RawConn) error {
		// Linux makes the file with the mode that the socket has when it is bound,
		// less the umask (unix_bind_bsd in net/unix/af_unix.c). Only then can anybody
		// connect.
		var err error
		return errors.Join(connection.Control(func(fd uintptr) { err = unix.Fchmod(int(fd), journal.SocketMode) }), err)
	}}
	listener, err := config.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	// When this process ends the path may be another process's socket.
	listener.(*net.UnixListener).SetUnlinkOnClose(false)
	info, err := os.Lstat(path)
	if err == nil && info.Mode().Perm()&^journal.SocketMode != 0 {
		err = fmt.Errorf("%s has mode %o, more than %o: the file system does not keep modes; choose another folder", path, info.Mode().Perm(), journal.SocketMode)
	}
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// removeStale removes a socket, and nothing else at its path.
func removeStale(path string) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s is in the way and is not a socket: remove it", path)
	}
	return os.Remove(path)
}

// Handler answers GET /ownership with the snapshot as JSON (ownership.Snapshot), or with
// status 503 until there is one.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ownership", func(w http.ResponseWriter, r *http.Request) {
		snapshot := s.Snapshot()
		if snapshot.Generation == 0 {
			http.Error(w, "who holds what is not known yet: the plugin is starting; ask again", http.StatusServiceUnavailable)
			return
		}
		data, err := json.Marshal(snapshot)
		if err != nil {
			klog.FromContext(r.Context()).Error(err, "Ownership cannot be written as JSON")
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_, _ = w.Write(append(data, '\n'))
	})
	return mux
}
