// Package imex keeps one nvidia-imex running on a node, unless the host has one, and tells the kubelet
// plugin whether it is ready. It knows no API server: the operator's word comes in a file.
package imex

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	securejoin "github.com/cyphar/filepath-securejoin"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/cgroup"
)

// DefaultStateDir is where nvidia-imex remembers who has imported memory from its node.
const DefaultStateDir = "/var/run/nvidia-imex"

const (
	// interval paces the supervisor. Nothing announces a daemon of the host.
	interval = time.Second
	// restartAfter is the pause after a daemon has ended by itself, or could not be started.
	restartAfter = 10 * time.Second
)

// Options say where things are. Paths are absolute.
type Options struct {
	Driver driverfiles.Search
	// DriverDir is the kubelet plugin's directory, CDIRoot that of its specs, and StateDir the host's
	// [DefaultStateDir].
	DriverDir, CDIRoot, StateDir string
	// PeersFile has the pod's [computedomain.PeersAnnotation].
	PeersFile string
	// HostSocket is that of a service of the host, below Driver.Dir. Proc shows the host's processes.
	HostSocket string
	Proc       fs.FS
	// Address and Port are where the daemon listens for its peers.
	Address string
	Port    int
	// Self is the command that passes its last argument to mountns.Enter.
	Self []string
}

func (o Options) dir() string             { return computedomain.DaemonDir(o.DriverDir) }
func (o Options) file(name string) string { return filepath.Join(o.dir(), name) }

// state is a problem, or else the daemon to ask.
type state struct {
	problem        error
	socket, clique string
}

type supervisor struct {
	Options
	state atomic.Pointer[state]
	// daemon is nil while none of ours runs. None is started before notBefore.
	daemon    *daemon
	notBefore time.Time
	// hostRunsOne stays true, or ours would take the place of a service that is being restarted.
	hostRunsOne bool
}

// Run supervises until ctx ends, and then stops its daemon.
func Run(ctx context.Context, o Options) error {
	// The kernel kills the daemon when the thread that started it ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	socket := computedomain.StatusSocket(o.DriverDir)
	if err := errors.Join(os.MkdirAll(o.dir(), 0o750), os.RemoveAll(socket)); err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "unix", socket)
	if err != nil {
		return err
	}
	s := &supervisor{Options: o}
	s.state.Store(&state{problem: errors.New("apportion-imex is starting")})
	defer s.stop()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { s.serve(ctx, listener, &serving) })
	for tick := time.Tick(interval); ; {
		s.step(ctx)
		select {
		case <-ctx.Done():
			return listener.Close()
		case <-tick:
		}
	}
}

// serve answers until the listener is closed. An error ends no job, so it does not end the supervisor.
func (s *supervisor) serve(ctx context.Context, listener net.Listener, running *sync.WaitGroup) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			if ctx.Err() == nil {
				klog.FromContext(ctx).Error(err, "The kubelet plugin gets no more answers")
			}
			return
		}
		running.Go(func() {
			now := *s.state.Load()
			if now.problem == nil {
				now.problem = s.ready(ctx, now.socket)
			}
			status := computedomain.DaemonStatus{Clique: now.clique}
			if now.problem != nil {
				status.Problem = now.problem.Error()
			}
			if err := errors.Join(json.NewEncoder(conn).Encode(status), conn.Close()); err != nil {
				klog.FromContext(ctx).Error(err, "The kubelet plugin got no answer")
			}
		})
	}
}

func (s *supervisor) step(ctx context.Context) {
	if s.daemon != nil {
		s.keep(ctx)
		return
	}
	s.hostRunsOne = s.hostRunsOne || s.findsOne()
	if s.hostRunsOne {
		s.say(ctx, s.ofHost())
		return
	}
	if time.Now().Before(s.notBefore) {
		return
	}
	peers, err := s.wanted()
	if err == nil {
		if s.daemon, err = s.start(ctx, peers); err != nil {
			s.notBefore = time.Now().Add(restartAfter)
		}
	}
	// A daemon that ends at once keeps its last reason: only the next step finds this one running.
	if err != nil {
		s.say(ctx, state{problem: err})
	}
}

