package helmhook

import (
	"strings"
	"testing"
	"testing/fstest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func rendered(pods, placement string) func(*appsv1.DaemonSet) {
	return func(set *appsv1.DaemonSet) {
		set.Annotations = map[string]string{"apportion.dev/pods-checksum": pods, "apportion.dev/placement-checksum": placement}
	}
}

func annotatesPods(key, value string) func(*appsv1.DaemonSet) {
	return func(set *appsv1.DaemonSet) { metav1.SetMetaDataAnnotation(&set.Spec.Template.ObjectMeta, key, value) }
}

func TestAPostRendererBesideMPS(t *testing.T) {
	same := rendered("1", "1")
	own := annotatesPods("chart", "1")
	patch := func(set *appsv1.DaemonSet) { set.Spec.Template.Spec.PriorityClassName = "site" }
	operated := plain(same, own)
	operated.Fleet = &fleet.GPUFleetSpec{}

	for name, test := range map[string]struct {
		manager string
		edit    func(*appsv1.DaemonSet)
		target  Target
		refused bool
	}{
		"a sync":                             {managerHelm, nil, plain(same, own), false},
		"a sync after a restart by hand":     {managerHelm, annotatesPods("kubectl.kubernetes.io/restartedAt", "now"), plain(same, own), false},
		"a new image":                        {managerHelm, nil, plain(rendered("2", "1"), own, newImage), true},
		"an image set by hand is undone":     {managerHelm, newImage, plain(same, own), true},
		"an edited annotation is undone":     {managerHelm, annotatesPods("chart", "2"), plain(same, own), true},
		"the operator drops the patch":       {managerHelm, nil, operated, true},
		"the operator's settings are undone": {managerOperator, nil, plain(same, own), true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRelease(t, interceptor.Funcs{}, node("a"), mpsClaim("server", "a"))
			apply(t, r, test.manager, plugin(same, own, patch))
			if test.edit != nil {
				must(t, r.API.Patch(t.Context(), plugin(own, test.edit), client.StrategicMergeFrom(plugin(own)), client.FieldOwner("kubectl")))
			}

			wantRefusalForMPS(t, r, test.target, test.refused)
		})
	}
}

func TestAPostRendererThatAddsAToleration(t *testing.T) {
	tolerates := func(set *appsv1.DaemonSet) {
		set.Spec.Template.Spec.Tolerations = []corev1.Toleration{{Key: "site", Operator: corev1.TolerationOpExists}}
	}

	for name, test := range map[string]struct {
		target  Target
		refused bool
	}{
		"a new image":         {plain(rendered("2", "1"), newImage), false},
		"a narrower selector": {plain(rendered("2", "2"), selects("name", "b")), true},
	} {
		t.Run(name, func(t *testing.T) {
			tainted := node("a")
			tainted.Spec.Taints = []corev1.Taint{{Key: "site", Effect: corev1.TaintEffectNoExecute}}
			r := newRelease(t, interceptor.Funcs{}, tainted, claim("train", "a", driver))
			apply(t, r, managerHelm, plugin(rendered("1", "1"), tolerates))

			err := r.PreUpgrade(t.Context(), test.target, fstest.MapFS{})
			if !test.refused {
				must(t, err)
			} else if !strings.Contains(text(err), "leave no plugin on a") {
				t.Errorf("error %v, want a refusal that names the node", err)
			}
		})
	}
}
