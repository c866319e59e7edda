package driver

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/node/overrun"
)

// wantOverrun waits for the reason of a claim's condition MemoryOverrun, empty for no condition.
func (r *rig) wantOverrun(uid, reason, message string) {
	r.t.Helper()
	r.eventually(fmt.Sprintf("claim %s has the reason %q with %q", uid, reason, message), func() bool {
		claim, err := r.client.ResourceV1().ResourceClaims("team").Get(r.t.Context(), "claim-"+uid, metav1.GetOptions{})
		if err != nil || len(claim.Status.Devices) == 0 {
			return false
		}
		c := meta.FindStatusCondition(claim.Status.Devices[0].Conditions, "MemoryOverrun")
		return c == nil && reason == "" || c != nil && c.Reason == reason && strings.Contains(c.Message, message)
	})
}

func TestOverrunsOfAGPUAndOfAPartitionAreReported(t *testing.T) {
	o := &ownershipRig{rig: newStoppedRig(t, nil, "t4", "t4", "h100-sxm5-80gb")}
	containerOf := func(pid int) string { return fmt.Sprintf("%064x", pid) }
	proc := fstest.MapFS{}
	for pid := 1; pid <= 5; pid++ {
		proc[fmt.Sprint(pid, "/cgroup")] = &fstest.MapFile{Data: []byte("0::/kubepods/podx/" + containerOf(pid) + "\n")}
	}
	o.config.Ownership, o.config.PublishUnavailablePartitions, o.proc = true, true, proc
	o.start()
	o.eventually("pods are watched", o.podWatches.begun)
	devices := o.published(2 + devicesOfH100)
	var t4s, uuids []string
	for _, d := range devices {
		if strings.Contains(*d.Attributes["productName"].StringValue, "T4") {
			t4s, uuids = append(t4s, d.Name), append(uuids, *d.Attributes["uuid"].StringValue)
		}
	}
	partition := device(t, devices, "-mig-3g-40gb-4")
	for i, c := range []struct{ name, device, memory string }{
		{"greedy", t4s[0], "2Gi"}, {"modest", t4s[0], "2Gi"}, {"whole", t4s[1], "15Gi"}, {"mig", partition.Name, "2Gi"},
	} {
		claim, pod := o.claimOf(c.name, c.device, c.memory), started(newPod(c.name, "claim-"+c.name))
		pod.Status.ContainerStatuses[0].ContainerID = "containerd://" + containerOf(i+1)
		o.reserve(claim, pod)
		o.setPod(pod)
		if e := o.prepare(claim)[c.name].Error; e != "" {
			t.Fatal(e)
		}
	}
	o.wantOverrun("greedy", "NoneSeen", "more than the share's 2048Mi")
	run := func(gpu string, processes ...fakegpu.Process) {
		o.must(o.machine.UpdateLoad(gpu, func(l *fakegpu.Load) error { l.Processes = processes; return nil }))
	}
	server := fakegpu.Process{PID: 5, Name: "nvidia-cuda-mps-server", MemoryBytes: 30 << 20}
	run(uuids[0], server, fakegpu.Process{PID: 1, MemoryBytes: 3 << 30, MPSServer: 5}, fakegpu.Process{PID: 2, MemoryBytes: 2 << 30, MPSServer: 5})
	run(uuids[1], fakegpu.Process{PID: 3, MemoryBytes: 14 << 30})
	run(*partition.Attributes["parentUUID"].StringValue, fakegpu.Process{PID: 4, MemoryBytes: 4 << 30, MIGDevice: o.partitions()[0]})

	o.wantOverrun("greedy", "AboveShare", "container main of pod greedy uses 3072Mi, but the share has 2048Mi")
	o.wantOverrun("mig", "AboveShare", "uses 4096Mi")
	o.wantOverrun("modest", "NoneSeen", "")
	o.wantOverrun("whole", "", "")
	o.eventually("the claim and the pod have an Event", func() bool {
		return o.hasEvent("MemoryOverrun", "claim-greedy", "3072Mi") && o.hasEvent("MemoryOverrun", "greedy", "of claim claim-greedy")
	})
	families, err := o.metrics.Registry.Gather()
	o.must(err)
	series := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			name := family.GetName()
			for _, label := range m.Label {
				name += " " + label.GetValue()
			}
			if strings.Contains(name, "overrun_bytes") || strings.Contains(name, "watched") {
				series[name] = m.GetGauge().GetValue()
			}
		}
	}
	if diff := cmp.Diff(map[string]float64{
		"apportion_memory_overrun_bytes main " + t4s[0] + " team greedy":      1 << 30,
		"apportion_memory_overrun_bytes main " + partition.Name + " team mig": 2 << 30,
		"apportion_watched_shares above":                                      2, "apportion_watched_shares none_seen": 1, "apportion_watched_shares not_measured": 0,
	}, series); diff != "" {
		t.Errorf("metrics (-want +got):\n%s", diff)
	}
	if listed := o.driver.Status().Overruns; listed != nil {
		t.Errorf("the GPUNode lists %v, although no class asks for eviction", listed)
	}

	// The share of a pod that is being deleted is leaving, and no other.
	deleted := started(newPod("modest", "claim-modest"))
	deleted.DeletionTimestamp = &metav1.Time{Time: time.Now()}
	o.setPod(deleted)
	o.eventually("only the share of the terminating pod is leaving", func() bool {
		holds, err := o.active().overruns.holds()
		leaving := slices.DeleteFunc(holds, func(h overrun.Hold) bool { return !h.Leaving })
		return err == nil && len(leaving) == 1 && leaving[0].Claim.Name == "claim-modest"
	})

	// What the last plugin said does not outlive it.
	o.stop()
	run(uuids[0])
	o.start()
	o.wantOverrun("greedy", "NoneSeen", "")
}
