package chart

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

const allDeployments = `
operator: {enabled: true}
map: {enabled: true}
provisioner: {enabled: true}
newNodes: {instanceTypes: [{name: g6.xlarge}]}
`

func tolerates(pod corev1.PodSpec, taint corev1.Taint) bool {
	return slices.ContainsFunc(pod.Tolerations, func(t corev1.Toleration) bool { return t.ToleratesTaint(klog.Background(), &taint, false) })
}

func TestDaemonsTolerate(t *testing.T) {
	sku := corev1.Taint{Key: "sku", Value: "gpu", Effect: corev1.TaintEffectNoSchedule}
	const narrow = "tolerations: [{key: nvidia.com/gpu, operator: Exists}]"
	for _, test := range []struct {
		values string
		taint  corev1.Taint
		want   bool
	}{
		{"", sku, true},
		{narrow, sku, false},
		{narrow, corev1.Taint{Key: "example.com/maintenance", Effect: corev1.TaintEffectNoExecute}, true},
		{narrow, corev1.Taint{Key: "apportion.dev/dra-only", Effect: corev1.TaintEffectNoSchedule}, true},
		{narrow, corev1.Taint{Key: "apportion.dev/preempting", Value: "1", Effect: corev1.TaintEffectNoSchedule}, true},
		{narrow, corev1.Taint{Key: "apportion.dev/reserved", Value: "a", Effect: corev1.TaintEffectNoSchedule}, true},
		{"tolerations: null", corev1.Taint{Key: "apportion.dev/slices-pending", Effect: corev1.TaintEffectNoSchedule}, true},
	} {
		for _, set := range every[*appsv1.DaemonSet](decode(t, mustRender(t, release, test.values))) {
			if got := tolerates(set.Spec.Template.Spec, test.taint); got != test.want {
				t.Errorf("values %q: %s tolerates %s: %t", test.values, set.Name, test.taint.ToString(), got)
			}
		}
	}
}

func TestPodsAvoidNodesThatCannotRunThem(t *testing.T) {
	fits := func(pod corev1.PodSpec, labels map[string]string) bool {
		ok, err := nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: pod}).Match(&corev1.Node{Labels: labels})
		if err != nil {
			t.Fatal(err)
		}
		return ok
	}
	const system = corev1.LabelOSStable
	var pods []corev1.PodSpec
	for _, set := range every[*appsv1.DaemonSet](decode(t, mustRender(t, release, ""))) {
		pod := set.Spec.Template.Spec
		pods = append(pods, pod)
		if fits(pod, map[string]string{system: "linux", "eks.amazonaws.com/compute-type": "fargate"}) || fits(pod, map[string]string{system: "linux", "type": "virtual-kubelet"}) {
			t.Errorf("%s is sent to nodes that are no machines", set.Name)
		}
	}
	for _, deployment := range every[*appsv1.Deployment](decode(t, mustRender(t, release, allDeployments))) {
		pods = append(pods, deployment.Spec.Template.Spec)
	}
	for _, pod := range pods {
		if !fits(pod, map[string]string{system: "linux"}) || fits(pod, map[string]string{system: "windows"}) {
			t.Errorf("%s has the selector %v", pod.Containers[0].Name, pod.NodeSelector)
		}
	}
}

func TestQuotaCoversTheSystemClassesInUse(t *testing.T) {
	for values, want := range map[string][]string{
		"":                          {"system-node-critical"},
		"priorityClassName: high":   nil,
		"priorityClassName: ''":     nil,
		"priorityClassQuota: false": nil,
		"webhook: {priorityClassName: system-cluster-critical}":                 {"system-node-critical", "system-cluster-critical"},
		"webhook: {enabled: false, priorityClassName: system-cluster-critical}": {"system-node-critical"},
	} {
		var got []string
		for _, quota := range every[*corev1.ResourceQuota](decode(t, mustRender(t, release, values))) {
			got = append(got, quota.Spec.ScopeSelector.MatchExpressions[0].Values...)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("values %q (-want +got):\n%s", values, diff)
		}
	}
}

// constraints are the accounts that may use each of OpenShift's security context constraints.
func constraints(t *testing.T, objects []runtime.Object) map[string][]string {
	t.Helper()
	objects = component(t, slices.Clone(objects), "openshift")
	granted := map[string][]string{}
	for _, role := range every[*rbacv1.Role](objects) {
		constraint := role.Rules[0].ResourceNames[0]
		for _, binding := range every[*rbacv1.RoleBinding](objects) {
			for _, subject := range binding.Subjects {
				if binding.RoleRef.Name == role.Name {
					granted[constraint] = append(granted[constraint], subject.Name)
				}
			}
		}
	}
	return granted
}

func TestOpenShift(t *testing.T) {
	detected := release
	detected.APIVersions = []string{"v1", "security.openshift.io/v1"}
	daemons := []string{"apportion-kubelet-plugin", "apportion-exporter"}
	for name, test := range map[string]struct {
		release Release
		values  string
		want    map[string][]string
	}{
		"elsewhere":    {release, "", map[string][]string{}},
		"detected":     {detected, "", map[string][]string{"privileged": daemons}},
		"offline":      {release, "openshift: true", map[string][]string{"privileged": daemons}},
		"host network": {detected, "webhook: {hostNetwork: true}", map[string][]string{"privileged": daemons, "hostnetwork-v2": {"apportion-webhook"}}},
	} {
		t.Run(name, func(t *testing.T) {
			objects := decode(t, mustRender(t, test.release, allDeployments+test.values))
			if diff := cmp.Diff(test.want, constraints(t, objects)); diff != "" {
				t.Errorf("grants (-want +got):\n%s", diff)
			}
			for _, deployment := range every[*appsv1.Deployment](objects) {
				c := deployment.Spec.Template.Spec.SecurityContext
				if fixed := c.RunAsUser != nil || c.RunAsGroup != nil; fixed != (name == "elsewhere") || !*c.RunAsNonRoot {
					t.Errorf("%s has the security context %v", deployment.Name, c)
				}
			}
		})
	}
}

