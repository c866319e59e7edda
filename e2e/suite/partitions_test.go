package suite

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The taints of devices that must not be used.
const (
	unhealthy = driverName + "/health"
	missing   = driverName + "/missing"
)

func TestPartitionShareAndWholeGPUSideBySide(t *testing.T) {
	needs(t, partitionsGate, sharesGate)
	_, machine := node(t, "node-a")
	s := newSpace(t)
	onH100 := is("productName", h100)
	s.template("partition", asks(request("gpu", partitionOf("1g.10gb", onH100))))
	s.template("share", asks(request("gpu", shareOf("10Gi", onH100))))
	s.template("whole", asks(request("gpu", wholeOf(onH100))))
	s.run(usesTemplate("partition", "partition"), usesTemplate("share", "share"),
		usesTemplate("share-2", "share"), usesTemplate("whole", "whole"))

	// The partition's pod sees the MIG device that its claim names, on one GPU.
	mig := uuidOf(s.statusOf("partition")[0])
	smi := s.exec("partition", work, "nvidia-smi -L")
	if !strings.HasPrefix(mig, "MIG-") || strings.Count(smi, "GPU-") != 1 || strings.Count(smi, "MIG-") != 1 || !strings.Contains(smi, mig) {
		t.Errorf("the claim says %s, nvidia-smi in the pod with the partition says\n%s", mig, smi)
	}
	if got := strings.Fields(s.exec("partition", work, "ls /dev/nvidia-caps")); len(got) != 2 {
		t.Errorf("the pod with the partition has capabilities %v, want those of one GPU instance and its compute instance", got)
	}
	var parent string
	for _, g := range gpus(t, machine, h100) {
		if len(g.MIG) > 0 {
			parent = g.UUID
		}
		if len(g.MIG) > 1 || len(g.MIG) == 1 && (g.MIG[0].UUID != mig || g.MIG[0].Profile != "1g.10gb") {
			t.Errorf("GPU %s has partitions %+v", g.UUID, g.MIG)
		}
	}
	if !strings.Contains(smi, parent) {
		t.Errorf("the partition is on GPU %s, the pod sees\n%s", parent, smi)
	}
	// The two shares are of one GPU, and the whole GPU is neither theirs nor the
	// partition's.
	share, share2, whole := s.seesOneGPU("share"), s.seesOneGPU("share-2"), s.seesOneGPU("whole")
	if share != share2 || whole == share || whole == parent || share == parent {
		t.Errorf("shares of %s and %s, whole %s, partition of %s", share, share2, whole, parent)
	}

	wantUsageAsInTop(t, "node-a")
}

// wantUsageAsInTop waits until the columns FREE and USED of a GPUNode agree with the node's lines in
// "apportion top". The node must have GPUs in use.
func wantUsageAsInTop(t *testing.T, name string) {
	t.Helper()
	binary := cli(t)
	// The groups are STATE and HELD, which are on either side of LAYOUT.
	line := regexp.MustCompile(`(?m)^` + name + ` .* (free|partial|full|blocked)(?: \(.*\))? +[.#=x]{8} +(\d+)%`)

	waitFor(t, "kubectl get gpunodes agrees with apportion top", func(context.Context) (bool, error) {
		top, _ := apportion(t, binary, "top", "--once")
		var free int
		var used, tolerance float64
		for _, gpu := range line.FindAllStringSubmatch(top, -1) {
			percent, err := strconv.Atoi(gpu[2])
			must(t, err)
			if gpu[1] == "free" {
				free++
			} else {
				used += float64(percent) / 100
				tolerance += 0.006 // Each line is rounded to a whole percent.
			}
		}

		row := kubectl(t, "get gpunodes --no-headers", name)
		var node string
		var gpus, gotFree int
		var gotUsed float64
		_, err := fmt.Sscan(row, &node, &gpus, &gotFree, &gotUsed)
		agree := err == nil && used > 0 && gotFree == free && math.Abs(gotUsed-used) <= tolerance+0.005
		return agree, errors.Join(err, fmt.Errorf("kubectl prints\n%sand top prints\n%s", row, top))
	})
}

// seesOneGPU returns the UUID of the only GPU that nvidia-smi in the pod shows, which
// must be the one in the claim's status, without partitions.
func (s *space) seesOneGPU(podName string) string {
	s.t.Helper()
	uuid := uuidOf(s.statusOf(podName)[0])
	smi := s.exec(podName, work, "nvidia-smi -L")
	if strings.Count(smi, "GPU-") != 1 || strings.Contains(smi, "MIG-") || !strings.Contains(smi, uuid) {
		s.t.Errorf("pod %s has GPU %s, nvidia-smi says\n%s", podName, uuid, smi)
	}
	return uuid
}