// keep looks after the daemon that was started.
func (s *supervisor) keep(ctx context.Context) {
	d := s.daemon
	select {
	case <-d.ended:
		s.say(ctx, state{problem: d.why})
		s.stop()
		s.notBefore = time.Now().Add(restartAfter)
		return
	default:
	}
	peers, err := s.wanted()
	if err == nil && (peers.Clique != d.peers.Clique || peers.Slot != d.peers.Slot || len(peers.Addresses) != len(d.peers.Addresses)) {
		err = errors.New("the node's clique, or its slot there, has changed")
	}
	if err == nil {
		s.say(ctx, state{problem: d.follow(peers, s.file("hosts")), socket: s.file(ownSocket), clique: peers.Clique})
		return
	}
	// The plugin writes a spec and then asks; this refuses and then looks. So one of them sees the other.
	s.say(ctx, state{problem: fmt.Errorf("%w; nvidia-imex is stopped when no pod of the node has a channel", err)})
	if specs, err := filepath.Glob(computedomain.SpecPattern(s.CDIRoot)); err == nil && len(specs) == 0 {
		s.stop()
	}
}

func (s *supervisor) stop() {
	if s.daemon != nil {
		s.daemon.cancel()
		<-s.daemon.ended
		s.daemon = nil
	}
}

func (s *supervisor) say(ctx context.Context, now state) {
	before := s.state.Swap(&now)
	if fmt.Sprint(before.problem) != fmt.Sprint(now.problem) {
		klog.FromContext(ctx).Info("The state of the IMEX daemon changed", "problem", now.problem, "socket", now.socket)
	}
}

// wanted returns the peers that a daemon should have now, or why none should run.
func (s *supervisor) wanted() (peers computedomain.Peers, err error) {
	if request := release.In(s.DriverDir).Request(); request != nil {
		return peers, errors.New(request.String())
	}
	data, err := os.ReadFile(s.PeersFile)
	if err == nil && len(data) > 0 {
		err = stored.Unmarshal(data, stored.First, &peers)
	}
	switch {
	case err != nil:
		return peers, fmt.Errorf("read the annotation %s: %w", computedomain.PeersAnnotation, err)
	case peers.Problem != "":
		return peers, errors.New(peers.Problem)
	case peers.Slot < 0 || peers.Slot >= len(peers.Addresses):
		return peers, errors.New("the node has no slot in its clique yet; check that the operator runs")
	}
	// The operator learns of a new address later than its pod does.
	peers.Addresses[peers.Slot] = s.Address
	return peers, nil
}

func (s *supervisor) ofHost() state {
	socket, err := securejoin.SecureJoin(s.Driver.Dir, s.HostSocket)
	if err == nil {
		_, err = os.Stat(socket)
	}
	if err != nil {
		return state{problem: fmt.Errorf("the host's nvidia-imex has no socket: set IMEX_CMD_ENABLED=1 and IMEX_CMD_UNIX_DOMAIN_PATH=%s in its config.cfg, "+
			"or mask the service and delete the node's pod of apportion-imex (%w)", s.HostSocket, err)}
	}
	return state{socket: socket}
}

// findsOne says whether the host runs a daemon. Any pod can give a process that name, so one in a pod
// counts only with the host's socket, which a driver container has.
func (s *supervisor) findsOne() bool {
	files, _ := fs.Glob(s.Proc, "[0-9]*/comm") // The pattern is valid.
	return slices.ContainsFunc(files, func(file string) bool {
		comm, _ := fs.ReadFile(s.Proc, file) // It may have ended.
		pid, err := strconv.Atoi(path.Dir(file))
		return err == nil && string(comm) == daemonProgram+"\n" && (cgroup.PodOf(s.Proc, pid) == "" || s.ofHost().problem == nil)
	})
}
