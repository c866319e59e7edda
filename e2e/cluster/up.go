package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Up starts a cluster, or returns the one that is up already; it returns when all
// nodes are ready. It first builds the programs, which takes minutes the first time,
// and removes what a cluster in the same folder left behind when it was killed or the
// host rebooted. It needs root.
//
// If it fails, it stops and removes everything but the logs in Dir/logs.
func Up(ctx context.Context, o Options) (*Cluster, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	own := !o.Kind || DockerAnswers(ctx) != nil
	if own {
		if err := requireRoot(); err != nil {
			return nil, err
		}
	}
	unlock, err := lockCluster(ctx, o.Dir, o.Log)
	if err != nil {
		return nil, err
	}
	defer unlock()

	running, err := reuse(ctx, o)
	if running != nil || err != nil {
		return running, err
	}
	build := &builder{source: o.SourceDir, bin: o.BinDir, log: o.Log}
	layout := network{number: -1}
	if own {
		if !o.Prebuilt {
			if err := build.all(ctx, o.Kind, o.Kubernetes); err != nil {
				return nil, err
			}
		}
		var release func()
		if layout, release, err = reserveNetwork(); err != nil {
			return nil, err
		}
		defer release()
	} else if err := errors.Join(build.folder(), build.busyboxImage(ctx)); err != nil {
		return nil, err
	}
	c := newCluster(o.Dir, state{
		Kind: o.Kind, Kubernetes: o.Kubernetes, Nodes: o.Nodes, FeatureGates: o.FeatureGates, BinDir: o.BinDir, SourceDir: o.SourceDir, Network: layout.number,
		DefaultRequestRate: o.DefaultRequestRate,
		Admission:          o.Admission,
	}, o.Log)
	if c.state.inDocker() && c.nodes[0].containerPID() != "" {
		return nil, fmt.Errorf("kind has a cluster of the name %[1]s already, which was not made here: remove it with kind delete cluster --name %[1]s", kindName)
	}
	if err := c.start(ctx); err != nil {
		// The caller's context may have ended; cleaning up must go on.
		cleanup := c.stop(context.WithoutCancel(ctx))
		if cleanup == nil {
			cleanup = clearFolder(c.dir, logsFolder)
		}
		return nil, errors.Join(fmt.Errorf("start the cluster: %w (logs: %s)", err, filepath.Join(c.dir, logsFolder)), cleanup)
	}
	return c, nil
}

// reuse returns the cluster that is up, if all of it runs and it is what the options
// ask for. Otherwise it removes the remains of a cluster and returns nil.
func reuse(ctx context.Context, o Options) (*Cluster, error) {
	recorded, err := readState(o.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, reset(ctx, o.Dir, nil)
	} else if err != nil {
		return nil, err
	}
	c := newCluster(o.Dir, recorded, o.Log)
	dead := 0
	for _, process := range c.processes() {
		if process.pid() == 0 {
			dead++
		}
	}
	for _, node := range c.nodes {
		if node.container != "" && len(node.containerPID()) < 2 {
			dead++
		}
	}
	if dead > 0 {
		c.say("removing what an earlier cluster left in %s (%d of its programs do not run)", c.dir, dead)
		return nil, reset(ctx, o.Dir, c)
	}
	if !c.matches(o) {
		return nil, fmt.Errorf("another cluster, with another release, other nodes or feature gates, is up in %s: stop it with localcluster down, or use another folder", o.Dir)
	}
	c.say("the cluster in %s is up already", c.dir)
	return c, c.waitPods(ctx)
}

