package gpumap

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/ownership/report"
)

// idleOwners follows a pod's GPU from rest to work, through the chart's exporters.
func idleOwners(r rig) {
	idle := func() (list report.IdleList) {
		r.must(json.Unmarshal(r.apportion("", "owners", "--idle", "--for=2s", "-o=json"), &list))
		return list
	}
	var held report.List
	r.must(json.Unmarshal(r.apportion("", "owners", "--pod=default/one-gpu", "-o=json"), &held))
	owner, nodes := held.Owners[0], r.cluster.Nodes()
	machine, _, err := workload.Machine(nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Name == owner.Device.Pool })])
	r.must(err)
	for _, percent := range []uint32{0, 80, 0} {
		r.must(machine.UpdateLoad(owner.Device.UUID, func(l *fakegpu.Load) error { l.GPUPercent = percent; return nil }))
		r.must(wait.PollUntilContextTimeout(r.Context(), time.Second, cluster.Patience, true, func(context.Context) (bool, error) {
			return slices.ContainsFunc(idle().Owners, func(o report.IdleOwner) bool { return o.Key() == owner.Key() }) == (percent == 0), nil
		}))
	}
	if list := idle(); list.NotMeasured > 0 {
		r.Errorf("no pod of the demo has a process on a GPU, but: %s", list.Problem)
	}
	r.Logf("\n%s", r.apportion("", "owners", "--idle", "--for=2s"))
}
