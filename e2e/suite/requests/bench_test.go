package requests

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// BenchmarkBinding has pods with one line and with a hand-written claim take turns, and compares the
// medians of the time from creating one to its binding.
func BenchmarkBinding(b *testing.B) {
	p := startPlane(b, "{}")
	p.schedule()
	p.want("created", templateText("hand", "gpu.apportion.dev, capacity: {requests: {memory: 1Gi}}"), "create -f -")
	pods := p.client.CoreV1().Pods("default")
	bound, err := pods.Watch(b.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=node-a"})
	p.must(err)
	defer bound.Stop()

	kinds := []*corev1.Pod{
		p.parse("spec: {resourceClaims: [{name: gpu, resourceClaimTemplateName: hand}], containers: [{name: main, image: x, resources: {claims: [{name: gpu}]}}]}"),
		p.parse(podText("a", share)),
	}
	var times [2][]float64
	for b.Loop() {
		for i, pod := range kinds {
			// Any faster, both would wait for the rate limits of the controller and the scheduler.
			time.Sleep(150 * time.Millisecond)
			pod.Name = fmt.Sprint("p", i, "-", len(times[i]))
			began := time.Now()
			_, err := pods.Create(b.Context(), pod, metav1.CreateOptions{})
			p.must(err)
			for event := range bound.ResultChan() {
				if got, is := event.Object.(*corev1.Pod); is && got.Name == pod.Name {
					break
				}
			}
			times[i] = append(times[i], time.Since(began).Seconds()*1000)
		}
	}

	b.ReportMetric(median(times[0]), "ms/claim")
	b.ReportMetric(median(times[1]), "ms/line")
	b.ReportMetric(median(times[1])/median(times[0]), "ratio")
}

// BenchmarkCreation has objects take turns, and compares the medians of the time to create one. The
// policy of claimNamespaces reads only the claims of a namespace without the label, so that claim is
// one which it admits.
func BenchmarkCreation(b *testing.B) {
	p := startLabeled(b, "")
	p.allow("default")
	creates := map[string]func() error{}
	for name, limits := range map[string]string{"count": "nvidia.com/gpu: 1", "share": share} {
		pod := p.parse(podText("", limits))
		pod.GenerateName = name
		creates[name] = func() error {
			_, err := p.client.CoreV1().Pods("default").Create(b.Context(), pod, metav1.CreateOptions{})
			return err
		}
	}
	for name, namespace := range map[string]string{"claim": "default", "claim-under-policy": "web"} {
		creates[name] = func() error {
			_, err := p.client.ResourceV1().ResourceClaims(namespace).Create(b.Context(), claimForCounts("owner"), metav1.CreateOptions{})
			return err
		}
	}

	times := map[string][]float64{}
	for b.Loop() {
		for name, create := range creates {
			began := time.Now()
			p.must(create())
			times[name] = append(times[name], time.Since(began).Seconds()*1000)
		}
	}

	for name := range creates {
		b.ReportMetric(median(times[name]), "ms/"+name)
	}
	b.ReportMetric(median(times["share"])/median(times["count"]), "share/count")
	b.ReportMetric(median(times["claim-under-policy"])/median(times["claim"]), "policy/none")
}

// Run it with E2E_KUBERNETES=1.36.5 and -benchtime=5000x. From 1.37, no webhook matches pods/status.
func BenchmarkStatusUpdatesWithoutGPUs(b *testing.B) {
	for _, name := range []string{"with-the-webhook", "without-it", "with-the-webhook", "without-it"} {
		b.Run(name, func(b *testing.B) {
			p := startPlane(b, "{}")
			if name == "without-it" {
				p.want("deleted", "", "delete mutatingwebhookconfigurations --all")
			}
			cpuSeconds := func() float64 {
				_, metric, _ := strings.Cut(p.kubectl("", "get --raw /metrics"), "\nprocess_cpu_seconds_total ")
				var seconds float64
				_, err := fmt.Sscan(metric, &seconds)
				p.must(err)
				return seconds
			}

			pods := p.client.CoreV1().Pods("default")
			pod := p.parse("{metadata: {name: plain}, spec: " + spec("node-a", "cpu: 1", "cpu: 1") + "}")
			pod.Spec.NodeName = "node-a"
			pod, err := pods.Create(b.Context(), pod, metav1.CreateOptions{})
			p.must(err)

			before := cpuSeconds()
			for b.Loop() {
				pod.Status.Message = pod.ResourceVersion
				pod, err = pods.UpdateStatus(b.Context(), pod, metav1.UpdateOptions{})
				p.must(err)
			}
			b.ReportMetric(1000*(cpuSeconds()-before)/float64(b.N), "apiserver-CPU-ms/op")
		})
	}
}
