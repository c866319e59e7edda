package suite

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// driverRoot is where the files of a node's NVIDIA driver are.
const driverRoot = machineDir + "/root"

// TestPodsKeepTheirGPUsThroughADriverUpgrade upgrades a node's NVIDIA driver as a driver
// container does: it unloads the kernel module, unmounts the driver's files and mounts
// others in their place. Pods hold a whole GPU, a partition and a share of compute.
func TestPodsKeepTheirGPUsThroughADriverUpgrade(t *testing.T) {
	needs(t, partitionsGate, sharesGate)
	const before, after = fakegpu.DefaultDriverVersion, "590.44.01"
	n, machine := node(t, "node-a")
	found := gpus(t, machine, h100)
	s := newSpace(t)
	s.template("whole", asks(request("gpu", wholeOf(is("uuid", found[0].UUID)))))
	s.template("partition", asks(request("gpu", partitionOf("3g.40gb", is("parentUUID", found[1].UUID)))))
	s.template("compute", asks(request("gpu", wanted(gpuClass, is("uuid", found[2].UUID), "memory", "10Gi", "computePercent", "50"))))
	s.template("new", asks(request("gpu", wholeOf(is("uuid", found[3].UUID)))))
	onNode(t, n, "mount", "--bind", driverRoot, driverRoot)
	defer downgrade(t, n)

	holders := []string{"whole", "partition", "compute"}
	var pods []*corev1.Pod
	for _, name := range holders {
		pod := usesTemplate(name, name)
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		pods = append(pods, pod)
	}
	s.run(pods...)
	const look = "nvidia-smi -L && ls /usr/lib/*/libcuda.so.*"
	sees := map[string]string{}
	for _, name := range holders {
		sees[name] = s.exec(name, work, look)
	}

	restarted := countRestarts(t, n)
	if err := unload(t, n); err == nil || !strings.Contains(err.Error(), "cannot be unloaded") {
		t.Fatalf("the driver was unloaded from under the plugin: %v", err)
	}
	if _, err := inPlugin(t, n.Name, "device", "release"); err != nil {
		t.Fatal(err)
	}
	wantMPSDaemons(t, n, 0)
	wantNothingOffered(t, n)
	s.start(usesTemplate("new", "new"))
	s.pending("new")
	if err := unload(t, n); err != nil {
		t.Fatal(err)
	}
	onNode(t, n, "umount", "--lazy", driverRoot)
	onNode(t, n, "mount", "-t", "tmpfs", "driver", driverRoot)
	install(t, n, after)
	if _, err := inPlugin(t, n.Name, "device", "release", "--back"); err != nil {
		t.Fatal(err)
	}
	wantDriver(t, n, "590.44.1", restarted)

	s.running("new")
	if got := s.exec("new", work, look); !strings.Contains(got, after) || strings.Contains(got, before) {
		t.Errorf("the pod that waited for the new driver sees\n%s", got)
	}
	wantMPSDaemons(t, n, 1)
	// A container has the new driver from its next start on.
	for _, name := range holders {
		s.exec(name, work, "kill 1")
	}
	for _, name := range holders {
		waitFor(t, "the container of pod "+name+" is started again", func(context.Context) (bool, error) {
			return restarts(s.pod(name)) > 0, nil
		})
		s.running(name)
		if got := s.exec(name, work, look); got != strings.ReplaceAll(sees[name], before, after) || !strings.Contains(got, after) {
			t.Errorf("after the upgrade pod %s sees\n%s\nbefore it\n%s", name, got, sees[name])
		}
	}
	s.deletePods(append(holders, "new")...)
	wantNothingLeft(t.Context(), t)
	wantRestarts(t, n, restarted, 1, 1)
}

// downgrade puts back the driver that nodes have by default. It asks the node's programs to
// let go by the Node's annotation.
func downgrade(t *testing.T, n *cluster.Node) {
	restarted := countRestarts(t, n)
	annotate := func(annotation string) {
		t.Helper()
		if _, err := theCluster.RunKubectl(t.Context(), nil, "annotate", "node", n.Name, annotation); err != nil {
			t.Fatal(err)
		}
	}
	annotate("apportion.dev/release-nvml=all")
	waitFor(t, "the driver can be unloaded", func(context.Context) (bool, error) {
		err := unload(t, n)
		return err == nil, err
	})
	onNode(t, n, "umount", "--lazy", driverRoot)
	install(t, n, fakegpu.DefaultDriverVersion)
	annotate("apportion.dev/release-nvml-")
	wantDriver(t, n, "580.95.5", restarted)
}

// onNode runs a program on a node.
func onNode(t *testing.T, n *cluster.Node, argv ...string) {
	t.Helper()
	if _, err := n.Exec(t.Context(), argv...); err != nil {
		t.Fatal(err)
	}
}

func unload(t *testing.T, n *cluster.Node) error {
	t.Helper()
	_, err := inPlugin(t, n.Name, "fake", "--machine", machineDir, "driver-version", "none")
	return err
}

// install puts the files of a driver into a folder without one, and loads it.
func install(t *testing.T, n *cluster.Node, version string) {
	t.Helper()
	fake(t, n.Name, "create", "--gpus", "none") // The machine stays as it is; its files are made.
	fake(t, n.Name, "driver-version", version)
}

// wantDriver waits until the plugin and the exporter of a node have ended and were started
// again, and all devices are published with a version of the driver and without a taint.
func wantDriver(t *testing.T, n *cluster.Node, version string, before restartsOf) {
	t.Helper()
	waitFor(t, "the plugin and the exporter are started again", func(context.Context) (bool, error) {
		now := countRestarts(t, n)
		return now.plugin > before.plugin && now.exporter > before.exporter && ready(pluginPod(t, n)) && ready(exporterPod(t, n.Name)),
			fmt.Errorf("restarts were %+v, are %+v", before, now)
	})
	for _, pod := range []*corev1.Pod{pluginPod(t, n), exporterPod(t, n.Name)} {
		for _, c := range pod.Status.ContainerStatuses {
			if last := c.LastTerminationState.Terminated; last != nil && last.ExitCode != 0 {
				t.Errorf("container %s of pod %s ended with status %d: %s", c.Name, pod.Name, last.ExitCode, last.Message)
			}
		}
	}
	waitPublished(t, n.Name, "driver "+version, func(devices []resourceapi.Device) error {
		for _, d := range devices {
			if v := d.Attributes["driverVersion"].VersionValue; v == nil || *v != version {
				return fmt.Errorf("%s has %v", d.Name, v)
			}
		}
		if found := tainted(devices); len(found) > 0 || len(devices) == 0 {
			return fmt.Errorf("of %d devices there are taints on %v", len(devices), found)
		}
		return nil
	})
}
