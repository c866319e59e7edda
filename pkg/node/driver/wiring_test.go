package driver

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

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

func TestAPodWithTheHostsChannelGetsNoChannelOfADomain(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "t4")
	r.config.Ownership = true
	gpu := r.hostClaim("gpu", "gpu-4f3a1b2c", `"use":["IMEX"]`, ``)
	r.must(r.client.Tracker().Add(&corev1.Pod{
		Namespace: "team", Name: "p", UID: "p",
		Spec: corev1.PodSpec{NodeName: "node-a", ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &gpu.Name}}},
	}))
	r.start()

	channel := &resourceapi.ResourceClaim{Namespace: "team"}
	channel.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "p", UID: "p"}}
	check := r.active().channels.CheckPods
	r.eventually("the refusal", func() bool {
		return check != nil && strings.Contains(fmt.Sprint(check(t.Context(), channel)), "cannot use both")
	})
}
