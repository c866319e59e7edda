// Package notice finds what a pod should be told about the device that it holds or uses: that a
// neighbor takes its memory, and what MPS does to it. It is pure. No notice for a pod names another.
package notice

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/protocol/podevent"
)

// Notice is an Event about a pod. Equal ones are the same news.
type Notice struct {
	Pod             types.UID
	Reason, Message string
}

// Device is a GPU or a partition that claims hold.
type Device struct {
	Name    string
	Holders []Holder
	// Offenders overrun their shares of it, and Strangers have processes but no claim on it.
	Offenders, Strangers []types.UID
	// Bytes is its memory if it has shares, and SharedBytes is their sum. HostBytes is what processes outside pods use.
	Bytes, SharedBytes, HostBytes int64
	// DriverBytes is the part of Bytes that the NVIDIA driver keeps for itself.
	DriverBytes int64
	// MPSDown says that it has no MPS daemon, and MPSSince when the one that it has started.
	MPSDown  bool
	MPSSince time.Time
}

// Holder is a container with a claim on a device.
type Holder struct {
	Pod       *corev1.Pod
	Container string
	MPS       bool
}

// Of returns the notices that hold now.
func Of(d Device) (all []Notice) {
	for _, pod := range d.Strangers {
		all = append(all, Notice{pod, "GPUUsedWithoutClaim", fmt.Sprintf("The pod uses device %s, which other pods hold. A privileged container sees all GPUs: make sure that it uses only the GPUs of its own claims", d.Name)})
	}

	for _, h := range d.Holders {
		tell := func(reason, message string) { all = append(all, Notice{h.Pod.UID, reason, message}) }
		if len(d.Offenders) > 0 && !slices.Contains(d.Offenders, h.Pod.UID) {
			tell(podevent.NeighborOverrun, fmt.Sprintf("Another pod uses more than its share of device %s, so this one may run out of memory; ask your administrator", d.Name))
		}
		if len(d.Strangers) > 0 {
			tell(podevent.NeighborOverrun, fmt.Sprintf("Another pod uses device %s without a claim, so this one may run out of memory; ask your administrator", d.Name))
		}
		if d.Bytes > 0 && d.HostBytes > max(0, d.Bytes-d.DriverBytes-d.SharedBytes) {
			tell(podevent.HostProcessUsesMemory, fmt.Sprintf("A process outside pods uses memory of device %s that was allocated to shares, so this pod may run out of memory. "+
				"Ask your administrator to stop that process, or to set sharing.reservedMemory", d.Name))
		}
		if !h.MPS {
			continue
		}

		if volume := h.sharedMemory(); volume != "" {
			tell("SharedMemoryReplaced", fmt.Sprintf("In container %s, MPS replaces the volume %s at /dev/shm with a directory of its own; mount the volume elsewhere", h.Container, volume))
		}
		// The kubelet rounds the start down to a second.
		if started, runs := h.started(); runs && (d.MPSDown || d.MPSSince.After(started.Add(time.Second))) {
			tell(podevent.MPSDaemonEnded, fmt.Sprintf("The MPS daemon of device %s ended while container %s ran, which ends its work on the GPU; restart the pod", d.Name, h.Container))
		}
	}
	return all
}

// sharedMemory names the container's volume at /dev/shm, if it has one.
func (h Holder) sharedMemory() string {
	for _, c := range slices.Concat(h.Pod.Spec.InitContainers, h.Pod.Spec.Containers) {
		for _, mount := range c.VolumeMounts {
			if c.Name == h.Container && mount.MountPath == "/dev/shm" {
				return mount.Name
			}
		}
	}
	return ""
}

func (h Holder) started() (time.Time, bool) {
	for _, s := range slices.Concat(h.Pod.Status.InitContainerStatuses, h.Pod.Status.ContainerStatuses) {
		if running := s.State.Running; s.Name == h.Container && running != nil {
			return running.StartedAt.Time, !running.StartedAt.IsZero()
		}
	}
	return time.Time{}, false
}
