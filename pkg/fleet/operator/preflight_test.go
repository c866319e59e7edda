package operator

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/preflight"
)

func TestReplaceWaitsForTheChecksUntilANodeHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var report preflight.Report
		var nodes []corev1.Node
		runs, takes := 0, time.Duration(0)
		g := gate{check: func(context.Context, fleet.Migration) metav1.Condition {
			runs++
			time.Sleep(takes)
			return verdict(report)
		}}
		object := &fleet.GPUFleet{Spec: fleet.GPUFleetSpec{Migration: fleet.Migration{Mode: "Replace"}}}
		want := func(after time.Duration, line string) {
			t.Helper()
			time.Sleep(after)
			spec, condition := g.admit(t.Context(), object, object.Spec, nodes)
			got := fmt.Sprint(runs, " ", spec.Migration.Mode)
			object.Status.Conditions = nil
			if condition != nil {
				got += " " + condition.Reason + ": " + condition.Message
				object.Status.Conditions = []metav1.Condition{*condition}
			}
			if !strings.HasPrefix(got, line) {
				t.Fatalf("got %q, want %q", got, line)
			}
		}
		blocked := preflight.Report{Findings: []preflight.Finding{{Check: preflight.ExtendedResource, Severity: preflight.MigrationBlocker}}}
		report = blocked
		want(0, "1 Fence PreflightBlocked: no node is moved: apportion preflight finds extended-resource")
		report = preflight.Report{NotChecked: []preflight.Unchecked{{Checks: []preflight.Name{preflight.Karpenter}}}}
		want(29*time.Second, "1 Fence PreflightBlocked")
		takes = 10 * time.Second
		want(time.Second, "2 Fence PreflightIncomplete: no node is moved: [karpenter] could not be checked")
		want(199*time.Second, "2 Fence")
		report = preflight.Report{Findings: []preflight.Finding{{Severity: preflight.Warning}, {Severity: preflight.Blocker, Ignored: true}}}
		object.Generation++
		want(0, "3 Replace InOrder")

		report = blocked
		nodes = []corev1.Node{{Annotations: map[string]string{fleet.AnnotationMigration: `{"step":"Switching"}`}}}
		want(time.Hour, "3 Replace MigrationBegun")
		nodes = nil
		want(time.Hour, "3 Replace MigrationBegun")
		object.Spec.Migration.Mode = "Fence"
		want(0, "3 Fence")
		object.Spec.Migration.Mode = "Replace"
		want(0, "4 Fence PreflightBlocked")
	})
}
