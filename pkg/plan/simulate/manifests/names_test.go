package manifests_test

import (
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// The rules are those in k8s.io/kubernetes/pkg/apis/*/validation.
func TestOnlyNamesThatKubernetesRefusesAreRefused(t *testing.T) {
	long := func(n int) string { return strings.Repeat("x", n) }
	for _, test := range []struct{ kind, metadata, fields, want string }{
		{"Pod", "name: My_Pod", "", `the API server would reject this Pod: the name "My_Pod" is not valid: use lowercase letters`},
		{"Pod", "name: My_Pod, uid: u", "", "is not valid"},
		{"Pod", "name: pod-", "", "is not valid"},
		{"Pod", "name: 0.my-pod", "", ""},
		{"Pod", "name: " + long(253), "", ""},
		{"Pod", "generateName: My-", "", `the name "My-" is not valid`},
		{"Pod", "generateName: pod-", "", ""},
		{"Pod", "generateName: " + long(253), "", ""},
		{"Pod", "name: p, namespace: team.a", "", `the namespace "team.a" is not valid`},
		{"Deployment", "name: Web", "", "is not valid"},
		{"Deployment", "name: llama-3.1", "", ""},
		{"RayCluster", "name: my_ray", "", "is not valid"},
		{"StatefulSet", "name: llama-3.1", "", "has a dot"},
		{"StatefulSet", "name: llama-3.1, uid: u", "", ""},
		{"StatefulSet", "name: " + long(64), "", "at most 63"},
		{"v1 Namespace", "name: team.a", "", "has a dot"},
		{"Job", "name: " + long(63), "", ""},
		{"Job", "name: " + long(64), "", "at most 63"},
		{"Job", "name: " + long(64), "spec: {manualSelector: true}", ""},
		{"Job", "generateName: " + long(64), "", ""},
		{"CronJob", "name: " + long(52), "", ""},
		{"CronJob", "name: " + long(53), "", "at most 52"},
		{"CronJob", "name: " + long(53) + ", uid: u", "", ""},
		{"resource.k8s.io/v1 DeviceClass", "name: gpu.example.com, namespace: Ignored", "", ""},
		{"resource.k8s.io/v1 ResourceSlice", "name: Standard_NC24ads_A100_v4", "", ""},
		{"policy/v1 PodDisruptionBudget", "name: My_Budget", "", ""},
		{"rbac.authorization.k8s.io/v1 ClusterRole", "name: 'system:Viewer'", "", ""},
	} {
		text := strings.Replace(object(test.kind, "NAME", test.fields), "name: NAME", test.metadata, 1)
		_, err := manifests.Load(t.Context(), []string{"-"}, manifests.Options{Stdin: strings.NewReader(text), Namespace: "team"})
		if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s gives %v, want %q", text, err, test.want)
		}
	}
}
