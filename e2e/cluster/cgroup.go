package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/manager"
	"k8s.io/apimachinery/pkg/util/wait"
)

// groupName is the name of the cluster's control group, the same whenever the
// cluster's folder is the same.
func groupName(dir string) string {
	hash := fnv.New32a()
	hash.Write([]byte(dir))
	return fmt.Sprintf("apportion-%08x", hash.Sum32())
}

// group is a control group in every hierarchy of the host, by its path below the roots.
func group(path ...string) (cgroups.Manager, error) {
	all := filepath.Join(append([]string{"/"}, path...)...)
	group, err := manager.New(&cgroups.Cgroup{Path: all, Resources: &cgroups.Resources{}})
	if err != nil {
		return nil, fmt.Errorf("find the control group %s: %w", all, err)
	}
	return group, nil
}

// makeGroups makes a control group below the cluster's for each node, in which its
// kubelet makes its own.
func (c *Cluster) makeGroups() error {
	for _, node := range c.nodes {
		if err := node.makeEmptyGroup(); err != nil {
			return err
		}
	}
	return nil
}

// makeEmptyGroup gives a node that is off its control group, without those of an earlier boot.
// A kubelet that finds the group of a dead container waits seconds for it before it starts any pod.
func (n *Node) makeEmptyGroup() error {
	if err := removeGroups(groupName(n.cluster.dir), n.Name); err != nil {
		return err
	}

	const noProcess = -1 // only makes the group
	return joinGroup(noProcess, groupName(n.cluster.dir), n.Name)
}

// joinGroup moves a process into a control group, which it makes if it is missing.
func joinGroup(pid int, path ...string) error {
	joined, err := group(path...)
	if err != nil {
		return err
	}
	if err := joined.Apply(pid); err != nil {
		return fmt.Errorf("make the control group %s: %w", filepath.Join(path...), err)
	}
	return nil
}

// killGroups ends the processes of a control group and of all below it.
func killGroups(ctx context.Context, name string) error {
	all, err := group(name)
	if err != nil {
		return err
	}

	// A process may start another before it ends, so this repeats until none is left.
	err = wait.PollUntilContextCancel(ctx, 50*time.Millisecond, true, func(context.Context) (bool, error) {
		pids, err := all.GetAllPids()
		if err != nil {
			return !all.Exists(), ignoreNotExist(err)
		}
		for _, pid := range pids {
			// A process of another PID namespace is listed as 0, which would mean our own process group.
			if pid == 0 {
				continue
			}
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
				return false, err
			}
		}
		return len(pids) == 0, nil
	})
	if err != nil {
		return fmt.Errorf("end the processes of the control group %s: %w", name, err)
	}
	return nil
}

// removeGroups removes a control group with all below it. The processes in
// it must have ended.
func removeGroups(path ...string) error {
	group, err := group(path...)
	if err != nil {
		return err
	}
	if err := group.Destroy(); err != nil {
		return fmt.Errorf("remove the control group %s: %w", filepath.Join(path...), err)
	}
	return nil
}

// The CPU shares of a pod without a request. The lowest weight of cgroup v2 is worth 26 shares of v1.
const (
	LeastSharesOfV1 = 2
	LeastSharesOfV2 = 26
)

// SetLeastCPUShares gives the node's pods and containers without a CPU request another weight, so that a
// host with cgroup v1 can imitate v2. It does nothing on a host with v2.
func (n *Node) SetLeastCPUShares(shares int) error {
	own, err := group(groupName(n.cluster.dir), n.Name)
	if err != nil || cgroups.IsCgroup2UnifiedMode() {
		return err
	}

	return filepath.WalkDir(own.Path("cpu"), func(path string, entry fs.DirEntry, err error) error {
		var data []byte
		if err == nil && entry.Name() == "cpu.shares" {
			data, err = os.ReadFile(path)
		}
		if now, notANumber := strconv.Atoi(strings.TrimSpace(string(data))); notANumber == nil && now <= LeastSharesOfV2 && now != shares {
			err = os.WriteFile(path, []byte(strconv.Itoa(shares)), 0)
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
			return nil // The pod has just ended.
		}
		return err
	})
}
