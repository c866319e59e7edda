package driver

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// newHostRig has one T4, whose name it returns, and those extras.
func newHostRig(t *testing.T, extras ...fakeroot.Extra) (*rig, string) {
	t.Helper()
	r := newStoppedRig(t, nil, "t4")
	r.library = r.installedLibrary
	r.must(r.machine.SetExtras(extras...))
	r.start()
	return r, r.published(1)[0].Name
}

// hostClaim makes a claim whose class and whose own config have these fields of hostDevices.
func (r *rig) hostClaim(uid, gpu, ofClass, ofClaim string) *drapb.Claim {
	r.t.Helper()
	ref := r.claimOf(uid, gpu, "1Gi")
	claims := r.client.ResourceV1().ResourceClaims("team")
	claim, err := claims.Get(r.t.Context(), ref.Name, metav1.GetOptions{})
	r.must(err)
	add := func(source resourceapi.AllocationConfigSource, fields string) {
		config := resourceapi.DeviceAllocationConfiguration{Source: source,
			Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: "gpu.apportion.dev", Parameters: runtime.RawExtension{
				Raw: []byte(`{"apiVersion":"resource.apportion.dev/v1alpha1","kind":"GPUConfig","hostDevices":{` + fields + `}}`),
			}}}
		claim.Status.Allocation.Devices.Config = append(claim.Status.Allocation.Devices.Config, config)
	}
	add(resourceapi.AllocationConfigSourceClass, ofClass)
	add(resourceapi.AllocationConfigSourceClaim, ofClaim)
	_, err = claims.Update(r.t.Context(), claim, metav1.UpdateOptions{})
	r.must(err)
	return ref
}

func (r *rig) mustPrepare(claim *drapb.Claim) {
	r.t.Helper()
	if got := r.prepare(claim)[claim.Uid]; got.Error != "" {
		r.t.Fatal(got.Error)
	}
}

// wantInSpec waits until a claim's spec has a device node, or does not.
func (r *rig) wantInSpec(claim *drapb.Claim, node string, want bool) {
	r.t.Helper()
	r.eventually("the spec is right about "+node, func() bool {
		spec, err := os.ReadFile(filepath.Join(r.config.CDIRoot, "gpu.apportion.dev-claim_"+claim.Uid+".json"))
		return err == nil && bytes.Contains(spec, []byte(`"path":"`+node+`"`)) == want
	})
}

func (r *rig) wantHostDevicesCondition(ref *drapb.Claim, want string) {
	r.t.Helper()
	r.eventually("the condition HostDevices is "+want, func() bool {
		claim, err := r.client.ResourceV1().ResourceClaims("team").Get(r.t.Context(), ref.Name, metav1.GetOptions{})
		if err != nil || len(claim.Status.Devices) != 1 {
			return false
		}
		c := meta.FindStatusCondition(claim.Status.Devices[0].Conditions, "HostDevices")
		return c != nil && string(c.Status)+" "+c.Reason+": "+c.Message == want
	})
}

func TestAClassGivesAHostDeviceWheneverTheNodeHasIt(t *testing.T) {
	r, gpu := newHostRig(t, "imex")
	claim := r.hostClaim("c", gpu, `"use":["IMEX","GDRCopy"],"imexChannel":7`, ``)
	r.mustPrepare(claim)
	r.wantInSpec(claim, "/dev/nvidia-caps-imex-channels/channel7", true)
	r.wantInSpec(claim, "/dev/gdrdrv", false)
	r.wantHostDevicesCondition(claim, "False NotOnNode: The node lacks GDRCopy (/dev/gdrdrv). Containers that start now get IMEX channel 7")

	r.must(r.machine.SetExtras("imex", "gdrcopy"))
	r.eventually("the attribute is true", func() bool { return *r.devices()[0].Attributes["gdrcopy"].BoolValue })
	r.wantInSpec(claim, "/dev/gdrdrv", true)
	r.wantHostDevicesCondition(claim, "True OnNode: Containers that start now get GDRCopy, IMEX channel 7")

	// After a restart the record alone says what the spec has.
	r.stop()
	r.must(os.Remove(filepath.Join(r.config.CDIRoot, "gpu.apportion.dev-claim_c.json")))
	r.must(r.machine.SetExtras("imex"))
	r.start()
	r.wantInSpec(claim, "/dev/nvidia-caps-imex-channels/channel7", true)
	r.wantInSpec(claim, "/dev/gdrdrv", false)
}

func TestAClaimIsRefusedAHostDeviceThatItCannotHave(t *testing.T) {
	r, gpu := newHostRig(t, "imex", "mofed")
	for uid, test := range map[string]struct{ class, claim, want string }{
		"not-allowed":  {`"allowed":["IMEX"]`, `"use":["MOFED"]`, "the DeviceClass does not allow MOFED"},
		"self-allowed": {``, `"allowed":["MOFED"],"use":["MOFED"]`, "hostDevices.allowed: Forbidden: only a DeviceClass"},
		"own-channel":  {`"allowed":["IMEX"]`, `"use":["IMEX"],"imexChannel":3`, "hostDevices.imexChannel: Forbidden"},
		"not-on-node": {`"use":["GDS"]`, `"use":["GDS"]`,
			`this node has no /dev/nvidia-fs*; set it up on the node, or select devices with device.attributes["gpu.apportion.dev"].?gds.orValue(false)`},
	} {
		if got := r.prepare(r.hostClaim(uid, gpu, test.class, test.claim))[uid].Error; !strings.Contains(got, test.want) {
			t.Errorf("%s: the error is %q, want %q in it", uid, got, test.want)
		}
	}
	if got := r.specs(); len(got) > 0 {
		t.Errorf("there are the specs %q", got)
	}
}

func TestHostDevicesThatARollbackDroppedComeBackWithTheNextPod(t *testing.T) {
	r, gpu := newHostRig(t, "gdrcopy")
	claim := r.hostClaim("c", gpu, `"allowed":["GDRCopy"]`, `"use":["GDRCopy"]`)
	r.mustPrepare(claim)
	r.stop()
	records, err := filepath.Glob(filepath.Join(r.config.Dir(), "claims", "c*"))
	if err != nil || len(records) != 1 {
		t.Fatalf("the records are %q, %v", records, err)
	}
	record, err := os.ReadFile(records[0])
	r.must(err)
	r.must(os.WriteFile(records[0], regexp.MustCompile(`,\s*"hostDevices":\s*\[[^]]*]`).ReplaceAll(record, nil), 0o600))
	r.start()
	r.wantInSpec(claim, "/dev/gdrdrv", false)
	r.mustPrepare(claim)
	r.wantInSpec(claim, "/dev/gdrdrv", true)
}
