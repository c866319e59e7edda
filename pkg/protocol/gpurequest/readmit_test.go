package gpurequest

import (
	"maps"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"
)

func limitRanger(clauses string) string {
	return `annotations: {kubernetes.io/limit-ranger: "LimitRanger plugin set: ` + clauses + `"}`
}

func translated(t *testing.T, in *Installation, pod *corev1.Pod) Result {
	t.Helper()
	result, err := in.Translate(pod, true)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestAContainerIsNeverTranslatedTwice(t *testing.T) {
	in := installed(t, "{}")
	for _, test := range []struct {
		asked, added, byLimitRange, remains string
		rejected                            bool
	}{
		{asked: "MEMORY: 5Gi", added: "MEMORY: 5120Mi, cpu: 1", remains: "cpu: 1"},
		{asked: "MEMORY: 5Gi", added: "GPU: 1"},
		{asked: "MEMORY: 5Gi", added: "GPU: 0", remains: "GPU: 0"},
		{asked: "PARTITION: 5Gi, GPU: 2", added: "GPU: 2"},
		{asked: "nvidia.com/mig-1g.10gb: 1", added: "GPU: 1", remains: "GPU: 1"},
		{asked: "MEMORY: 5Gi, GPU: 1", added: "GPU: 2", byLimitRange: "GPU", remains: "GPU: 0"},
		{asked: "MEMORY: 5Gi, GPU: 1", added: "MEMORY: 2Gi, GPU: 2", byLimitRange: "MEMORY, GPU", remains: "MEMORY: 0, GPU: 0"},
		{asked: "MEMORY: 5Gi", added: "MEMORY: 2Gi", byLimitRange: "MEMORY", remains: "MEMORY: 0"},
		{asked: "MEMORY: 5Gi", added: "MEMORY: 2Gi", byLimitRange: "GPU", rejected: true},
		{asked: "MEMORY: 5Gi", added: "MEMORY: 0", rejected: true},
		{asked: "MEMORY: 5Gi", added: "GPU: 2", rejected: true},
		{asked: "GPU: 1", added: "MEMORY: 1Gi", rejected: true},
	} {
		manifest := podOf(t, "", "", test.asked)
		pod := translated(t, in, manifest).Pod
		claims := pod.Spec.Containers[0].Resources.Claims
		other := podOf(t, limitRanger(test.byLimitRange+" request for container main"), "", test.added+"}, requests: {"+test.added)
		pod.Spec.Containers[0].Resources = other.Spec.Containers[0].Resources
		maps.Copy(pod.Annotations, other.Annotations)

		submitted := pod.DeepCopy()
		again, err := in.Translate(pod, true)
		if !equality.Semantic.DeepEqual(pod, submitted) {
			t.Errorf("%+v: the argument was changed, so the webhook's patch would be empty", test)
		}
		if (err != nil) != test.rejected {
			t.Errorf("%+v: %v", test, err)
		}
		if err != nil {
			continue
		}

		want := podOf(t, "", "", test.remains+"}, requests: {"+test.remains).Spec.Containers[0].Resources
		want.Claims = claims
		if got := again.Pod.Spec.Containers[0].Resources; again.Template != nil || !equality.Semantic.DeepEqual(got, want) {
			t.Errorf("%+v: the container has %v", test, got)
		}
		if got := Reapply(again.Pod, manifest).Spec.Containers[0].Resources; test.byLimitRange != "" && !equality.Semantic.DeepEqual(got, want) {
			t.Errorf("%+v: after a second apply, the container has %v", test, got)
		}
	}
}

func TestACopiedAnnotationDoesNotStopTheTranslation(t *testing.T) {
	in := installed(t, "{}")
	pod := podOf(t, "", "resourceClaims: [{name: gpu, resourceClaimTemplateName: own}]", "MEMORY: 2500Mi")
	pod.Annotations = translated(t, in, podOf(t, "", "", "MEMORY: 5Gi")).Pod.Annotations

	if got := outline(translated(t, in, pod)); got != "1xgpu 2500Mi" {
		t.Errorf("the pod gets %s", got)
	}
}

func TestRebuild(t *testing.T) {
	in := installed(t, "{}")
	for name, test := range map[string]struct {
		limits, later, want string
		noCounts            bool
	}{
		"a share":                  {limits: "MEMORY: 1500Mi", noCounts: true, want: "1xgpu 1500Mi"},
		"a count":                  {limits: "GPU: 2", want: "linked2xgpu numa2xgpu any2xgpu"},
		"Kueue's label came later": {limits: "GPU: 2", later: "metadata: {labels: {kueue.x-k8s.io/managed: 'true'}}", want: "2xgpu"},
		"Volcano was chosen later": {limits: "GPU: 2", later: "spec: {schedulerName: volcano}", want: "2xgpu"},
		"counts are off":           {limits: "GPU: 2", noCounts: true},
		"bound to a node":          {limits: "MEMORY: 1Gi", later: "spec: {nodeName: a}"},
		"a forged amount":          {limits: "MEMORY: 1Gi", later: `metadata: {annotations: {apportion.dev/requested: '{"main": {"limits": {"MEMORY": "9Gi"}, "claims": [{"name": "gpu"}]}}'}}`},
		"an invalid amount":        {limits: "MEMORY: 1Gi", later: `metadata: {annotations: {apportion.dev/requested: '{"main": {"limits": {"MEMORY": "9"}, "claims": [{"name": "gpu"}]}}'}}`},
		"a spoiled annotation":     {limits: "MEMORY: 1Gi", later: "metadata: {annotations: {apportion.dev/requested: x}}"},
	} {
		pod := translated(t, in, podOf(t, "", "", test.limits)).Pod
		if err := yaml.UnmarshalStrict([]byte(short.Replace(test.later)), pod); err != nil {
			t.Fatal(err)
		}

		template, err := in.Rebuild(pod, pod.Spec.ResourceClaims[0], !test.noCounts)
		if got := outline(Result{Pod: pod, Template: template}); err != nil || got != test.want {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestLeftover(t *testing.T) {
	const claim = "resourceClaims: [{name: gpu, resourceClaimTemplateName: a.limits.gpu.apportion.dev}]"
	for _, test := range []struct{ spec, limits, want string }{
		{"", "MEMORY: 1Gi", "never translated"},
		{"nodeName: of-hami", "GPUmem: 1000", ""},
		{claim, "GPU: 1", ""},
		{claim, "GPU: 0, MEMORY: 0, cpu: 1}, claims: [{name: gpu}], requests: {", ""},
		{claim, "GPU: 1}, claims: [{name: gpu}], requests: {", "in addition"},
	} {
		if got := installed(t, hami).Leftover(podOf(t, "", test.spec, test.limits)); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestContainersThatAnotherWebhookAddsGetASecondClaim(t *testing.T) {
	in := installed(t, "{}")
	manifest := podOf(t, "", "", "MEMORY: 1500Mi")
	pod := translated(t, in, manifest).Pod
	pod.Spec.Containers = []corev1.Container{{Name: "proxy"}, manifest.Spec.Containers[0]}
	pod.Spec.InitContainers = podOf(t, "", withInit("MEMORY: 2500Mi"), "").Spec.InitContainers

	second := translated(t, in, pod)
	if spec := second.Pod.Spec; outline(second) != "1xgpu 2500Mi" || len(spec.Containers[1].Resources.Limits) > 0 || len(spec.Tolerations) != 1 {
		t.Fatalf("got %s in %v", outline(second), spec)
	}

	rebuilt, err := in.Rebuild(second.Pod, second.Pod.Spec.ResourceClaims[1], false)
	if err != nil || !equality.Semantic.DeepEqual(rebuilt, second.Template) {
		t.Errorf("the second template is rebuilt as %v, %v", rebuilt, err)
	}
}

func TestASecondApplyKeepsAChangedAmountForTheAPIServerToReject(t *testing.T) {
	stored := translated(t, installed(t, "{}"), podOf(t, "", "", "MEMORY: 1500Mi, COMPUTE: 25, GPU: 1")).Pod

	// Each entry is changed in turn, because they are visited in random order.
	for limits, want := range map[string]string{
		"MEMORY: 1501Mi, COMPUTE: 25, GPU: 1": "+MEMORY",
		"MEMORY: 1500Mi, COMPUTE: 26, GPU: 1": "+COMPUTE",
		"MEMORY: 1500Mi, COMPUTE: 25, GPU: 2": "+GPU",
	} {
		update := podOf(t, "", "", limits)
		if got := Reapply(stored, update); got == update || outline(Result{Pod: got}) != short.Replace(want) || len(got.Spec.Tolerations) != 1 {
			t.Errorf("%s: got %v", limits, got.Spec)
		}
	}
}

func TestAPartitionUnderADefaultShareIsAdmittedAgainAndRestored(t *testing.T) {
	in := installed(t, "{}")
	first := translated(t, in, podOf(t, limitRanger("MEMORY request for container main"), "", "PARTITION: 10Gi, MEMORY: 2Gi"))

	// The LimitRange adds its default again before the webhook's second call.
	first.Pod.Spec.Containers[0].Resources.Limits = podOf(t, "", "", "MEMORY: 2Gi").Spec.Containers[0].Resources.Limits
	second := translated(t, in, first.Pod)
	if left := second.Pod.Spec.Containers[0].Resources.Limits[ShareMemory]; second.Template != nil || len(second.Warnings) > 0 || !left.IsZero() {
		t.Errorf("the second call yields %+v", second)
	}

	rebuilt, err := in.Rebuild(second.Pod, second.Pod.Spec.ResourceClaims[0], false)
	if err != nil || !equality.Semantic.DeepEqual(rebuilt, first.Template) {
		t.Errorf("the template is rebuilt as %v, %v", rebuilt, err)
	}
}

func TestAClaimThatAnOutdatedWebhookRemovedGetsAWarning(t *testing.T) {
	in := installed(t, "{}")
	intact := translated(t, in, podOf(t, "", "", "MEMORY: 2Gi")).Pod

	for resources, lost := range map[string]bool{
		"":               true,
		"GPU: 0, cpu: 1": true,
		// These pods have only copied the annotation.
		"GPU: 1":                                false,
		"MEMORY: 1Gi":                           false,
		"nvidia.com/mig-1g.10gb: 1":             false,
		"}, claims: [{name: own}], requests: {": false,
	} {
		pod := podOf(t, "", "", resources)
		pod.Annotations = intact.Annotations

		result, err := in.Translate(pod, false)
		if err != nil {
			t.Fatalf("%q: %v", resources, err)
		}
		for _, said := range []string{strings.Join(result.Warnings, ""), in.Leftover(result.Pod)} {
			if strings.Contains(said, "container main gets no GPU") != lost {
				t.Errorf("%q: got %q", resources, said)
			}
		}
	}
}

func TestAPodIsRestoredAfterAnotherWebhookMovedItsContainers(t *testing.T) {
	in := installed(t, "{}")
	first := translated(t, in, parse[*corev1.Pod](t, short.Replace(`
spec:
  containers:
  - {name: a, resources: {limits: {MEMORY: 2Gi}}}
  - {name: b, resources: {limits: {MEMORY: 3Gi}}}
  initContainers:
  - {name: smaller, resources: {limits: {MEMORY: 1Gi}}}
  - {name: larger, resources: {limits: {MEMORY: 4Gi}}}`)))
	a := first.Pod.Spec.Containers[0]
	b := first.Pod.Spec.Containers[1]

	for name, containers := range map[string][]corev1.Container{
		"a proxy comes first": {{Name: "proxy"}, a, b},
		"a proxy comes last":  {a, b, {Name: "proxy"}},
		"they changed places": {b, a},
	} {
		first.Pod.Spec.Containers = containers

		rebuilt, err := in.Rebuild(first.Pod, first.Pod.Spec.ResourceClaims[0], false)
		if err != nil || !equality.Semantic.DeepEqual(rebuilt, first.Template) {
			t.Errorf("%s: the template is rebuilt as %v, %v", name, rebuilt, err)
		}
	}
}
