package provision

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedNodeClaimLoadsWhole(t *testing.T) {
	var claim karpenterv1.NodeClaim
	sample := samples.Read(t, "first/nodeclaim.json")
	if err := json.Unmarshal(sample, &claim); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, claim)
	if !isReserved(&claim) || claim.Labels[OwnLabel] != "true" || claim.Annotations[KeepAnnotation] != "true" || claim.Spec.Taints[0].Key != ReservedTaint {
		t.Errorf("the provisioner does not know its own marks on %+v", claim)
	}
	first, second := &corev1.Pod{}, &corev1.Pod{}
	pending := map[types.UID]*corev1.Pod{"c2a9e6f0-1b7d-4e38-8f04-5e6d7c8b9a01": first, "0e4b7a13-92cd-4f6a-b1d8-3c5f7e9a2b46": second}
	if got := podsOf(&claim, pending); !slices.Equal(got, []*corev1.Pod{first, second}) {
		t.Errorf("got %d pods or another order, want both as listed", len(got))
	}
}

func TestReleasedPausesLoadWhole(t *testing.T) {
	p, sample := New(Options{}), samples.Read(t, "5202e85/pauses.json")
	if err := p.Restore(time.Date(2026, 12, 27, 0, 34, 0, 0, time.UTC), sample); err != nil {
		t.Fatal(err)
	}
	data, err := p.Record()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, json.RawMessage(data))
}
