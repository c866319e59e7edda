package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// downPatience is how long stopping everything may take.
const downPatience = time.Minute

// Down stops the cluster and removes everything it left on the host, including its
// folder; only the built programs stay.
func (c *Cluster) Down(ctx context.Context) error {
	return Down(ctx, c.dir, c.log)
}

// Down stops the cluster in a folder (DefaultDir if empty), or what remains of one,
// and removes everything it left on the host. A folder without a cluster is no error.
func Down(ctx context.Context, dir string, log io.Writer) error {
	if dir == "" {
		dir = DefaultDir
	}
	if recorded, err := readState(dir); err != nil || !recorded.inDocker() {
		if err := requireRoot(); err != nil {
			return err
		}
	}
	if !exists(dir) {
		return remove(ctx, dir, nil)
	}
	unlock, err := lockCluster(ctx, dir, log)
	if err != nil {
		return err
	}
	defer unlock()
	recorded, err := readState(dir)
	if errors.Is(err, os.ErrNotExist) {
		return remove(ctx, dir, nil)
	} else if err != nil {
		return err
	}
	return remove(ctx, dir, newCluster(dir, recorded, log))
}

// remove stops whatever still runs of a cluster and removes its folder. c is nil if the
// folder does not record a cluster; then the folder's path is all there is to go by.
func remove(ctx context.Context, dir string, c *Cluster) error {
	if err := reset(ctx, dir, c); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove the cluster's folder: %w", err)
	}
	return nil
}

// reset is like remove, but keeps the empty folder, which is locked.
func reset(ctx context.Context, dir string, c *Cluster) error {
	if c == nil {
		if err := checkForeign(dir); err != nil {
			return err
		}
		c = newCluster(dir, state{Network: -1}, io.Discard)
	}
	if err := c.stop(ctx); err != nil {
		return err
	}
	return clearFolder(dir)
}

// checkForeign fails if a folder without a cluster's state holds anything that a cluster
// does not leave behind; such a folder is never removed.
func checkForeign(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return ignoreNotExist(err)
	}
	for _, entry := range entries {
		if entry.Name() != logsFolder && !strings.HasPrefix(entry.Name(), stateFile) {
			return fmt.Errorf("%s is not a cluster's folder (it holds %s): use another", dir, entry.Name())
		}
	}
	return nil
}

// clearFolder empties a cluster's folder, except for the names to keep. The state file
// goes last, so that an interrupted removal can be repeated.
func clearFolder(dir string, keep ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return ignoreNotExist(err)
	}
	for _, entry := range entries {
		if entry.Name() == stateFile || slices.Contains(keep, entry.Name()) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
			return fmt.Errorf("remove the cluster's files: %w", err)
		}
	}
	return ignoreNotExist(os.Remove(statePath(dir)))
}

// stop ends all processes of the cluster and removes everything it has on the host
// outside its folder.
func (c *Cluster) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, downPatience)
	defer cancel()
	if c.state.inDocker() {
		return c.kind(ctx, "delete", "cluster")
	}
	if err := c.kill(ctx); err != nil {
		return err
	}
	if err := removeGroups(groupName(c.dir)); err != nil {
		return err
	}
	if c.state.Network >= 0 {
		if err := c.network().removeHostLink(c.dir); err != nil {
			return err
		}
	}
	if err := c.releaseMountPoints(ctx); err != nil {
		return fmt.Errorf("remove the places that were made to mount on: %w", err)
	}
	return unmountBelow(c.dir)
}

func mountPointsOf(dir string) mountPoints {
	return mountPoints{path: filepath.Join(dir, "mount-points")}
}

// releaseMountPoints removes the folders that were made on the host. While another
// cluster is up they are its mount points too, and it removes them later: removing a
// folder undoes what is mounted on it, on all machines.
func (c *Cluster) releaseMountPoints(ctx context.Context) error {
	unlock, err := lockMountPoints(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	others, err := holders()
	if err != nil {
		return err
	}
	own := mountPointsOf(c.dir)
	for _, other := range others {
		if other.dir != c.dir && exists(statePath(other.dir)) {
			return own.handOver(mountPointsOf(other.dir))
		}
	}
	return own.remove()
}

// kill ends the machines, and so all processes on them.
func (c *Cluster) kill(ctx context.Context) error {
	for _, m := range c.machines() {
		if err := m.holder.stop(ctx, 0); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(c.state.Nodes, func(n NodeSpec) bool { return n.HostPIDs }) {
		if err := killGroups(ctx, groupName(c.dir)); err != nil {
			return err
		}
	}
	// A program that was killed while it started a machine did not record it.
	left, err := holders()
	if err != nil {
		return err
	}
	for _, h := range left {
		stray := process{name: fmt.Sprintf("stray.%d", h.pid), dir: c.dir}
		if h.dir != c.dir || stray.record(h.pid) != nil { // another cluster's, or it has ended
			continue
		}
		if err := stray.stop(ctx, 0); err != nil {
			return err
		}
	}
	for _, p := range c.processes() {
		if err := p.forget(); err != nil {
			return err
		}
	}
	return nil
}

// holder is a process that holds a machine of the cluster in dir.
type holder struct {
	pid int
	dir string
}

// holders finds the holders of all clusters on the host.
func holders() ([]holder, error) {
	processes, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var list []holder
	for _, process := range processes {
		arguments, err := process.CmdLine()
		if err == nil && len(arguments) == 3 && filepath.Base(arguments[0]) == pause { // an error: it has ended
			list = append(list, holder{pid: process.PID, dir: arguments[2]})
		}
	}
	return list, nil
}

// unmountBelow unmounts what is mounted below a folder. The cluster mounts nothing
// there on the host; this keeps the removal of the folder out of other people's mounts.
func unmountBelow(dir string) error {
	below, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return !strings.HasPrefix(m.Mountpoint, dir+"/"), false
	})
	if err != nil {
		return err
	}
	for _, mount := range slices.Backward(below) { // the latest first
		if err := unix.Unmount(mount.Mountpoint, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmount %s: %w", mount.Mountpoint, err)
		}
	}
	return nil
}
