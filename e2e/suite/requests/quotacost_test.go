package requests

import (
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// BenchmarkMemoryQuota compares the time to create a claim in namespaces without and with the quota.
func BenchmarkMemoryQuota(b *testing.B) {
	p := startPlane(b, "memoryQuota: {enabled: true, largestGPU: 80Gi}")
	p.want("created", "", "create namespace limited")
	p.want("labeled", "", "label namespace limited apportion.dev/memory-quota=true")
	p.want("created", "", "create quota gpus -n limited --hard=limits.apportion.dev/gpu-memory=1Ti")
	var template resourceapi.ResourceClaimTemplate
	p.must(yaml.Unmarshal([]byte(templateText("hand", "gpu.apportion.dev, capacity: {requests: {memory: 1Gi}}")), &template))
	create := func(namespace, name string) (milliseconds float64) {
		began := time.Now()
		claim := &resourceapi.ResourceClaim{Name: name, Spec: template.Spec.Spec}
		_, err := p.client.ResourceV1().ResourceClaims(namespace).Create(b.Context(), claim, metav1.CreateOptions{})
		p.must(err)
		return time.Since(began).Seconds() * 1000
	}

	stored := 0
	for _, claims := range []int{10, 300} {
		for ; stored < claims; stored++ {
			create("limited", fmt.Sprint("c", stored))
		}

		b.Run(fmt.Sprint(claims, " claims"), func(b *testing.B) {
			var times [2][]float64
			for b.Loop() {
				for i, namespace := range []string{"default", "limited"} {
					times[i] = append(times[i], create(namespace, "measured"))
					p.must(p.client.ResourceV1().ResourceClaims(namespace).Delete(b.Context(), "measured", metav1.DeleteOptions{}))
				}
			}
			b.ReportMetric(median(times[0]), "ms/without")
			b.ReportMetric(median(times[1]), "ms/with")
			b.ReportMetric(median(times[1])/median(times[0]), "ratio")
		})
	}
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// BenchmarkScopedMemoryQuota compares the time to create a pod's claim under one quota without a scope,
// and under a team's pair of quotas. Each namespace has 1,000 pods, of which 300 have claims.
func BenchmarkScopedMemoryQuota(b *testing.B) {
	const quota = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: %s}, spec: {hard: {limits.apportion.dev/gpu-memory: 1Ti}, %s}}"
	const scope = "scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: %s, values: [borrowed]}]}"
	p := startPlane(b, "memoryQuota: {enabled: true, largestGPU: 80Gi}")
	var template resourceapi.ResourceClaimTemplate
	p.must(yaml.Unmarshal([]byte(templateText("hand", "gpu.apportion.dev, capacity: {requests: {memory: 1Gi}}")), &template))

	create := func(pod *corev1.Pod) (milliseconds float64) {
		claim := &resourceapi.ResourceClaim{Name: pod.Name, Spec: template.Spec.Spec}
		claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}
		began := time.Now()
		_, err := p.client.ResourceV1().ResourceClaims(pod.Namespace).Create(b.Context(), claim, metav1.CreateOptions{})
		p.must(err)
		return time.Since(began).Seconds() * 1000
	}

	var last [2]*corev1.Pod
	for i, namespace := range []string{"unscoped", "scoped"} {
		p.want("created", "", "create namespace "+namespace)
		p.want("labeled", "", "label namespace "+namespace+" apportion.dev/memory-quota=true")
		p.want("created", "", "create serviceaccount pods -n "+namespace)
		for number := range 1000 {
			pod := &corev1.Pod{Name: fmt.Sprint("p", number), Spec: corev1.PodSpec{
				ServiceAccountName: "pods", SchedulingGates: []corev1.PodSchedulingGate{{Name: "never"}}, Containers: []corev1.Container{{Name: "main", Image: "none"}},
			}}
			created, err := p.client.CoreV1().Pods(namespace).Create(b.Context(), pod, metav1.CreateOptions{})
			p.must(err)
			last[i] = created
			if number < 300 {
				create(created)
			}
		}
	}
	p.want("created", fmt.Sprintf(quota, "gpus", ""), "create -f - -n unscoped")
	p.want("created", fmt.Sprintf(quota, "owned", fmt.Sprintf(scope, "NotIn")), "create -f - -n scoped")
	p.want("created", fmt.Sprintf(quota, "borrowed", fmt.Sprintf(scope, "In")), "create -f - -n scoped")

	var times [2][]float64
	for b.Loop() {
		for i, pod := range last {
			times[i] = append(times[i], create(pod))
			p.must(p.client.ResourceV1().ResourceClaims(pod.Namespace).Delete(b.Context(), pod.Name, metav1.DeleteOptions{}))
		}
	}
	b.ReportMetric(median(times[0]), "ms/unscoped")
	b.ReportMetric(median(times[1]), "ms/scoped")
	b.ReportMetric(median(times[1])/median(times[0]), "ratio")
}
