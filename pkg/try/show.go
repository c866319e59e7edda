package try

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/protocol/scrape"
	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/natural"
)

// width is that of the lines of "apportion explain".
const width = 100

func heading(format string, values ...any) { fmt.Printf("\n== "+format+"\n", values...) }

// showOffers sums up the ResourceSlices of each node, whose GPUs are all alike.
func (r *rig) showOffers(context.Context) error {
	heading("What the nodes offer in their ResourceSlices")
	for _, n := range r.nodes {
		var gpus []resourceapi.Device
		var profiles []string
		for _, device := range n.Devices() {
			if profile := device.Attributes["profile"].StringValue; profile == nil {
				gpus = append(gpus, device)
			} else if !slices.Contains(profiles, *profile) {
				profiles = append(profiles, *profile)
			}
		}
		if len(gpus) == 0 {
			return fmt.Errorf("%s offers no GPU%s", n.Node(), n.LogTail())
		}
		ways := "whole"
		if memory := gpus[0].Capacity["memory"].Value; ptr.Deref(gpus[0].AllowMultipleAllocations, false) {
			ways += " or in shares of its " + memory.String()
		}
		fmt.Printf("%s  %d x %s, each %s\n", n.Node(), len(gpus), ptr.Deref(gpus[0].Attributes["productName"].StringValue, "GPU"), ways)
		if len(profiles) > 0 {
			slices.SortFunc(profiles, natural.Compare)
			fmt.Printf("%*s  or as partitions: %s\n", len(n.Node()), "", strings.Join(profiles, " "))
		}
	}
	return nil
}

func (r *rig) showRequests(context.Context) error {
	heading("What the pods ask for")
	fmt.Print(display.Table(r.requests))
	return nil
}

func (r *rig) showOwners(ctx context.Context) error {
	heading("apportion owners")
	if err := r.apportion(ctx, "owners").Run(); err != nil {
		return fmt.Errorf("apportion owners: %w", err)
	}
	for _, n := range r.nodes {
		machine, err := n.Machine().Summary()
		if err != nil {
			return err
		}
		var made []string
		for _, gpu := range machine.GPUs {
			for _, partition := range gpu.MIG {
				made = append(made, partition.Profile)
			}
		}
		if len(made) > 0 {
			fmt.Printf("On %s, the plugin has created these MIG devices on demand: %s\n", n.Node(), display.Some(made, 4))
			fmt.Println("After @, the column PART has the first of the GPU's memory slices that a partition occupies.")
		}
	}
	return nil
}

// example is the last pod that has a device, with its first claim; nil if there is none.
func (r *rig) example() (*corev1.Pod, *resourceapi.ResourceClaim) {
	for _, pod := range slices.Backward(r.Pods) {
		for _, claim := range standalone.ClaimsOf(&r.Input, pod) {
			if pod.Spec.NodeName != "" && len(claim.Status.Allocation.Devices.Results) > 0 {
				return pod, claim
			}
		}
	}
	return nil, nil
}

// showSpec prints what a container runtime would add to the example's container.
func (r *rig) showSpec(context.Context) error {
	pod, claim := r.example()
	if pod == nil {
		return nil
	}
	all, err := r.nodeOf(pod).edits(claim)
	if err != nil {
		return err
	}
	var devices, files, env []string
	for _, edits := range all {
		for _, device := range edits.DeviceNodes {
			devices = append(devices, device.Path)
		}
		for _, mount := range edits.Mounts {
			files = append(files, filepath.Base(mount.ContainerPath))
		}
		env = append(env, edits.Env...)
	}
	heading("What the container runtime would add to pod %s, from the Container Device Interface (CDI) spec", pod.Name)
	slices.Sort(files)
	for _, row := range [][2]string{{"devices", strings.Join(devices, " ")}, {"mounts", display.Some(files, 2)}, {"environment", strings.Join(env, " ")}} {
		fmt.Print(display.Wrap(row[1], fmt.Sprintf("%-13s", row[0]), strings.Repeat(" ", 13), width))
	}
	return nil
}

// showMetric prints a sample that names the example's pod, as soon as the exporter has one.
func (r *rig) showMetric(ctx context.Context) error {
	pod, _ := r.example()
	if pod == nil {
		return nil
	}
	sample, err := r.awaitOwner(ctx, pod)
	if err != nil {
		return err
	}

	heading("One of the exporter's metrics")
	l := sample.Metric
	fmt.Printf("%s{Hostname=%q,gpu=%q,pod=%q,...} %s\n", ownerMetric, l["Hostname"], l["gpu"], l["pod"], sample.Value)
	return nil
}

const ownerMetric = "apportion_device_owner_info"

// awaitOwner returns the sample in which the exporter names a pod as the owner of a device.
func (r *rig) awaitOwner(ctx context.Context, pod *corev1.Pod) (found *model.Sample, err error) {
	err = await(ctx, "the exporter of "+pod.Spec.NodeName, func(ctx context.Context) error {
		samples, err := scrape.Local(ctx, r.nodeOf(pod).port)
		for _, sample := range samples {
			if l := sample.Metric; l[model.MetricNameLabel] == ownerMetric && string(l["namespace"]) == pod.Namespace && string(l["pod"]) == pod.Name {
				found = sample
				return nil
			}
		}
		return cmp.Or(err, fmt.Errorf("no sample of %s names pod %s", ownerMetric, pod.Name))
	})
	return found, err
}

// showWaiting explains the first pod that has no node, and names the others.
func (r *rig) showWaiting(ctx context.Context) error {
	waiting := slices.DeleteFunc(slices.Clone(r.Pods), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" })
	if len(waiting) == 0 {
		return nil
	}
	heading("apportion explain %s", waiting[0].Name)
	explain := r.apportion(ctx, "explain", "pod", waiting[0].Name, "--namespace", waiting[0].Namespace)
	const fitsNowhere = 3
	if err := explain.Run(); err != nil && explain.ProcessState.ExitCode() != fitsNowhere {
		return fmt.Errorf("apportion explain: %w", err)
	}
	var others []string
	for _, pod := range waiting[1:] {
		others = append(others, pod.Name)
	}
	if len(others) > 0 {
		fmt.Print("\n", display.Wrap(strings.Join(others, ", "), "Also waiting: ", "  ", width))
	}
	return nil
}
