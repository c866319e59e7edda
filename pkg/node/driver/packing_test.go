package driver

import (
	"slices"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestPackingFollowsClaimsWithoutANewGeneration(t *testing.T) {
	t.Parallel()
	r := newRig(t, slices.Repeat([]string{"h100-sxm5-80gb"}, 4)...)
	last := r.published(4 * devicesOfH100)[4*devicesOfH100-1].Name
	r.stop()
	r.config.Packing, r.config.NodeLabels, r.config.Policy.WholeGPUsFirst = true, true, true
	r.start()
	r.eventually("whole GPUs are first", func() bool {
		devices := r.devices()
		all := r.sliceObjects()
		// The slices of a new generation are written one after the other.
		whole := !slices.ContainsFunc(all, func(s resourceapi.ResourceSlice) bool { return s.Spec.Pool.Generation != all[0].Spec.Pool.Generation })
		return len(devices) == 4*devicesOfH100 && devices[3].Name == last && whole
	})
	first := r.devices()[0].Name
	generation := r.sliceObjects()[0].Spec.Pool.Generation
	follows := func(front, label string) {
		t.Helper()
		r.eventually("the order and the label follow", func() bool {
			node, err := r.client.CoreV1().Nodes().Get(t.Context(), r.config.NodeName, metav1.GetOptions{})
			return err == nil && r.devices()[0].Name == front && node.Labels["packing.apportion.dev/share-16"] == label
		})
	}
	share, whole := r.claimOf("share", last, "50Gi"), r.claimOf("whole", first, "81559Mi")
	r.prepare(share, whole)
	follows(last, "24")
	r.stop()
	r.start()
	follows(last, "24")
	r.unprepare(share, whole)
	// This client knows no field managers, so e2e/suite/order sees the labels go.
	r.eventually("the order is as at first", func() bool { return r.devices()[0].Name == first })
	if now := r.sliceObjects()[0].Spec.Pool.Generation; now != generation {
		t.Errorf("claims took the generation from %d to %d", generation, now)
	}
}

func TestTheFillOrderLabelsTheNode(t *testing.T) {
	t.Parallel()
	r := newRig(t, "h100-sxm5-80gb")
	r.stop()
	r.config.FillOrder = true
	r.config.NodeLabels = true
	r.start()

	r.eventually("the Node has a number", func() bool {
		node, err := r.client.CoreV1().Nodes().Get(t.Context(), r.config.NodeName, metav1.GetOptions{})
		return err == nil && node.Labels["apportion.dev/fill-order"] != ""
	})
}
