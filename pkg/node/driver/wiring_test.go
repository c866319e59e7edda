package driver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/prepare"
)

func TestABurstCeilingReachesTheOwnersAndTheClaim(t *testing.T) {
	record := &prepare.Record{Devices: []prepare.Device{{Device: "gpu-4f3a1b2c", BurstBytes: 1024}}}
	if got := newDeviceFacts(Config{}).owners([]*prepare.Record{record})[0].BurstBytes; got != 1024 {
		t.Errorf("the node's API has a ceiling of %d", got)
	}
	if got := string(statusDevices(Config{}, record, &devicemodel.Model{})[0].Data.Raw); !strings.Contains(got, `"burstBytes":1024`) {
		t.Errorf("the claim's status has %s", got)
	}
}

func TestANodeWithoutLdconfigGetsAWarning(t *testing.T) {
	t.Parallel()
	r := newProbedRig(t, fakeroot.UVMLoaded, "t4")
	r.config.FindDriverRoot = true
	r.must(os.MkdirAll(filepath.Join(r.config.DriverRoot, "etc"), 0o755))
	r.must(os.WriteFile(filepath.Join(r.config.DriverRoot, "etc/os-release"), nil, 0o600))

	r.start()
	r.eventually("the warning", func() bool { return r.hasEvent("NoLdconfig", "node-a", "/sbin/ldconfig") })
	r.wantTaints(untainted)
}
