package driver

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
)

func TestAFailingUnprepareGetsOneEvent(t *testing.T) {
	r := newRig(t, "a100-sxm4-40gb", "a100-sxm4-40gb")
	gpus := r.published(2)
	claims := []*drapb.Claim{r.claim("first", gpus[0].Name), r.claim("second", gpus[1].Name)}
	r.prepare(claims...)
	for _, name := range r.specs() {
		// A directory that is not empty cannot be removed like a file.
		spec := filepath.Join(r.config.CDIRoot, name)
		if err := errors.Join(os.Remove(spec), os.MkdirAll(filepath.Join(spec, "x"), 0o700)); err != nil {
			t.Fatal(err)
		}
	}

	for range 5 {
		if r.unprepare(claims[0])["first"].Error == "" {
			t.Fatal("Unprepare succeeded")
		}
	}
	// Events are written in order, so all of the first claim's precede this one.
	r.unprepare(claims[1])
	r.eventually("an Event about the second claim", func() bool { return r.hasEvent("UnprepareFailed", "claim-second", "undo write CDI spec") })

	events, err := r.client.CoreV1().Events("team").List(t.Context(), metav1.ListOptions{})
	ofFirst := slices.DeleteFunc(events.Items, func(e corev1.Event) bool { return e.Reason != "UnprepareFailed" || e.InvolvedObject.UID != "first" })
	if err != nil || len(ofFirst) != 1 || ofFirst[0].Count != 1 || ofFirst[0].Type != corev1.EventTypeWarning {
		t.Errorf("five failures have the Events %+v (%v)", ofFirst, err)
	}
}