func TestWebhookInTheHostNetwork(t *testing.T) {
	deployment := only[*appsv1.Deployment](t, decode(t, mustRender(t, release, "webhook: {hostNetwork: true, port: 10270, metricsPort: 10271}")))
	pod := deployment.Spec.Template.Spec
	c := pod.Containers[0]
	ports := []corev1.ContainerPort{{Name: "https", ContainerPort: 10270}, {Name: "metrics", ContainerPort: 10271}}
	if !pod.HostNetwork || !slices.Equal(c.Ports, ports) || !slices.Contains(c.Args, "--address=:10270") || !slices.Contains(c.Args, "--metrics-address=:10271") {
		t.Errorf("host network %t, ports %v, arguments %q", pod.HostNetwork, c.Ports, c.Args)
	}
	if update := deployment.Spec.Strategy.RollingUpdate; update == nil || update.MaxUnavailable.IntValue() != 1 {
		t.Errorf("with a replica on every node, the update %v never finds free ports", update)
	}
}

func TestPlatformFilesRenderAndAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/platforms.md")
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(chartDir, "platforms", "*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("values files: %v, %v", files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		decode(t, mustRender(t, release, string(text)))
		if !strings.Contains(string(page), "platforms/"+filepath.Base(file)) {
			t.Errorf("docs/platforms.md does not name %s", file)
		}
	}
}

// Helm removes a value that is set to null, and a template would then read 0 or nothing.
func TestNullIsRefusedWhereItWouldBeMisread(t *testing.T) {
	for values, key := range map[string]string{
		"minReadySeconds: null":                         "minReadySeconds",
		"priorityClassQuota: null":                      "priorityClassQuota",
		"burstable: null":                               "burstable",
		"hooks: null":                                   "hooks",
		"hooks: {enabled: null}":                        "enabled",
		"hooks: {timeoutSeconds: null}":                 "timeoutSeconds",
		"webhook: {port: null}":                         "port",
		"webhook: {metricsPort: null}":                  "metricsPort",
		"fake: {layout: null}":                          "layout",
		"fillOrder: {pods: null}":                       "pods",
		"requests: {counts: null}":                      "counts",
		"partitions: {strategy: null}":                  "strategy",
		"preemption: {evictionsPerMinute: null}":        "evictionsPerMinute",
		"computeDomains: {nodesPerClique: null}":        "nodesPerClique",
		"exporter: {maxUnavailable: null}":              "maxUnavailable",
		"exporter: {prometheusRule: {idleHours: null}}": "idleHours",
	} {
		_, err := Render(chartDir, release, parseValues(t, values))
		if err == nil || !strings.Contains(err.Error(), "missing property '"+key+"'") {
			t.Errorf("%s: got %v", values, err)
		}
	}
}

func TestADeletedValueIsRefusedByItsName(t *testing.T) {
	_, err := Render(chartDir, release, parseValues(t, "partitions: {freeGPUs: 0}"))
	if err == nil || !strings.Contains(err.Error(), "'freeGPUs' not allowed") {
		t.Errorf("got %v", err)
	}
}

func TestMPSProcessorsCanBeChanged(t *testing.T) {
	got := container(t, `mps: {extraEnv: [{name: GOMAXPROCS, value: "8"}]}`, "mps").Env
	if diff := cmp.Diff([]corev1.EnvVar{{Name: "GOMAXPROCS", Value: "8"}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAllDaemonsSearchForTheDriverUnlessItsRootIsGiven(t *testing.T) {
	for values, want := range map[string]bool{
		"":                                     true,
		"nvidiaDriverRoot: /":                  false,
		"nvidiaDriverRoot: /run/nvidia/driver": false,
		"{nvidiaDriverRoot: /, fake: {enabled: true, layout: gke}}": true,
	} {
		for _, set := range every[*appsv1.DaemonSet](decode(t, mustRender(t, release, values))) {
			for _, c := range set.Spec.Template.Spec.Containers {
				if slices.Contains(c.Args, "--find-driver-root") != want {
					t.Errorf("values %q: %s has the arguments %q", values, c.Name, c.Args)
				}
			}
		}
	}
}

func TestMPSAvoidsThePluginsPorts(t *testing.T) {
	for values, want := range map[string]string{
		"":                      "--http-address=:8082",
		"metrics: {port: 8082}": "--http-address=:8083",
		"metrics: {port: 8083}\nownership: {httpAddress: ':8082'}": "--http-address=:8084",
		"mps: {port: 9000}": "--http-address=:9000",
	} {
		var args []string
		for _, set := range every[*appsv1.DaemonSet](decode(t, mustRender(t, release, values))) {
			for _, container := range set.Spec.Template.Spec.Containers {
				args = append(args, container.Args...)
			}
		}
		if !slices.Contains(args, want) {
			t.Errorf("values %q: no container has %s", values, want)
		}
	}
}
