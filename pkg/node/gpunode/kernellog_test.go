//go:build linux && cgo

package gpunode

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/kernellog"
)

func TestAProblemOfTheKernelsLogIsReportedAndBlocksNothing(t *testing.T) {
	start := time.Date(2027, 1, 10, 0, 0, 0, 0, time.UTC)
	withGap := kernellog.Log{Readable: true, CompleteFrom: 900}
	for _, test := range []struct {
		log   kernellog.Log
		later time.Duration
		want  fleet.Reason
	}{
		{kernellog.Log{Readable: true}, 0, ""},
		{kernellog.Log{Problem: "permission denied"}, 0, fleet.LogUnreadable},
		{withGap, 23 * time.Hour, fleet.LogLinesLost},
		{withGap, 25 * time.Hour, ""},
	} {
		node := inventory.Node{GPUs: []inventory.GPU{{UUID: "GPU-4f3a1b2c-0000-4000-8000-000000000001"}}, KernelLog: kernellog.Log{Readable: true}}
		setting := health.Setting{BootID: "boot-1"}
		records := health.StepAll(nil, node, setting, start)
		node.KernelLog = test.log
		records = health.StepAll(records, node, setting, start)

		status := Status(Facts{Node: node, Health: records, Model: &devicemodel.Model{}, Now: start.Add(test.later)})
		var got fleet.Reason
		if condition := meta.FindStatusCondition(status.Conditions, fleet.ConditionKernelLog); condition != nil {
			got = fleet.Reason(condition.Reason)
		}
		if got != test.want || status.Stage != fleet.StageReady {
			t.Errorf("%+v after %s: got the reason %q and the stage %s, want %q", test.log, test.later, got, status.Stage, test.want)
		}
	}
}
