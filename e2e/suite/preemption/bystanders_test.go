package preemption

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
)

// apply creates objects in the scene's namespace, and deletes them with it.
func (s *scene) apply(manifests string) {
	s.t.Helper()
	_, err := s.cluster.RunKubectl(s.t.Context(), []byte(manifests), "apply", "--namespace", s.namespace, "-f", "-")
	must(s.t, err)
	s.t.Cleanup(func() {
		_, err := s.cluster.RunKubectl(context.WithoutCancel(s.t.Context()), []byte(manifests), "delete", "--wait=false", "--namespace", s.namespace, "-f", "-")
		must(s.t, err)
	})
}

func (r *rig) testBystanders(t *testing.T) {
	r.configure(t, on)
	for _, test := range []struct {
		name string
		run  func(*scene)
	}{
		{"a quota or a volume in doubt", doubts}, {"other pods run during a hold", duringAHold}, {"one set of victims", oneSet},
		{"a label and a toleration", optingOut}, {"eight Jobs", eightJobs},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(r.newScene(t)) })
	}
}

func doubts(s *scene) {
	s.deploy(app{name: "victim", priority: low, claim: gpus(nodeGPUs)})
	s.apply(`{apiVersion: v1, kind: List, items: [
  {apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {gpu.apportion.dev.deviceclass.resource.k8s.io/devices: 6}}},
  {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local}, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer},
  {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}`)
	s.await("the quota is counted", func(ctx context.Context) (bool, error) {
		quota, err := s.client.CoreV1().ResourceQuotas(s.namespace).Get(ctx, "q", metav1.GetOptions{})
		return err == nil && len(quota.Status.Used) > 0, err
	})
	s.create(app{name: "over-quota", priority: urgent, limits: limit("nvidia.com/gpu", 4)}, app{name: "no-volume", priority: urgent, claim: gpus(1), edit: func(pod *corev1.Pod) {
		pod.Spec.Volumes = []corev1.Volume{{Name: "data", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}
	}})
	for name, want := range map[string]string{"over-quota": "ResourceQuota q allows 6", "no-volume": "PersistentVolumeClaim data is not bound"} {
		s.awaitEvent(name, "NotPreempting", want)
		text := s.apportion(s.t, "explain", name, "--namespace", s.namespace)
		if s.t.Log(text); !strings.Contains(strings.Join(strings.Fields(text), " "), want) || strings.Contains(text, "Evict ") {
			s.t.Errorf("explain does not say %q, or advises an eviction", want)
		}
	}
	s.wantDeleted()
	s.wantNoLeftovers(s.t)
}

func duringAHold(s *scene) {
	s.holdPods()
	s.deploy(app{name: "shared", priority: urgent, claim: share("70Gi")},
		app{name: "quick", priority: low, claim: gpus(2)}, app{name: "slow", priority: low, claim: gpus(1), grace: untilLetGo})
	s.create(app{name: "urgent", priority: medium, claim: gpus(3)})
	s.awaitPod("quick", hasEnded)
	if text := s.apportion(s.t, "explain", "urgent", "--namespace", s.namespace); !strings.Contains(text, "preemption is making room for it on "+nodeName) {
		s.t.Errorf("explain says:\n%s", text)
	}
	s.apply(fmt.Sprintf(`{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: {selector: {matchLabels: {app: agent}},
  template: {metadata: {labels: {app: agent}}, spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: %s, command: [sleep, "86400"]}]}}}}`,
		workload.PodWith("").Spec.Containers[0].Image))
	s.awaitPod("agent", runs)
	s.create(app{name: "small", priority: urgent, claim: share("1Gi")})
	s.awaitPod("small", runs)
	s.letGo()
	s.wantRoom("urgent", "quick", "slow")
}

// kube-scheduler would evict the small pods, were the GPU free before the processors.
func oneSet(s *scene) {
	part := func(percent int64) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceCPU: *resource.NewMilliQuantity(s.node(s.t).Status.Allocatable.Cpu().MilliValue()*percent/100, resource.DecimalSI)}
	}
	apps := []app{{name: "holder", priority: low, claim: gpus(nodeGPUs)}, {name: "large", priority: low, limits: part(40), grace: 15}}
	for i := range 4 {
		apps = append(apps, app{name: fmt.Sprint("small-", i), priority: low, limits: part(10)})
	}
	s.deploy(apps...)
	s.create(app{name: "urgent", priority: urgent, claim: gpus(1), limits: part(45)})
	s.wantRoom("urgent", "holder", "large")
}

func optingOut(s *scene) {
	s.deploy(app{name: "paid", priority: medium, claim: gpus(2)},
		app{name: "labelled", priority: lowest, claim: gpus(1), edit: func(pod *corev1.Pod) { pod.Labels["scheduling.x-k8s.io/pod-group"] = "mine" }},
		app{name: "tolerant", priority: lowest, claim: gpus(1), edit: func(pod *corev1.Pod) {
			pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
		}})
	s.create(app{name: "all", priority: urgent, claim: gpus(nodeGPUs)})
	s.awaitEvent("all", "NotPreempting", "its replacement would take the room again")
	s.create(app{name: "urgent", priority: urgent, claim: gpus(1)})
	s.wantRoom("urgent", "labelled")
}

func eightJobs(s *scene) {
	const grace = 20
	var victims, jobs []app
	var names []string
	for i := range 8 {
		names = append(names, fmt.Sprint("victim-", i))
		victims = append(victims, app{name: names[i], priority: low, claim: share("35Gi"), grace: grace})
		jobs = append(jobs, app{name: fmt.Sprint("job-", i), priority: urgent, claim: share("35Gi")})
	}
	s.deploy(victims...)
	began := time.Now()
	for _, a := range jobs {
		s.createTemplate(a)
		_, err := s.client.BatchV1().Jobs(s.namespace).Create(s.t.Context(), a.job(), metav1.CreateOptions{})
		must(s.t, err)
	}
	s.t.Cleanup(func() { s.kubectlLater("delete jobs --all --wait=false") })
	for _, a := range jobs {
		s.awaitPod(a.name, runs)
	}
	took := time.Since(began).Round(time.Second)
	if s.t.Logf("with %d s of grace, all run after %s", grace, took); cluster.Timed() && took > (grace+30)*time.Second {
		s.t.Error("that is more than the grace period and 30 s")
	}
	s.awaitRelease(s.t)
	s.wantDeleted(names...)
}

// kubectlLater is for the end of a test.
func (s *scene) kubectlLater(command string) {
	_, err := s.cluster.RunKubectl(context.WithoutCancel(s.t.Context()), nil, strings.Fields("--namespace="+s.namespace+" "+command)...)
	must(s.t, err)
}