// TestAGPUGoesThroughAllItsForms has one GPU partitioned in two ways, whole and
// shared, one after the other, by one process of the plugin.
func TestAGPUGoesThroughAllItsForms(t *testing.T) {
	needs(t, partitionsGate, sharesGate)
	n, machine := node(t, "node-a")
	before := pluginPod(t, n)
	uuid := gpus(t, machine, h100)[3].UUID
	onIt, ofIt := is("uuid", uuid), is("parentUUID", uuid)

	s := newSpace(t)
	s.template("1g", asks(request("gpu", partitionOf("1g.10gb", ofIt))))
	s.template("3g-4g", asks(request("small", partitionOf("3g.40gb", ofIt)), request("large", partitionOf("4g.40gb", ofIt))))
	s.template("whole", asks(request("gpu", wholeOf(onIt))))
	s.template("quarter", asks(request("gpu", shareOf("19Gi", onIt))))
	for _, form := range []struct {
		template string
		pods     int
		profiles []string
		mode     string
	}{
		{"1g", 7, slices.Repeat([]string{"1g.10gb"}, 7), "on"},
		{"3g-4g", 1, []string{"3g.40gb", "4g.40gb"}, "on"},
		{"whole", 1, nil, "off"},
		{"quarter", 4, nil, "off"},
	} {
		var pods []*corev1.Pod
		var names []string
		for i := range form.pods {
			pods = append(pods, usesTemplate(fmt.Sprintf("%s-%d", form.template, i), form.template))
			names = append(names, pods[i].Name)
		}
		s.run(pods...)
		now := gpu(t, machine, uuid)
		if got := profilesOf(now); !slices.Equal(got, form.profiles) || now.MIGMode != form.mode {
			t.Errorf("%s: the GPU has partitions %v, mode %s; want %v, mode %s", form.template, got, now.MIGMode, form.profiles, form.mode)
		}
		// There is no room for one more, nor for another form.
		s.start(usesTemplate("more-"+form.template, form.template))
		s.pending("more-" + form.template)
		s.deletePods("more-" + form.template)
		s.deletePods(names...)
		if left := gpu(t, machine, uuid); len(left.MIG) > 0 || left.MIGMode != "off" {
			t.Errorf("%s: afterwards the GPU has partitions %v, mode %s", form.template, profilesOf(left), left.MIGMode)
		}
	}
	if now := pluginPod(t, n); now.UID != before.UID || restarts(now) != restarts(before) {
		t.Error("the plugin was restarted meanwhile")
	}

	// The kubelet retries a failed Prepare, so a pod that runs may still have had one. After a
	// failure, the namespace's cleanup prints all Events of the pods.
	for _, event := range s.failedPrepares() {
		t.Errorf("pod %s had the Event %s: %s", event.InvolvedObject.Name, event.Reason, event.Message)
	}
}

// tainted are the devices of a node that have a taint of ours, with its key.
func tainted(devices []resourceapi.Device) map[string]string {
	found := map[string]string{}
	for _, d := range devices {
		for _, taint := range d.Taints {
			if strings.HasPrefix(taint.Key, driverName+"/") {
				found[d.Name] = taint.Key
			}
		}
	}
	return found
}

// wantTainted waits until exactly these devices of the node have a taint of ours,
// with the key.
func wantTainted(t *testing.T, nodeName, key string, devices ...string) {
	t.Helper()
	waitPublished(t, nodeName, fmt.Sprintf("taints %s of %v", key, devices), func(all []resourceapi.Device) error {
		found := tainted(all)
		for _, d := range devices {
			if found[d] != key {
				return fmt.Errorf("%s has the taint %q", d, found[d])
			}
		}
		if len(found) != len(devices) {
			return fmt.Errorf("tainted are %v", found)
		}
		return nil
	})
}

