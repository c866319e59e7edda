package fence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	podresources "k8s.io/kubelet/pkg/apis/podresources/v1"
)

const (
	// checkpointFile is the device manager's checkpoint, in the folder of device plugins. The
	// kubelet writes it when a plugin reports devices and before it starts a pod with devices, but
	// not when a pod ends (k8s.io/kubernetes/pkg/kubelet/cm/devicemanager).
	checkpointFile = "kubelet_internal_checkpoint"
	// kubeletTimeout limits the calls of one observation.
	kubeletTimeout = 3 * time.Second
)

// isGPU says whether a resource and its device IDs are NVIDIA GPUs. Network adapters are in the
// domain nvidia.com too, and other plugins serve GPUs under names of their own.
func isGPU(resource string, ids []string) bool {
	return strings.HasPrefix(resource, "nvidia.com/gpu") || strings.HasPrefix(resource, "nvidia.com/mig-") ||
		slices.ContainsFunc(ids, uuidID.MatchString)
}

// askKubelet returns the pods with GPUs of a device plugin, and whether a plugin offers healthy
// GPUs. The PodResources API leaves out init containers, and knows no pods for a moment after
// the kubelet has started.
func askKubelet(ctx context.Context, socket string) (holders Holders, offered bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, kubeletTimeout)
	defer cancel()
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	kubelet := podresources.NewPodResourcesListerClient(conn)
	allocatable, err := kubelet.GetAllocatableResources(ctx, &podresources.AllocatableResourcesRequest{})
	if err != nil {
		return nil, false, err
	}
	offered = slices.ContainsFunc(allocatable.Devices, func(d *podresources.ContainerDevices) bool { return isGPU(d.ResourceName, d.DeviceIds) })
	list, err := kubelet.List(ctx, &podresources.ListPodResourcesRequest{})
	if err != nil {
		return nil, offered, err
	}
	if len(list.PodResources) == 0 {
		return nil, offered, errors.New("it knows no pods yet")
	}
	holders = Holders{}
	for _, pod := range list.PodResources {
		for _, container := range pod.Containers {
			for _, d := range container.Devices {
				if isGPU(d.ResourceName, d.DeviceIds) {
					holders.add(pod.Namespace+"/"+pod.Name, d.DeviceIds...)
				}
			}
		}
	}
	return holders, offered, nil
}

// readCheckpoint returns the file's content, nil if there is none.
func readCheckpoint(dir string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(dir, checkpointFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// parseCheckpoint returns the pods that were given GPUs, by UID, including some that have ended,
// and whether the kubelet remembers a plugin for GPUs.
func parseCheckpoint(data []byte) (given Holders, registered bool, err error) {
	if data == nil {
		return nil, false, nil
	}
	var checkpoint struct {
		Data struct {
			PodDeviceEntries []struct {
				PodUID, ResourceName string
				DeviceIDs            map[int64][]string // by NUMA node
			}
			RegisteredDevices map[string][]string
		}
	}
	if err := json.Unmarshal(data, &checkpoint); err != nil {
		return nil, false, fmt.Errorf("%s: %w", checkpointFile, err)
	}
	given = Holders{}
	for _, entry := range checkpoint.Data.PodDeviceEntries {
		for _, ids := range entry.DeviceIDs {
			if isGPU(entry.ResourceName, ids) {
				given.add(entry.PodUID, ids...)
			}
		}
	}
	for resource, ids := range checkpoint.Data.RegisteredDevices {
		registered = registered || isGPU(resource, ids)
	}
	return given, registered, nil
}

// pluginSocket matches the sockets of NVIDIA's device plugin and of GKE's.
var pluginSocket = regexp.MustCompile(`^nvidia(-gpu|-mig|GPU).*\.sock$`)

// listeningPlugin returns the name of a socket on which a device plugin for GPUs listens, empty
// if there is none. That finds a plugin whose devices are all unhealthy: the kubelet does not
// report it, but it may offer them again at any time.
func listeningPlugin(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	for _, entry := range entries {
		if !pluginSocket.MatchString(entry.Name()) {
			continue
		}
		conn, err := net.DialTimeout("unix", filepath.Join(dir, entry.Name()), kubeletTimeout)
		if err == nil {
			return entry.Name(), conn.Close()
		}
		// A plugin that was killed leaves its socket behind.
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return "", nil
}
