package rollout

import (
	"encoding/json"
	"testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/testing/samples"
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