// TestAFaultOfAGPUFromItsErrorToTheEndOfItsProbation has pods on two partitions of a GPU.
func TestAFaultOfAGPUFromItsErrorToTheEndOfItsProbation(t *testing.T) {
	needs(t, partitionsGate, taintsGate, healthGate)
	_, machine := node(t, "node-a")
	uuid := gpus(t, machine, h100)[2].UUID
	s := newSpace(t)
	s.template("partition", asks(request("gpu", partitionOf("2g.20gb", is("parentUUID", uuid)))))
	s.run(usesTemplate("one", "partition"), usesTemplate("two", "partition"))

	// An error of one partition concerns those who use it, and takes nothing away.
	mig, instance := uuidOf(s.statusOf("one")[0]), -1
	for _, m := range gpu(t, machine, uuid).MIG {
		if m.UUID == mig {
			instance = m.GPUInstance
		}
	}
	fake(t, "node-a", "xid", "94", "--gpu", uuid, "--gpu-instance", fmt.Sprint(instance))
	s.wantHealth("one", corev1.ResourceHealthStatusHealthy, "")
	s.wantEvent("one", "ApplicationError", "Xid 94")
	wantTainted(t, "node-a", unhealthy)

	// An error of the GPU concerns all on it, and nothing of its neighbours.
	devices, err := published(t.Context(), "node-a")
	if err != nil {
		t.Fatal(err)
	}
	var onIt []string
	for _, d := range devices {
		if text(d, "uuid") == uuid || text(d, "parentUUID") == uuid {
			onIt = append(onIt, d.Name)
		}
	}
	fake(t, "node-a", "xid", "95", "--gpu", uuid)
	wantTainted(t, "node-a", unhealthy, onIt...)
	s.wantHealth("two", corev1.ResourceHealthStatusUnhealthy, "Xid 95")
	s.wantEvent("two", "GPUProblem", "Xid 95")
	s.start(usesTemplate("three", "partition"))
	s.pending("three")

	// It is reset without being unbound, and given out again after its probation.
	s.deletePods("one", "two")
	fake(t, "node-a", "reset-gpu", "--gpu", uuid)
	s.running("three")
	wantTainted(t, "node-a", unhealthy)
	s.deletePods("three")
}

// inPlugin runs "apportion" in the plugin's pod of a node, and returns what it printed.
func inPlugin(t *testing.T, nodeName string, arguments ...string) (string, error) {
	t.Helper()
	n, _ := node(t, nodeName)
	pod := pluginPod(t, n)
	command := []string{"--namespace", pod.Namespace, "exec", pod.Name, "--container", "plugin", "--", "/usr/bin/apportion"}
	output, err := theCluster.RunKubectl(t.Context(), nil, append(command, arguments...)...)
	return string(output), err
}

// fake runs "apportion fake" in the plugin's pod, for the machine of its node.
func fake(t *testing.T, nodeName string, arguments ...string) {
	t.Helper()
	if _, err := inPlugin(t, nodeName, append([]string{"fake", "--machine", machineDir}, arguments...)...); err != nil {
		t.Fatal(err)
	}
}

// A GPU that the driver has given up is examined, and used again.
func TestAnAdministratorClearsAGPU(t *testing.T) {
	needs(t, taintsGate)
	_, machine := node(t, "node-b")
	uuid := gpus(t, machine, a100)[0].UUID
	devices, err := published(t.Context(), "node-b")
	i := slices.IndexFunc(devices, func(d resourceapi.Device) bool { return text(d, "uuid") == uuid })
	if err != nil || i < 0 {
		t.Fatalf("GPU %s is not published: %v", uuid, err)
	}
	fake(t, "node-b", "condition", "--gpu", uuid, "--memory-repair", "failed")
	defer fake(t, "node-b", "condition", "--gpu", uuid, "--memory-repair", "none")
	wantTainted(t, "node-b", unhealthy, devices[i].Name)
	said, err := inPlugin(t, "node-b", "health")
	if err != nil || !strings.Contains(said, "the GPU's memory cannot be repaired any more") {
		t.Errorf("the node's health is\n%s\n%v", said, err)
	}
	if _, err := inPlugin(t, "node-b", "device", "clear", devices[i].Name); err != nil {
		t.Error(err)
	}
	wantTainted(t, "node-b", unhealthy)
}

func TestAPartitionThatSomebodyElseDestroyedIsFound(t *testing.T) {
	needs(t, partitionsGate, taintsGate, healthGate)
	_, machine := node(t, "node-a")
	uuid := gpus(t, machine, h100)[5].UUID
	s := newSpace(t)
	s.template("partition", asks(request("gpu", partitionOf("7g.80gb", is("parentUUID", uuid)))))
	s.run(usesTemplate("one", "partition"))
	lost := s.resultsOf("one")[0].Device
	if err := machine.DestroyMIG("", uuidOf(s.statusOf("one")[0])); err != nil {
		t.Fatal(err)
	}
	wantTainted(t, "node-a", missing, lost)
	s.wantHealth("one", corev1.ResourceHealthStatusUnhealthy, "")
	s.deletePods("one")
	wantTainted(t, "node-a", missing)
	// The next pod gets the same device, made again.
	s.run(usesTemplate("two", "partition"))
	if got := s.resultsOf("two")[0].Device; got != lost {
		t.Errorf("the next pod has %s, want %s", got, lost)
	}
	if got := profilesOf(gpu(t, machine, uuid)); !slices.Equal(got, []string{"7g.80gb"}) {
		t.Errorf("the GPU has partitions %v, want one 7g.80gb", got)
	}
}

