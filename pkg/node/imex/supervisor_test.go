package imex

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"apportion.dev/apportion/pkg/fake/fakeimex"
	"apportion.dev/apportion/pkg/gpu/driverfiles"
	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/node/mountns"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// realPrograms is a directory with NVIDIA's nvidia-imex and nvidia-imex-ctl, to use in place of the stand-ins.
var realPrograms = os.Getenv("NVIDIA_IMEX_DIR")

func TestMain(m *testing.M) {
	var err error
	switch append(os.Args, "")[1] {
	case "enter":
		err = mountns.Enter(os.Args[2])
	case "nvidia-imex":
		err = fakeimex.Daemon(context.Background(), os.Args[2:])
	case "nvidia-imex-ctl":
		err = fakeimex.Control(context.Background(), os.Args[2:], os.Stdout)
	default:
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type node struct {
	Options
	t    *testing.T
	stop func()
}

func (n *node) must(errs ...error) {
	n.t.Helper()
	if err := errors.Join(errs...); err != nil {
		n.t.Fatal(err)
	}
}

func loopback(host int) string { return fmt.Sprint("127.0.50.", host) }

// newNode has a driver of a version. Its directory is outside /tmp, which the programs do not see.
func newNode(t *testing.T, host int, version string) *node {
	probe := exec.Command("true")
	probe.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	if err := probe.Run(); err != nil {
		t.Skip("needs root for mount namespaces: ", err)
	}
	dir, err := os.MkdirTemp("/var/tmp", "imex")
	n := &node{t: t,
		Driver: driverfiles.Search{Dir: dir}, DriverDir: dir, CDIRoot: dir, StateDir: dir, PeersFile: dir + "/peers", HostSocket: "/host.sock",
		Proc: fstest.MapFS{}, Address: loopback(host), Port: 20000 + os.Getpid()%10000, Self: []string{"/proc/self/exe", "enter"}}
	n.must(err)
	t.Cleanup(func() { n.must(os.RemoveAll(dir)) })
	n.must(os.MkdirAll(dir+"/usr/bin", 0o755), os.MkdirAll(dir+"/usr/lib64", 0o755), os.Mkdir(string(release.In(dir)), 0o755), os.WriteFile(n.PeersFile, nil, 0o644),
		os.WriteFile(dir+"/usr/lib64/libnvidia-ml.so."+version, []byte("ELF"), 0o644), os.Symlink("libnvidia-ml.so."+version, dir+"/usr/lib64/libnvidia-ml.so.1"))
	for name, option := range map[string]string{"nvidia-imex": "--nogpu", "nvidia-imex-ctl": ""} {
		n.program(name, fmt.Sprintf(`exec /proc/%d/exe %s "$@"`, os.Getpid(), name))
		if realPrograms != "" {
			n.program(name, fmt.Sprintf(`exec %s/%s %s "$@"`, realPrograms, name, option))
		}
	}
	return n
}

func (n *node) program(name, script string) {
	// A child that is forked while the file is open would make it "busy".
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	n.must(os.WriteFile(n.DriverDir+"/usr/bin/"+name, []byte("#!/bin/sh\nexport GORACE=atexit_sleep_ms=0\n"+script+"\n"), 0o755))
}

func (n *node) run() *node {
	ctx, cancel := context.WithCancel(n.t.Context())
	ended := make(chan error)
	go func() { ended <- Run(ctx, n.Options) }()
	n.stop = sync.OnceFunc(func() { cancel(); n.must(<-ended) })
	n.t.Cleanup(n.stop)
	return n
}

func (n *node) tell(clique string, slot int, hosts ...int) *node {
	peers := computedomain.Peers{Clique: clique, Slot: slot,
		Version: 1}
	for _, host := range hosts {
		peers.Addresses = append(peers.Addresses, loopback(host))
	}
	data, err := json.Marshal(peers)
	n.must(err, atomicfile.WriteVolatile(n.PeersFile, data, 0o644))
	return n
}

func (n *node) await(want string, read func() string) {
	n.t.Helper()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(read(), want); <-time.After(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatalf("%s has %s, want %s", n.Address, read(), want)
		}
	}
}

func (n *node) status() string {
	conn, err := net.Dial("unix", computedomain.StatusSocket(n.DriverDir))
	if err != nil {
		return err.Error()
	}
	data, err := io.ReadAll(conn)
	n.must(err, conn.Close())
	return string(data)
}

// connected awaits the peers of the stand-in. What the real daemon prints about them is not known.
func (n *node) connected(want string) {
	n.t.Helper()
	if realPrograms == "" {
		n.await("["+want+"]", func() string {
			var out strings.Builder
			err := fakeimex.Control(n.t.Context(), []string{"-N", "--u=" + n.file(ownSocket)}, &out)
			return fmt.Sprint(strings.Fields(strings.ReplaceAll(out.String(), "127.0.50.", "")), err)
		})
	}
}

func TestDaemonsFollowAReplacedNodeAndIgnoreItsOldAddress(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, 1, "580.95.05").tell("one", 0, 1, 2).run(), newNode(t, 2, "580.95.05").tell("one", 1, 1, 2).run()
	a.connected("1 2")
	b.stop()
	newNode(t, 2, "580.95.05").tell("two", 1, 1, 2).run().connected("2")
	a.connected("1")

	// The second change comes while the daemon would ignore a signal.
	newNode(t, 3, "580.95.05").tell("one", 1, 1, 3).run()
	newNode(t, 4, "580.95.05").tell("one", 1, 1, 4).run()
	a.tell("one", 0, 1, 3).connected("1 3")
	a.tell("one", 0, 1, 4).connected("1 4")
	a.await(`{"clique":"one"}`, a.status)
}

