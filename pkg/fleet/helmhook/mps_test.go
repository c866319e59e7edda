package helmhook

import (
	"strings"
	"testing"
	"testing/fstest"

	appsv1 "k8s.io/api/apps/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/update"
)

func mpsClaim(pod, node string) *resourceapi.ResourceClaim {
	c := claim(pod, node, driver)
	c.Status.Devices = []resourceapi.AllocatedDeviceStatus{{Driver: driver, Conditions: []metav1.Condition{{Type: "MPS", Status: metav1.ConditionTrue}}}}
	return c
}

func newImage(set *appsv1.DaemonSet) { set.Spec.Template.Spec.Containers[0].Image = "new" }
func onDelete(set *appsv1.DaemonSet) {
	set.Spec.UpdateStrategy.Type = appsv1.OnDeleteDaemonSetStrategyType
}

func wantRefusalForMPS(t *testing.T, r Release, target Target, want bool) {
	t.Helper()
	err := r.PreUpgrade(t.Context(), target, fstest.MapFS{})
	if !want {
		must(t, err)
		return
	}
	if !strings.Contains(text(err), "under MPS: team/server;") || !strings.Contains(text(err), "mps.acceptInterruption=true") {
		t.Errorf("error %v, want one that names team/server alone, and the way on", err)
	}
	if strings.Contains(text(err), "OnDelete") && !strings.Contains(text(err), "--wait=legacy") {
		t.Errorf("the error advises OnDelete, with which Helm's --wait times out: %v", err)
	}
}

func TestAChangeThatWouldEndWorkUnderMPS(t *testing.T) {
	annotated := func(set *appsv1.DaemonSet) { metav1.SetMetaDataAnnotation(&set.Spec.Template.ObjectMeta, "a", "b") }
	halfUpdated := func(set *appsv1.DaemonSet) { set.Status.DesiredNumberScheduled = 2 }
	accepted := plain(newImage)
	accepted.AcceptsMPSInterruption = true

	for name, test := range map[string]struct {
		live    *appsv1.DaemonSet
		target  Target
		refused bool
	}{
		"a sync":                    {plugin(), plain(), false},
		"a new image":               {plugin(), plain(newImage), true},
		"a new annotation":          {plugin(), plain(annotated), true},
		"a removed annotation":      {plugin(annotated), plain(), true},
		"it is accepted":            {plugin(), accepted, false},
		"OnDelete":                  {plugin(), plain(newImage, onDelete), false},
		"OnDelete ends":             {plugin(onDelete), plain(), false},
		"OnDelete ends too early":   {plugin(onDelete, halfUpdated), plain(), true},
		"the operator is turned on": {plugin(), withFleet(fleet.GPUFleetSpec{}), false},
		"and it has its own image":  {plugin(), withFleet(fleet.GPUFleetSpec{Image: "new"}), true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRelease(t, interceptor.Funcs{}, node("a"), node("b"), mpsClaim("server", "a"), claim("train", "b", driver))
			apply(t, r, managerHelm, test.live)
			set := plugin()
			exists(t, r, set)
			set.Status = test.live.Status
			must(t, r.API.Status().Update(t.Context(), set))

			wantRefusalForMPS(t, r, test.target, test.refused)
		})
	}
}

func TestASyncAfterARestartByHandEndsNoWorkUnderMPS(t *testing.T) {
	r := newRelease(t, interceptor.Funcs{}, node("a"), mpsClaim("server", "a"))
	apply(t, r, managerHelm, plugin())
	restarted := plugin()
	restarted.Spec.Template.Annotations = map[string]string{"kubectl.kubernetes.io/restartedAt": "2027-01-05T00:00:00Z"}
	must(t, r.API.Patch(t.Context(), restarted, client.MergeFrom(plugin()), client.FieldOwner("kubectl-rollout")))

	wantRefusalForMPS(t, r, plain(), false)
}

func TestOnlyTheProfileOfAnMPSPodsNodeCounts(t *testing.T) {
	spec := func(node string, excludes bool) fleet.GPUFleetSpec {
		profile := fleet.Profile{Name: "big", NodeSelector: map[string]string{"name": node}}
		if excludes {
			profile.Config.Exclude = []string{"NVIDIA L4"}
		}
		return fleet.GPUFleetSpec{Profiles: []fleet.Profile{profile}}
	}

	for name, test := range map[string]struct {
		next    fleet.GPUFleetSpec
		refused bool
	}{
		"another node's profile changes": {spec("b", true), false},
		"its node gets the profile":      {spec("a", false), true},
	} {
		t.Run(name, func(t *testing.T) {
			object := gpuFleet()
			object.Annotations = map[string]string{update.ValuesChecksumAnnotation: "before"}
			r := newRelease(t, interceptor.Funcs{}, node("a"), node("b"), object, mpsClaim("server", "a"))
			running, err := plain().Templates.Build(spec("b", false))
			must(t, err)
			for _, set := range running {
				apply(t, r, managerOperator, set)
			}

			wantRefusalForMPS(t, r, withFleet(test.next), test.refused)
		})
	}
}

func TestARollbackEndsWorkUnderMPSOnlyToLeaveABadUpdate(t *testing.T) {
	for name, test := range map[string]struct {
		updated, ready int32
		target         Target
		way            string
	}{
		"all is well":              {2, 2, plain(newImage), "--no-hooks"},
		"it turns the operator on": {2, 2, withFleet(fleet.GPUFleetSpec{Image: "new"}), "mps.acceptInterruption=true"},
		"it replaces no pod":       {2, 2, plain(), ""},
		"the update is unfinished": {1, 2, plain(newImage), ""},
		"a plugin is not ready":    {2, 1, plain(newImage), ""},
	} {
		r := newRelease(t, interceptor.Funcs{}, node("a"), node("b"), mpsClaim("server", "a"))
		apply(t, r, managerHelm, plugin())
		set := plugin()
		exists(t, r, set)
		set.Status = appsv1.DaemonSetStatus{ObservedGeneration: set.Generation, DesiredNumberScheduled: 2, UpdatedNumberScheduled: test.updated, NumberReady: test.ready}
		must(t, r.API.Status().Update(t.Context(), set))

		test.target.IsRollback = true
		err := r.PreUpgrade(t.Context(), test.target, fstest.MapFS{})
		if (err == nil) != (test.way == "") || (err != nil && !(strings.Contains(text(err), test.way) && strings.Contains(text(err), "team/server"))) {
			t.Errorf("when %s, got the error %v, want the way %q", name, err, test.way)
		}
	}
}