// start starts everything; the programs are built.
func (c *Cluster) start(ctx context.Context) error {
	started := time.Now()
	if err := c.writeState(); err != nil {
		return err
	}
	if c.state.Kind {
		return c.startKind(ctx)
	}
	if err := c.prepare(ctx); err != nil {
		return err
	}
	c.say("starting the control plane and %d nodes", len(c.nodes))
	group, inner := errgroup.WithContext(ctx)
	group.Go(func() error { return c.startControlPlane(inner) })
	for _, node := range c.nodes {
		group.Go(func() error { return c.startRuntime(inner, node) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	c.say("the API server and the container runtimes serve after %s; starting the kubelets", since(started))
	group, inner = errgroup.WithContext(ctx)
	for _, node := range c.nodes {
		group.Go(func() error { return node.StartKubelet(inner) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if err := c.waitPods(ctx); err != nil {
		return err
	}
	c.say("all nodes are ready after %s", since(started))
	return nil
}

// prepare makes what the programs need: files, control groups, machines.
func (c *Cluster) prepare(ctx context.Context) error {
	ca, err := c.writeControlPlaneFiles()
	if err != nil {
		return err
	}
	if err := c.writeKubectl(); err != nil {
		return err
	}
	if err := c.makeGroups(); err != nil {
		return err
	}
	if err := c.bootWithMountPoints(ctx, nodeFolders); err != nil {
		return err
	}
	if err := c.network().connectControlPlane(c.controlPlane); err != nil {
		return err
	}
	if err := c.chooseSnapshotter(); err != nil {
		return err
	}
	for _, node := range c.nodes {
		if err := node.writeFiles(ca); err != nil {
			return fmt.Errorf("configure %s: %w", node.Name, err)
		}
		if err := node.boot(); err != nil {
			return err
		}
	}
	return nil
}

// bootWithMountPoints makes folders on the host and starts the cluster's first machine, in one step:
// by that machine a cluster that goes down sees that it must leave the folders.
func (c *Cluster) bootWithMountPoints(ctx context.Context, folders []string) error {
	unlock, err := lockMountPoints(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := mountPointsOf(c.dir).make(folders); err != nil {
		return fmt.Errorf("make places to mount on: %w", err)
	}
	return c.controlPlane.boot(c.binary(pause))
}

// chooseSnapshotter takes overlayfs if the file system of the cluster's folder supports
// it, and otherwise copies of whole images.
func (c *Cluster) chooseSnapshotter() error {
	probe := filepath.Join(c.dir, "probe")
	for _, folder := range []string{"lower", "upper", "work", "merged"} {
		if err := os.MkdirAll(filepath.Join(probe, folder), 0o755); err != nil {
			return err
		}
	}
	c.snapshotter = "overlayfs"
	err := c.controlPlane.inside(func() error {
		merged := probe + "/merged"
		options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", probe)
		if err := unix.Mount("overlay", merged, "overlay", 0, options); err != nil {
			return err
		}
		return unix.Unmount(merged, 0)
	})
	if err != nil {
		c.say("overlayfs does not work in %s (%v): containers get copies of their images, which is slower", c.dir, err)
		c.snapshotter = "native"
	}
	return os.RemoveAll(probe)
}

// startRuntime starts a node's containerd and loads the images that every cluster has.
func (c *Cluster) startRuntime(ctx context.Context, node *Node) error {
	if err := node.StartContainerd(ctx); err != nil {
		return err
	}
	for _, name := range []string{pause, busybox} {
		if err := node.LoadImage(ctx, imagePath(c.state.BinDir, name)); err != nil {
			return err
		}
	}
	return nil
}

// waitPods waits until pods can be made and run: all nodes are ready, and the
// controller manager has made the service account that pods get by default.
func (c *Cluster) waitPods(ctx context.Context) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		return c.waitReady(ctx, time.Minute, func(ctx context.Context) error {
			_, err := client.CoreV1().ServiceAccounts(metav1.NamespaceDefault).Get(ctx, "default", metav1.GetOptions{})
			return err
		}, c.process(scheduler), c.process(controllerManager))
	})
	for _, node := range c.nodes {
		group.Go(func() error {
			return c.waitReady(ctx, time.Minute, func(ctx context.Context) error {
				object, err := client.CoreV1().Nodes().Get(ctx, node.Name, metav1.GetOptions{})
				if err != nil {
					return err
				}
				return nodeReady(object)
			}, c.process(apiServer), node.containerd(), node.kubelet())
		})
	}
	return group.Wait()
}

func nodeReady(node *corev1.Node) error {
	for _, condition := range node.Status.Conditions {
		if condition.Type == corev1.NodeReady && condition.Status == corev1.ConditionTrue {
			return nil
		} else if condition.Type == corev1.NodeReady {
			return fmt.Errorf("node %s: %s", node.Name, condition.Message)
		}
	}
	return fmt.Errorf("node %s has no status yet", node.Name)
}

func requireRoot() error {
	if os.Geteuid() != 0 {
		return errors.New("the local cluster needs root, for namespaces, mounts and control groups: run it again with sudo")
	}
	return nil
}

func since(start time.Time) time.Duration { return time.Since(start).Round(100 * time.Millisecond) }
