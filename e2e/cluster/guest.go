package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Guest is a node in QEMU, with what the others lack: cgroup v2, systemd, AppArmor, and crun beside
// runc. Its clock follows its work, so nothing in it times out on a busy host, and nothing can be timed.
type Guest struct {
	node   *Node
	kernel string
}

// guestRoot returns the directory that e2e/guest/build makes.
func (b *builder) guestRoot(ctx context.Context) (string, error) {
	script := filepath.Join(b.source, "e2e/guest/build")
	key, err := os.ReadFile(script)
	if err := errors.Join(err, b.requirePackage(ctx, "mmdebstrap", "mmdebstrap"), b.requirePackage(ctx, "mke2fs", "e2fsprogs")); err != nil {
		return "", err
	}

	return filepath.Join(b.bin, "guest"), b.once(ctx, "guest", string(key), func(path string) error {
		fmt.Fprintln(b.log, "making a Debian for the guest")
		_, err := output(exec.CommandContext(ctx, script, path))
		return err
	})
}

// BecomeGuest powers the node off, and gives its name, address, certificates and images to a guest,
// which also gets the programs.
func (n *Node) BecomeGuest(ctx context.Context, programs ...string) (*Guest, error) {
	c := n.cluster
	root, err := c.builder().guestRoot(ctx)
	if err != nil {
		return nil, err
	}
	cli, err := Program(ctx, "apportion")
	if err := errors.Join(err, c.awaitLateHeartbeats(ctx), n.PowerOff(ctx)); err != nil {
		return nil, err
	}

	g := &Guest{node: n, kernel: filepath.Join(root, "vmlinuz")}
	arguments := []string{root, n.root(), c.state.BinDir, g.disk(), c.kubernetes(), cli, filepath.Join(filepath.Dir(cli), "libnvidia-ml.so")}
	install := exec.CommandContext(ctx, filepath.Join(c.state.SourceDir, "e2e/guest/install"), append(arguments, programs...)...)
	install.Env = append(os.Environ(), "ROUTER="+c.network().controlPlane())
	if _, err := output(install); err != nil {
		return nil, err
	}

	if _, err := c.controlPlane.run(ctx, nil, "ip", "tuntap", "add", "guest", "mode", "tap"); err != nil {
		return nil, err
	}
	return g, c.controlPlane.inside(func() error {
		return errors.Join(removeLink(fmt.Sprint("node", n.index)), configure("guest", c.network().controlPlane(), n.Address()),
			addRoute("guest", c.network().nodePods(n.index), n.Address()))
	})
}

// awaitLateHeartbeats restarts the controller manager with patience for a guest's clock.
func (c *Cluster) awaitLateHeartbeats(ctx context.Context) error {
	programs := c.controlPlanePrograms()
	manager := programs[slices.IndexFunc(programs, func(p program) bool { return p.name == controllerManager })]
	if err := c.process(manager.name).stop(ctx, 0); err != nil {
		return err
	}
	return c.controlPlane.launch(c.process(manager.name), append(manager.arguments, "--node-monitor-grace-period=2h")...)
}

func (g *Guest) disk() string { return filepath.Join(g.node.root(), "disk") }

// Boot cuts the guest's power, and starts it with a version of the fake NVIDIA driver and a security
// module of Linux. It does not wait.
func (g *Guest) Boot(ctx context.Context, driver, security string) error {
	c := g.node.cluster
	qemu := c.process(g.node.Name + ".qemu")
	if err := qemu.stop(ctx, 0); err != nil {
		return err
	}

	// The second line only saves time under emulation.
	var kernel strings.Builder
	kernel.WriteString("console=ttyS0 quiet root=/dev/nvme0n1 rw rootwait panic=-1 net.ifnames=0 security=" + security +
		" no_timer_check mitigations=off nokaslr norandmaps init_on_alloc=0 cryptomgr.notests nowatchdog tsc=reliable ipv6.disable=1 SYSTEMD_SECCOMP=0")
	for _, variable := range []string{"GOGC=400", "ADDRESS=" + g.node.Address(), "ROUTER=" + c.network().controlPlane(), "GPUS=" + g.node.FakeGPUs, "DRIVER=" + driver} {
		kernel.WriteString(" systemd.setenv=" + variable)
	}

	machine := strings.Fields(`qemu-system-x86_64 -accel tcg,tb-size=1024 -icount shift=1,sleep=on -M q35 -m 3G -nodefaults -no-reboot
		-display none -serial stdio -device nvme,drive=disk,serial=1 -device virtio-rng-pci
		-netdev tap,id=net,ifname=guest,script=no,downscript=no -device virtio-net-pci,netdev=net,romfile=`)
	return c.controlPlane.launch(qemu, append(machine, "-drive", "id=disk,if=none,format=raw,cache=unsafe,file="+g.disk(), "-kernel", g.kernel, "-append", kernel.String())...)
}

// Run runs a script of bash in the guest, up to the first command that fails, and returns its output.
func (g *Guest) Run(ctx context.Context, script string) (string, error) {
	var conn net.Conn
	err := g.node.cluster.controlPlane.inside(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp4", g.node.Address()+":23")
		return err
	})
	if err != nil {
		return "", err
	}

	_, err = fmt.Fprintf(conn, "(set -e\n%s\n) </dev/null; echo status $?; exit\n", script)
	said, readErr := io.ReadAll(conn)
	text, succeeded := strings.CutSuffix(string(said), "status 0\n")
	if !succeeded {
		return text, errors.Join(fmt.Errorf("%s: %s", script, text), err, readErr, conn.Close())
	}
	return text, conn.Close()
}

// ApplyChart applies the chart for the image of [Cluster.LoadDriver], with no other values than these.
func (c *Cluster) ApplyChart(ctx context.Context, values map[string]any) error {
	manifests, err := driverManifests(c.state.SourceDir, c.state.Kubernetes, values)
	if err := errors.Join(err, c.applyCRDs(ctx, c.state.SourceDir)); err != nil {
		return err
	}
	return c.Apply(ctx, manifests)
}
