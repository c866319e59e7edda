package rollout

import (
	"encoding/json"
	"testing"
	"time"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/testing/samples"
)

func TestReleasedNotesLoadWhole(t *testing.T) {
	var n Node
	if err := json.Unmarshal(samples.Read(t, "first/node.json"), &n.Object); err != nil {
		t.Fatal(err)
	}
	for annotation, step := range map[string]string{fleet.AnnotationMigration: switching, fleet.AnnotationUpgrade: installing} {
		read := n.note(annotation)
		if read.Step != step {
			t.Errorf("%s: step %q, want %q", annotation, read.Step, step)
		}
		samples.Whole(t, []byte(n.Object.Annotations[annotation]), read)
	}
}

// The sample is a node 25 minutes after its installation began.
func TestAReleasedRenewalIsContinued(t *testing.T) {
	w := upgrading(t)
	if err := json.Unmarshal(samples.Read(t, "983f799/node-renewed-release.json"), w.a.Object); err != nil {
		t.Fatal(err)
	}
	note := w.a.note(fleet.AnnotationUpgrade)
	samples.Whole(t, []byte(w.a.Object.Annotations[fleet.AnnotationUpgrade]), note)

	for _, step := range []struct {
		after time.Duration
		want  string
	}{{26 * time.Minute, "all-1"}, {41 * time.Minute, "all-2"}} {
		Step(w.spec, []*Node{w.a, w.b}, note.Since.Add(step.after))
		w.is(w.a.Object.Annotations[fleet.AnnotationRelease], step.want)
	}
}

func TestAReleasedMoveByHandIsContinued(t *testing.T) {
	w := inFence(t)
	if err := json.Unmarshal(samples.Read(t, "af671882/node-moved-by-hand.json"), w.a.Object); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, []byte(w.a.Object.Annotations[fleet.AnnotationMigration]), w.a.note(fleet.AnnotationMigration))

	w.giveBackA()
	w.is(w.labelsOfA(), "true,true,")
}
