package requests

import (
	"fmt"
	"slices"
	"testing"
	"time"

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
		claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: template.Spec.Spec}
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
