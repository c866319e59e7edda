package imex

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/node/driverroot"
	"apportion.dev/apportion/pkg/node/mountns"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

const (
	daemonProgram = "nvidia-imex"
	// inside is where NVIDIA's programs see the directory of their socket.
	inside    = "/tmp/imex"
	ownSocket = "imex.sock"
	// resolvesSince is the first driver whose daemon resolves its peers again on SIGUSR1. It ignores a
	// second signal within 5 seconds (NVIDIA's IMEX guide).
	resolvesSince  = "570.158.01"
	betweenSignals = 6 * time.Second
	// stopWithin lets the daemon tell its peers, so that its successor need not wait for them.
	stopWithin = 20 * time.Second
	askWithin  = 5 * time.Second
)

// settings takes the address and the port. Empty file names mean standard error, and without a port
// commands are taken only at the socket.
const settings = `DAEMONIZE=0
LOG_FILE_NAME=
STATS_FILE_NAME=
BIND_INTERFACE_IP=%s
SERVER_PORT=%d
IMEX_NODE_CONFIG_FILE=` + inside + `/nodes.cfg
IMEX_CMD_ENABLED=1
IMEX_CMD_PORT=
IMEX_CMD_UNIX_DOMAIN_PATH=` + inside + "/" + ownSocket + "\n"

// nodeFiles are the list of nodes, which never changes in a clique, and the hosts file that resolves
// it. Daemons refuse a peer with another list, so an address that moves to another clique does no harm.
func nodeFiles(p computedomain.Peers) (nodes, hosts []byte) {
	hash := sha256.Sum256([]byte(p.Clique))
	hosts = []byte("127.0.0.1 localhost\n")
	for slot, address := range p.Addresses {
		name := fmt.Sprintf("imex-%x-%04d", hash[:6], slot)
		nodes = fmt.Appendln(nodes, name)
		if address != "" {
			hosts = fmt.Appendln(hosts, address, name)
		}
	}
	return nodes, hosts
}

// command is a program of the NVIDIA driver that sees dir as [inside], and more as spec says.
func (o Options) command(ctx context.Context, dir string, spec mountns.Spec) (*exec.Cmd, error) {
	program, err := driverroot.Find(o.Driver.Root(), spec.Argv[0])
	if err != nil {
		return nil, fmt.Errorf("%w; install the package nvidia-imex in the version of the NVIDIA driver", err)
	}
	spec.Root, spec.Argv[0] = program.Root, program.Path
	spec.Scratch, spec.Binds = append(spec.Scratch, "/tmp"), append(spec.Binds, mountns.Bind{Source: dir, Target: inside})
	cmd := driverroot.Group(ctx, o.Self[0], o.Self[1:]...)
	cmd.Env = program.Env
	return cmd, spec.Apply(cmd)
}

// ready fails unless the daemon at a socket says that it is.
func (o Options) ready(ctx context.Context, socket string) error {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	cmd, err := o.command(ctx, filepath.Dir(socket), mountns.Spec{Argv: []string{"nvidia-imex-ctl", "-q", "--u=" + inside + "/" + filepath.Base(socket)}})
	if err != nil {
		return err
	}
	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("nvidia-imex does not answer nvidia-imex-ctl: %w, %s", err, driverroot.Brief(output))
	}
	if !slices.Contains(strings.Split(string(output), "\n"), "READY") {
		return fmt.Errorf("nvidia-imex is not ready, %s", driverroot.Brief(output))
	}
	return nil
}

// daemon is one that was started.
type daemon struct {
	process *os.Process
	cancel  context.CancelFunc
	// peers are those that it last resolved, at the time resolved.
	peers    computedomain.Peers
	resolved time.Time
	// ended is closed when why says how it ended.
	ended chan struct{}
	why   error
}

// start starts a daemon, which is terminated when ctx ends. The caller must be locked to its thread.
func (o Options) start(ctx context.Context, peers computedomain.Peers) (*daemon, error) {
	if err := o.setUp(ctx, peers); err != nil {
		return nil, err
	}
	d := &daemon{peers: peers, resolved: time.Now(), ended: make(chan struct{})}
	ctx, d.cancel = context.WithCancel(ctx)
	cmd, err := o.command(ctx, o.dir(), o.daemonSpec())
	output := &tail{}
	if err == nil {
		cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Pdeathsig = output, output, syscall.SIGKILL
		cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, stopWithin
		err = cmd.Start()
	}
	if err != nil {
		d.cancel()
		return nil, err
	}
	d.process = cmd.Process
	held := release.Hold(o.dir())
	go func() {
		defer close(d.ended)
		_ = cmd.Wait()   // Its state says how it ended.
		_ = held.Close() // It was only opened to be locked.
		d.why = fmt.Errorf("nvidia-imex ended (%s), %s", cmd.ProcessState, driverroot.Brief(*output))
	}()
	return d, nil
}

// daemonSpec has an /etc of its own: Linux drops a mount on the host's /etc/hosts when an editor replaces that.
func (o Options) daemonSpec() mountns.Spec {
	return mountns.Spec{
		Argv:    []string{daemonProgram, "-c", inside + "/config.cfg"},
		Scratch: []string{"/var/run", "/etc"}, Keep: []string{"/etc/ld.so.cache", "/etc/alternatives", "/etc/passwd", "/etc/group"},
		Binds: []mountns.Bind{{Source: o.file("hosts"), Target: "/etc/hosts"}, {Source: o.StateDir, Target: DefaultStateDir}},
	}
}

// setUp writes the daemon's files, and creates the device node of its capability.
func (o Options) setUp(ctx context.Context, peers computedomain.Peers) error {
	installed, err := o.Driver.Find()
	if err != nil {
		return err
	}
	number := installed.Version()
	if v, err := version.ParseGeneric(number); err == nil && v.LessThan(version.MustParseGeneric(resolvesSince)) {
		return fmt.Errorf("nvidia-imex of driver %s cannot follow changes of its peers: install %s or newer, or run it as a service of the host", number, resolvesSince)
	}
	modprobe, err := driverroot.Find(installed.Root, "nvidia-modprobe")
	if err == nil {
		err = modprobe.Command(ctx, "-f", "/proc/driver/nvidia/capabilities/fabric-imex-mgmt").Run()
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "The device node of fabric-imex-mgmt was not created; nvidia-imex fails if it is missing")
	}
	nodes, hosts := nodeFiles(peers)
	return errors.Join(os.RemoveAll(o.file(ownSocket)), os.WriteFile(o.file("nodes.cfg"), nodes, 0o644), os.WriteFile(o.file("hosts"), hosts, 0o644),
		os.WriteFile(o.file("config.cfg"), fmt.Appendf(nil, settings, o.Address, o.Port), 0o644))
}

// follow has the daemon resolve changed addresses, unless it would ignore that now. A later call then
// still finds them changed.
func (d *daemon) follow(peers computedomain.Peers, hostsFile string) error {
	if slices.Equal(peers.Addresses, d.peers.Addresses) || time.Since(d.resolved) < betweenSignals {
		return nil
	}
	// In place, because the file itself is mounted.
	_, hosts := nodeFiles(peers)
	if err := os.WriteFile(hostsFile, hosts, 0o644); err != nil {
		return err
	}
	d.peers, d.resolved = peers, time.Now()
	return d.process.Signal(syscall.SIGUSR1)
}

// tail passes a daemon's output on to the container's log, and keeps its end.
type tail []byte

func (t *tail) Write(data []byte) (int, error) {
	*t = append(*t, data...)
	*t = slices.Delete(*t, 0, max(0, len(*t)-1024))
	return os.Stderr.Write(data)
}
