package daemonsets

import (
	"fmt"
	"regexp"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestReplicasWithoutSharingGetAWarning(t *testing.T) {
	for _, test := range []struct {
		noShares string
		sharing  fleet.Sharing
		want     bool
	}{
		{"true", fleet.Sharing{Replicas: new(int32(4))}, true},
		{"true", fleet.Sharing{Replicas: new(int32(4)), Enabled: new(true)}, false},
		{"true", fleet.Sharing{}, false},
		{"", fleet.Sharing{Replicas: new(int32(4))}, false},
	} {
		plugin := &appsv1.DaemonSet{}
		plugin.Spec.Template.Spec.Containers = []corev1.Container{{Env: []corev1.EnvVar{{Name: "NO_SHARES", Value: test.noShares}}}}

		got := Templates{Plugin: plugin}.Warnings(fleet.GPUFleetSpec{Profiles: []fleet.Profile{{Name: "notebooks", Config: fleet.NodeConfig{Sharing: test.sharing}}}})
		if regexp.MustCompile("notebooks.*sharing.enabled").MatchString(fmt.Sprint(got)) != test.want {
			t.Errorf("%+v: the warnings are %q", test, got)
		}
	}
}
