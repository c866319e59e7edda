package driver

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// successor starts a second driver on the rig's node.
func (r *rig) successor(podUID string) *rig {
	next := &rig{t: r.t, config: r.config, machine: r.machine, client: r.client}
	next.config.PodUID = podUID
	next.start()
	return next
}

func TestANewDriverServesWhileTheOldOneRunsAndEnds(t *testing.T) {
	old := newRigConfigured(t, nil, func(c *Config) { c.PodUID = "11111111-aaaa" }, "t4", "t4")
	gpus := old.published(2)
	writes := old.sliceWrites()
	next := old.successor("22222222-bbbb")
	first := old.claimOf("first", gpus[0].Name, "15Gi")
	if got := next.prepare(first)["first"]; got == nil || got.Error != "" || len(got.Devices) != 1 || next.driver.handover.IsActive() {
		t.Fatalf("beside the old driver: %v, active %t", got, next.driver.handover.IsActive())
	}
	stopped := make(chan struct{})
	go func() { defer close(stopped); old.stop() }()
	second := old.claimOf("second", gpus[1].Name, "15Gi")
	for active := false; !active; {
		active = next.driver.handover.IsActive()
		if err := next.prepare(second)["second"].Error + next.unprepare(second)["second"].Error; err != "" {
			t.Errorf("during the handover: %s", err)
		}
	}
	<-stopped
	if err := next.unprepare(first)["first"].Error; err != "" || len(next.specs()) > 0 {
		t.Errorf("the old driver's claim ends with %q and leaves %v", err, next.specs())
	}
	if now := old.sliceWrites(); now != writes {
		t.Errorf("slices were written %d times", now-writes)
	}
}

func TestAnOldDriverYieldsOnceTheKubeletKnowsTheNewOneAndServesIfThatEnds(t *testing.T) {
	old := newRigConfigured(t, nil, func(c *Config) { c.PodUID = "11111111" }, "t4")
	claim := old.claimOf("c", old.published(1)[0].Name, "15Gi")
	old.config.Role = RoleTakeOver
	old.config.Trial = time.Hour
	next := old.successor("22222222")
	if got := next.prepare(claim)["c"]; got.Error != "" || next.driver.handover.IsActive() {
		t.Fatalf("before its registration: %v, active %t", got, next.driver.handover.IsActive())
	}

	next.register()
	next.eventually("the new driver is active", next.driver.handover.IsActive)
	if err := <-old.ended; !errors.Is(err, ErrYielded) || errors.Is(err, ErrYieldedInTrial) {
		t.Errorf("the old driver ends with %v", err)
	}
	old.ended <- nil
	next.wantTrial()

	// The program restarts with these two settings after that error.
	old.config.Role = RoleStandBy
	old.config.Trial = 0
	spare := old.successor("11111111")
	spare.eventually("it stands by", func() bool { return spare.driver.handover.PassesReadiness(time.Now()) })
	if _, err := os.Stat(spare.config.registrationSocket()); err == nil {
		t.Error("the kubelet would call the driver that stands by")
	}

	next.stop()
	if err := spare.unprepare(claim)["c"].Error; err != "" || len(spare.specs()) > 0 {
		t.Errorf("the claim ends with %q and leaves %v", err, spare.specs())
	}
	spare.wantReady()
}

func TestADriverThatNeverTookOverEndsAndLeavesTheOtherAlone(t *testing.T) {
	old := newRigConfigured(t, nil, func(c *Config) { c.PodUID = "11111111" }, "t4")
	gpu := old.published(1)[0]
	next := old.successor("22222222")
	next.prepare()
	next.stop()
	if got := old.prepare(old.claimOf("c", gpu.Name, "15Gi"))["c"]; got.Error != "" {
		t.Error(got.Error)
	}
}

func TestTheSocketsOfAKilledDriverAreRemoved(t *testing.T) {
	r := newStoppedRig(t, nil, "t4")
	if err := os.MkdirAll(r.config.Dir(), 0o700); err != nil {
		t.Fatal(err)
	}
	left := []string{r.config.Dir() + "/dra-11111111.sock", r.config.RegistrarDir + "/gpu.apportion.dev-11111111-reg.sock"}
	for _, socket := range left {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
		if err != nil {
			t.Fatal(err)
		}
		listener.SetUnlinkOnClose(false)
		_ = listener.Close()
	}
	r.successor("22222222").prepare()
	for _, socket := range left {
		if _, err := os.Stat(socket); err == nil {
			t.Errorf("%s is still there", socket)
		}
	}
}