func TestAnAdministratorsPartitionIsOfferedAndStays(t *testing.T) {
	needs(t, partitionsGate)
	_, machine := node(t, "node-a")
	uuid := gpus(t, machine, h100)[6].UUID
	own, err := machine.CreateMIG(uuid, "3g.40gb", 0)
	if err != nil {
		t.Fatal(err)
	}
	isWhole := func(d resourceapi.Device) bool { return text(d, "uuid") == uuid }
	defer func() {
		if err := machine.DestroyMIG(uuid, "all"); err != nil {
			t.Error(err)
		}
		if err := machine.SetMIGMode(uuid, false); err != nil {
			t.Error(err)
		}
		waitPublished(t, "node-a", "the GPU whole", func(devices []resourceapi.Device) error {
			if !slices.ContainsFunc(devices, isWhole) {
				return fmt.Errorf("it is not there")
			}
			return nil
		})
	}()
	waitPublished(t, "node-a", "the administrator's partition in place of what it overlaps", func(devices []resourceapi.Device) error {
		if slices.ContainsFunc(devices, isWhole) {
			return fmt.Errorf("the GPU is still offered whole")
		}
		offered := 0
		for _, d := range devices {
			if text(d, "parentUUID") != uuid {
				continue
			}
			switch start := startOf(d); {
			case text(d, "uuid") == own:
				offered++
			case start < 4:
				return fmt.Errorf("%s is offered, which begins in the administrator's partition", d.Name)
			}
		}
		if offered != 1 {
			return fmt.Errorf("the partition is offered %d times", offered)
		}
		return nil
	})

	s := newSpace(t)
	s.template("own", asks(request("gpu", wanted(migClass, all(has("uuid"), is("uuid", own))))))
	s.template("beside", asks(request("gpu", partitionOf("3g.40gb", all(is("parentUUID", uuid), "!"+has("uuid"))))))
	s.run(usesTemplate("own", "own"), usesTemplate("beside", "beside"))
	if smi := s.exec("own", work, "nvidia-smi -L"); strings.Count(smi, "MIG-") != 1 || !strings.Contains(smi, own) {
		t.Errorf("the pod with the administrator's partition %s sees\n%s", own, smi)
	}
	s.deletePods("own", "beside")
	left := gpu(t, machine, uuid)
	if len(left.MIG) != 1 || left.MIG[0].UUID != own {
		t.Errorf("afterwards the GPU has %+v, want the administrator's partition %s alone", left.MIG, own)
	}
}

// partitionKilledInTheMiddle is a part of TestKilledInTheMiddle, with the plugin
// that has fault points: the steps that only a partition has, one of each way. All
// others are in TestAKilledPluginLeavesNoPartitionBehind, without a kubelet.
func partitionKilledInTheMiddle(t *testing.T) {
	needs(t, partitionsGate)
	n, machine := node(t, "node-a")
	uuid := gpus(t, machine, h100)[1].UUID
	partitioned := asks(request("gpu", partitionOf("3g.40gb", is("parentUUID", uuid))))
	t.Run("prepare killed at migGPUInstanceCreated", func(t *testing.T) {
		s := newSpace(t)
		s.template("partition", partitioned)
		before := pluginPod(t, n)
		arm(t, n, "migGPUInstanceCreated")
		s.start(usesTemplate("one", "partition"))
		killAt(t, n, "migGPUInstanceCreated")
		pluginIsBack(t, n, before)
		s.nudge("one")
		s.running("one")
		if got := profilesOf(gpu(t, machine, uuid)); !slices.Equal(got, []string{"3g.40gb"}) {
			t.Errorf("the GPU has partitions %v, want one 3g.40gb", got)
		}
	})
	t.Run("unprepare killed at migGPUInstanceDestroyed", func(t *testing.T) {
		s := newSpace(t)
		s.template("partition", partitioned)
		s.run(usesTemplate("one", "partition"))
		before := pluginPod(t, n)
		arm(t, n, "migGPUInstanceDestroyed")
		if err := client.CoreV1().Pods(s.name).Delete(t.Context(), "one", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		killAt(t, n, "migGPUInstanceDestroyed")
		pluginIsBack(t, n, before)
		s.nudge("one")
		s.gone("one")
		if left, err := partitionsOn(n); err != nil || len(left) > 0 {
			t.Errorf("afterwards there are %v, %v", left, err)
		}
	})
}
