package driver

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// A process that hung with the lock of one GPU kept the whole node from registering.
func TestANodeServesThoughAnotherProcessHoldsOneOfItsGPUs(t *testing.T) {
	r := newRig(t, "a100-sxm4-40gb", "a100-sxm4-40gb")
	gpus := r.published(2)
	held := r.claim("held", gpus[0].Name)
	r.prepare(held)
	r.stop()
	lock, err := os.OpenFile(filepath.Join(r.config.Dir(), "locks", *gpus[0].Attributes["uuid"].StringValue+".lock"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := atomicfile.Flock(lock, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Fatal(err)
	}
	r.start()
	if got := r.prepare(r.claim("other", gpus[1].Name))["other"]; got.Error != "" {
		t.Errorf("a claim of the other GPU: %s", got.Error)
	}
	if _, err := os.Stat(r.config.registrationSocket()); err != nil {
		t.Errorf("the driver is not registered: %v", err)
	}
	// Nor does the lock keep the driver from ending.
	r.stop()
	if err := atomicfile.Flock(lock, unix.LOCK_UN); err != nil {
		t.Fatal(err)
	}
	r.start()
	if got := r.prepare(held)["held"]; got.Error != "" {
		t.Errorf("once its GPU is free: %s", got.Error)
	}
}

// A hook that hung kept a pod from starting forever.
func TestTheRuntimeEndsAHookThatHangs(t *testing.T) {
	hook := Config{PluginsDir: "/plugins", DriverName: "gpu.apportion.dev"}.limitHook("GPU-x", prepare.MemoryLimit{Soft: 1, Hard: 2})
	if hook.Timeout == nil || *hook.Timeout != 30 {
		t.Errorf("the hook's timeout is %v, want 30 seconds", hook.Timeout)
	}
}
