package driver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func newFencedRig(t *testing.T) *rig {
	t.Helper()
	return newRigConfigured(t, nil, func(c *Config) {
		c.Fence, c.DevicePluginsDir = true, t.TempDir()
		c.PodResourcesSocket = filepath.Join(c.PluginsDir, "no-kubelet.sock")
	}, "t4", "t4")
}

// fenceTaints waits until the two GPUs have these values of the fence's taint.
func (r *rig) fenceTaints(want ...string) {
	r.t.Helper()
	r.eventually("the taints are "+strings.Join(want, ","), func() bool {
		var got []string
		for _, d := range r.devices() {
			value := ""
			if len(d.Taints) == 1 && d.Taints[0].Key == "gpu.apportion.dev/device-plugin" {
				value = d.Taints[0].Value
			}
			got = append(got, value)
		}
		return strings.Join(got, ",") == strings.Join(want, ",")
	})
}

func TestAGPUThatTheDevicePluginJustHandedOutIsNotPrepared(t *testing.T) {
	r := newFencedRig(t)
	gpus := r.published(2)
	r.fenceTaints("", "")
	checkpoint := `{"Data":{"PodDeviceEntries":[{"PodUID":"old","ResourceName":"nvidia.com/gpu","DeviceIDs":{"0":["` + *gpus[0].Attributes["uuid"].StringValue + `"]}}]}}`
	if err := os.WriteFile(filepath.Join(r.config.DevicePluginsDir, "kubelet_internal_checkpoint"), []byte(checkpoint), 0o600); err != nil {
		t.Fatal(err)
	}
	got := r.prepare(r.claimOf("held", gpus[0].Name, "15Gi"), r.claimOf("free", gpus[1].Name, "15Gi"))
	if !strings.Contains(got["held"].Error, "held without a claim by pod old") || got["free"].Error != "" {
		t.Errorf("the held GPU: %q; the free one: %q", got["held"].Error, got["free"].Error)
	}
	r.fenceTaints("held", "")
}

func TestAClaimKeepsItsGPUWhenTheFenceCloses(t *testing.T) {
	r := newFencedRig(t)
	gpus := r.published(2)
	running := r.claimOf("running", gpus[0].Name, "15Gi")
	r.prepare(running)
	r.updateNode(func(n *corev1.Node) { n.Annotations = map[string]string{"apportion.dev/fence": "true"} })
	r.fenceTaints("active", "active")
	got := r.prepare(running, r.claimOf("new", gpus[1].Name, "15Gi"))
	if got["running"].Error != "" || !strings.Contains(got["new"].Error, "left to the device plugin") {
		t.Errorf("the running claim: %q; the new one: %q", got["running"].Error, got["new"].Error)
	}
}

func TestANodeThatIsMadeAgainDoesNotLoseItsSlicesForGood(t *testing.T) {
	r := newFencedRig(t)
	r.published(2)
	r.updateNode(func(n *corev1.Node) { n.UID = "another" })
	r.eventually("the driver ends to be started again", func() bool { return len(r.ended) == 1 })
}
