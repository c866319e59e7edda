package doctor

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestANodeThatWasMovedBack(t *testing.T) {
	type scene struct {
		*apiServer
		node    *corev1.Node
		status  *fleet.GPUNodeStatus
		enabled bool
		waited  time.Duration
	}

	for name, test := range map[string]struct {
		change func(*scene)
		ready  bool
	}{
		"nothing will serve its GPUs":  {func(*scene) {}, false},
		"the device plugin is enabled": {func(s *scene) { s.enabled = true }, true},
		"it has only just returned":    {func(s *scene) { s.waited = 4 * time.Minute }, true},
		"it waits for a pod":           {func(s *scene) { s.status.Blockers = []string{"team/train"} }, true},
		"it has returned":              {func(s *scene) { s.status.Migration = fleet.MigrationFenced }, true},
		"another device plugin runs": {func(s *scene) {
			s.node.Status.Allocatable = corev1.ResourceList{"nvidia.com/a100": resource.MustParse("8")}
		}, true},
		"the ClusterPolicy is forbidden": {func(s *scene) { s.forbidden = "clusterpolicies" }, true},
		"there is no GPU Operator":       {func(s *scene) { s.objects["clusterpolicies"] = nil }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := scene{apiServer: newAPIServer(t), waited: 5 * time.Minute}
			s.node = s.objects["nodes"][1].(*corev1.Node)
			s.node.Labels = map[string]string{fleet.LabelMigrate: "false"}
			s.status = &s.objects["gpunodes"][1].(*fleet.GPUNode).Status
			s.status.Migration = fleet.MigrationReturning
			policy := &unstructured.Unstructured{Object: map[string]any{"kind": "ClusterPolicy"}}
			s.add("clusterpolicies", policy)

			test.change(&s)
			policy.Object["spec"] = map[string]any{"devicePlugin": map[string]any{"enabled": s.enabled}}
			s.node.Annotations = map[string]string{fleet.AnnotationMigration: `{"version":1,"step":"Returned","since":"` + ago(s.waited).Format(time.RFC3339) + `"}`}

			result := s.check("b")
			if text := result.Text(); result.Report().Ready != test.ready || !strings.Contains(text, "kubectl label node b apportion.dev/migrate-") {
				t.Errorf("ready is %t, and the report is:\n%s", result.Report().Ready, text)
			}
		})
	}
}
