package driver

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/node/fence"
	"apportion.dev/apportion/pkg/node/prepare"
)

const (
	pluginLabel = "nvidia.com/gpu.deploy.device-plugin"
	migLabel    = "nvidia.com/gpu.deploy.mig-manager"
	noScaleDown = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
)

func (r *rig) nodeMeta() metav1.ObjectMeta {
	node, err := r.client.CoreV1().Nodes().Get(r.t.Context(), r.config.NodeName, metav1.GetOptions{})
	r.must(err)
	return node.ObjectMeta
}

func TestClaimsKeepTheGPUOperatorAway(t *testing.T) {
	t.Parallel()
	r := newFencedRig(t)
	areOff := func() bool {
		labels := r.nodeMeta().Labels
		return labels[pluginLabel] == "false" && labels[migLabel] == "off-for-claims"
	}
	r.prepare(r.claimOf("running", r.published(2)[0].Name, "15Gi"))
	r.eventually("the missing labels are off", areOff)

	r.updateNode(func(n *corev1.Node) { n.Labels = map[string]string{pluginLabel: "true", migLabel: "true"} })
	r.eventually("both labels are off again", areOff)
}

func TestWhichLabelsTheGuardSets(t *testing.T) {
	const layout, state = "nvidia.com/mig.config", "nvidia.com/mig.config.state"
	const operands = "nvidia.com/gpu.deploy.operands"
	type labels = map[string]string
	held := func() ([]*prepare.Record, error) { return []*prepare.Record{{Devices: []prepare.Device{{}}}}, nil }
	onlyPlugin := labels{pluginLabel: "false"}

	for name, test := range map[string]struct {
		has, want labels
		change    func(*nodeGuard)
	}{
		"an administrator's value stays": {has: labels{migLabel: "false"}, want: onlyPlugin},
		"the first layout is awaited":    {has: labels{layout: "all-1g.10gb"}, want: onlyPlugin},
		"a layout is being applied":      {has: labels{migLabel: "true", state: "pending"}, want: onlyPlugin},
		"a layout has been applied":      {has: labels{pluginLabel: "false", layout: "all-1g.10gb", state: "success"}, want: labels{migLabel: "off-for-claims"}},
		"partitions are off":             {want: onlyPlugin, change: func(g *nodeGuard) { g.config.Policy.NoPartitions = true }},
		"Replace has another label":      {has: labels{migLabel: "false"}, want: labels{"off": "yes"}, change: func(g *nodeGuard) { g.config.FenceUntilLabel = "off=yes" }},
		"the operands are off":           {has: labels{operands: "false"}},
		"the operands are on":            {has: labels{operands: "true"}, want: labels{pluginLabel: "false", migLabel: "off-for-claims"}},
		"no operands, but another label": {has: labels{operands: "false"}, want: labels{"off": "yes"}, change: func(g *nodeGuard) { g.config.FenceUntilLabel = "off=yes" }},
		"the node is idle":               {change: func(g *nodeGuard) { g.records = func() ([]*prepare.Record, error) { return nil, nil } }},
		"unreadable records beside a device plugin": {change: func(g *nodeGuard) {
			g.records = func() ([]*prepare.Record, error) { return nil, os.ErrPermission }
			g.fence = func() fence.State { return fence.State{Phase: fence.Fenced, By: "DevicePlugin"} }
		}},
	} {
		guard := nodeGuard{records: held}
		if test.change != nil {
			test.change(&guard)
		}
		if got := guard.missingLabels(&corev1.Node{Labels: test.has}); !maps.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestOldPodsStopTheScaleDown(t *testing.T) {
	t.Parallel()
	r := newFencedRig(t)
	gpus := r.published(2)
	checkpoint := `{"Data":{"PodDeviceEntries":[{"PodUID":"old","ResourceName":"nvidia.com/gpu","DeviceIDs":{"0":["` + *gpus[0].Attributes["uuid"].StringValue + `"]}}]}}`
	r.must(os.WriteFile(filepath.Join(r.config.DevicePluginsDir, "kubelet_internal_checkpoint"), []byte(checkpoint), 0o600))
	r.prepare(r.claimOf("free", gpus[1].Name, "15Gi"))
	r.eventually("the node is protected", func() bool { return r.nodeMeta().Annotations[noScaleDown] == "true" })
}

func TestOnlyOurOwnProtectionEnds(t *testing.T) {
	sites := map[string]string{noScaleDown: "true"}
	// The operator of 0.14.0 wrote the same.
	ours := map[string]string{noScaleDown: "true", "apportion.dev/scale-down-disabled": "true"}
	held := fence.State{Phase: fence.Draining, Holders: fence.Holders{"team/old": {"GPU-1"}}}

	for name, test := range map[string]struct {
		annotations map[string]string
		state       fence.State
		removed     int
	}{
		"ours ends":                  {ours, fence.State{Phase: fence.Migrated}, 2},
		"ours stays for an old pod":  {ours, held, 0},
		"ours stays while unknown":   {ours, fence.State{}, 0},
		"a site's stays":             {sites, fence.State{Phase: fence.Migrated}, 0},
		"a site's is not taken over": {sites, held, 0},
	} {
		changes := scaleDownChanges(&corev1.Node{Annotations: test.annotations}, test.state)
		if len(changes) != test.removed || changes[noScaleDown] != nil {
			t.Errorf("%s: the changes are %v", name, changes)
		}
	}
}

func TestWhichWritesOfTheGuardGetAnEvent(t *testing.T) {
	for name, test := range map[string]struct {
		apart     time.Duration
		err       error
		watchLags bool
		want      int
	}{
		"each is undone at once":   {want: 1},
		"one is undone every hour": {apart: time.Hour},
		"the watch lags":           {watchLags: true},
		"a policy refuses":         {err: apierrors.NewForbidden(corev1.Resource("nodes"), "a", os.ErrPermission), want: 1},
		"the API server is down":   {err: apierrors.NewServiceUnavailable("down")},
	} {
		var streak writeStreak
		node := &corev1.Node{}
		events := 0
		for i := range 20 {
			if !test.watchLags {
				node = node.DeepCopy()
			}
			if streak.add(node, test.err, time.Unix(0, 0).Add(time.Duration(i)*test.apart)) {
				events++
			}
		}
		if events != test.want {
			t.Errorf("%s: got %d Events, want %d", name, events, test.want)
		}
	}
}

func TestTheGuardSlowsDownAgainstAnotherController(t *testing.T) {
	t.Parallel()
	r := newFencedRig(t)
	r.prepare(r.claimOf("running", r.published(2)[0].Name, "15Gi"))

	undone := 0
	r.eventually("an Event names the label, and the plugin pauses", func() bool {
		if r.nodeMeta().Labels[pluginLabel] == "false" {
			undone++
			r.updateNode(func(n *corev1.Node) { n.Labels[pluginLabel] = "true" })
		}
		return r.hasEvent("LabelOverwritten", "node-a", pluginLabel)
	})

	r.updateNode(func(n *corev1.Node) { n.Labels[pluginLabel] = "true" })
	start := time.Now()
	r.eventually("the label still comes back", func() bool { return r.nodeMeta().Labels[pluginLabel] == "false" })
	if took := time.Since(start); took < 500*time.Millisecond {
		t.Errorf("after %d undone writes, the next one came within %s", undone, took)
	}
}
