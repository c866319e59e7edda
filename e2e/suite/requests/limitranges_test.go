package requests

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/fleet/preflight"
)

// limitRules has each field of a LimitRange for each type, alone and beside defaults for containers.
func limitRules() (rules []string) {
	amounts := []string{
		"cpu: 0", "cpu: 19m", "cpu: 20m", "cpu: 1", "cpu: 2", "memory: 2", "memory: 31Mi", "memory: 32Mi", "memory: 1Gi", "memory: 2Gi",
		"ephemeral-storage: 1", "ephemeral-storage: 2", "ephemeral-storage: 3Gi", "hugepages-2Mi: 2Mi", "example.com/thing: 1", "storage: 1Gi",
	}
	const defaults = ", {type: Container, default: {cpu: 1, memory: 1Gi, ephemeral-storage: 2Gi}, defaultRequest: {ephemeral-storage: 1Gi}}"

	for field := range reflect.TypeFor[corev1.LimitRangeItem]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		for _, amount := range amounts {
			rule := func(kind string) string { return fmt.Sprintf("{type: %s, %s: {%s}}", kind, name, amount) }
			if name != "type" {
				rules = append(rules, rule("Container"), rule("Pod"), rule("Pod")+defaults, rule("PersistentVolumeClaim"))
			}
		}
	}
	return rules
}

func (p plane) chartPods() (specs []corev1.PodSpec) {
	var workloads struct {
		Items []struct {
			Spec struct{ Template corev1.PodTemplateSpec }
		}
	}
	p.must(yaml.Unmarshal([]byte(p.kubectl("", "get daemonsets,deployments -o json -n "+cluster.DriverNamespace)), &workloads))
	for _, workload := range workloads.Items {
		specs = append(specs, workload.Spec.Template.Spec)
	}
	return specs
}

func TestPreflightJudgesLimitRangesAsTheAPIServerDoes(t *testing.T) {
	p := startPlane(t, "{}")
	specs := p.chartPods()
	verdicts := map[bool]int{}

	for i, rule := range limitRules() {
		// In a new namespace, admission reads the LimitRange from storage if its cache lacks it.
		meta := metav1.ObjectMeta{Name: fmt.Sprint("rule-", i)}
		_, err := p.client.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: meta}, metav1.CreateOptions{})
		p.must(err)
		limits := &corev1.LimitRange{ObjectMeta: meta}
		p.must(yaml.UnmarshalStrict([]byte("["+rule+"]"), &limits.Spec.Limits))
		limits, err = p.client.CoreV1().LimitRanges(meta.Name).Create(t.Context(), limits, metav1.CreateOptions{})
		if apierrors.IsInvalid(err) {
			continue
		}
		p.must(err)

		var refusal error
		for _, spec := range specs {
			_, err := p.client.CoreV1().Pods(meta.Name).Create(t.Context(), &corev1.Pod{ObjectMeta: meta, Spec: spec}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			refusal = cmp.Or(refusal, err)
		}

		snapshot := preflight.Snapshot{APIs: []string{"v1", "resource.k8s.io/v1"}, LimitRanges: []corev1.LimitRange{*limits}}
		report := preflight.Check(snapshot, preflight.Options{DriverName: "gpu.apportion.dev", Namespace: meta.Name})
		warns := slices.ContainsFunc(report.Findings, func(f preflight.Finding) bool {
			return slices.Contains(f.Objects, "LimitRange "+meta.Name+"/"+meta.Name)
		})
		if warns != (refusal != nil) {
			t.Errorf("%s: preflight warns: %t, but the API server says: %v", rule, warns, refusal)
		}
		verdicts[warns]++
	}

	t.Logf("%d LimitRanges refuse a pod, and %d admit all", verdicts[true], verdicts[false])
	if len(verdicts) != 2 {
		t.Error("want some of each")
	}
}