func TestADaemonIsNotStoppedWhileAPodHasAChannel(t *testing.T) {
	t.Parallel()
	n := newNode(t, 10, "580.95.05").tell("one", 0, 10).run()
	n.await(`{"clique":"one"}`, n.status)
	spec := filepath.Join(n.CDIRoot, "nvlink.apportion.dev-claim_x.json")
	n.must(os.WriteFile(spec, nil, 0o644))
	n.tell("two", 0, 10).await("has changed", n.status)
	n.must(release.In(n.DriverDir).Ask(release.Request{Until: time.Now().Add(time.Hour)}))
	n.await("at the latest; nvidia-imex is stopped when", n.status)
	n.connected("10")
	n.must(os.Remove(spec), release.Free(t.Context(), n.dir()))
	n.connected("")
	n.must(release.In(n.DriverDir).End())
	n.await(`{"clique":"two"}`, n.status)
}

func TestTheCauseIsTold(t *testing.T) {
	t.Parallel()
	onHost := func(n *node) { n.Proc = fstest.MapFS{"7/comm": {Data: []byte("nvidia-imex\n")}} }
	host, nodes := 20, map[string]*node{"install 570.158.01 or newer": newNode(t, 20, "570.133.20").tell("one", 0, 20).run()}
	for want, fault := range map[string]func(*node){
		"install the package nvidia-imex":      func(n *node) { n.must(os.Remove(n.DriverDir + "/usr/bin/nvidia-imex")) },
		"it said: versions differ":             func(n *node) { n.program("nvidia-imex", "echo versions differ; exit 1") },
		"it said: NOT READY":                   func(n *node) { n.program("nvidia-imex-ctl", "echo NOT READY") },
		"check that the operator runs":         func(n *node) { n.must(os.WriteFile(n.PeersFile, nil, 0o644)) },
		"IMEX_CMD_UNIX_DOMAIN_PATH=/host.sock": onHost,
		`{"clique":"one"}`: func(n *node) {
			n.Proc = fstest.MapFS{
				"7/comm":   {Data: []byte("nvidia-imex\n")},
				"7/cgroup": {Data: []byte("0::/kubepods/pod0b0c6f5e-1f0a-4c1e-9d55-0a1b2c3d4e5f/" + strings.Repeat("a", 64) + "\n")},
			}
		},
		// The host's daemon is used: there is neither a problem nor a clique of our own daemon.
		"{}": func(n *node) {
			onHost(n)
			n.must(os.WriteFile(n.DriverDir+"/host.sock", []byte("READY\n"), 0o644))
			n.program("nvidia-imex-ctl", `cat "${2#--u=}"`)
		},
	} {
		host++
		nodes[want] = newNode(t, host, "580.95.05").tell("one", 0, host)
		fault(nodes[want])
		nodes[want].run()
	}
	for want, n := range nodes {
		n.await(want, n.status)
	}
}

func TestPeersSurviveAnEditOfTheHostsFile(t *testing.T) {
	n := newNode(t, 40, "580.95.05")
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Skip("needs busybox-static: ", err)
	}

	spec := n.daemonSpec()
	spec.Root = t.TempDir()
	spec.Argv = []string{"/busybox", "sh", "-c", "echo; read _; /busybox cat /etc/hosts /etc/ld.so.cache"}
	n.must(os.CopyFS(spec.Root, fstest.MapFS{
		"busybox": {Data: busybox, Mode: 0o755}, "var/run/x": {}, "etc/hosts": {}, "etc/edited": {}, "etc/ld.so.cache": {Data: []byte("libraries")},
	}))
	encoded, err := json.Marshal(spec)
	n.must(err, os.MkdirAll(spec.Root+DefaultStateDir, 0o755), os.MkdirAll(n.dir(), 0o755), os.WriteFile(n.file("hosts"), []byte("peers "), 0o644))

	cmd := exec.Command("/proc/self/exe", "enter", string(encoded))
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	cmd.Stderr = t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	n.must(inErr, outErr, cmd.Start())
	_, err = out.Read(make([]byte, 1))
	n.must(err, os.Rename(spec.Root+"/etc/edited", spec.Root+"/etc/hosts"), in.Close())

	got, err := io.ReadAll(out)
	n.must(err, cmd.Wait())
	if string(got) != "peers libraries" {
		t.Errorf("the daemon reads %q", got)
	}
}
