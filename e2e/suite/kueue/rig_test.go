package kueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/internal/webhook"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/util/child"
)

const (
	namespace = metav1.NamespaceDefault
	nodeName  = "node-a"
	queue     = "team"
)

// rig is a control plane with Kueue, set up as the manual says, and nodes with H100s. It
// stands in for their kubelets and plugins.
type rig struct {
	*testing.T
	central *cluster.Central
	client  kubernetes.Interface
	model   *devicemodel.Model
	nodes   []string
	// installed is the chart with the manual's values.
	installed release
}

func start(t *testing.T) rig {
	t.Helper()
	values := append(documented(t, "change.yaml"), "\nrequests: {counts: labeled}"...)
	r := startWith(t, values, documented(t, "kueue-configuration.yaml"), 2, nodeName)
	r.apply(ofDemo(t, "queues.yaml"))
	return r
}

// startWith takes the chart's values, Kueue's configuration, and the number of H100s in each of the nodes.
func startWith(t *testing.T, values, configuration []byte, gpus int, nodes ...string) rig {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "kueue") // The path of t.TempDir is too long for a cluster.
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	central := shell.StartCentral(t, dir)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(child.Tail(filepath.Join(dir, "kueue.log"), 30))
		}
	})
	r := rig{T: t, central: central, installed: render(t, values), nodes: nodes}
	r.model = devicemodel.Build(h100s(t, gpus), r.installed.policy)
	r.client, err = kubernetes.NewForConfig(central.Config)
	must(t, err)
	must(t, central.StartScheduler(t.Context()))
	must(t, central.StartControllers("job-controller", "deployment-controller", "replicaset-controller", "resourceclaim-controller"))
	webhook.Start(t, central, string(values))
	must(t, central.StartKueue(t.Context(), cluster.Options{Log: os.Stderr}, configuration))

	for _, name := range nodes {
		node := &corev1.Node{Name: name}
		node.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("110")}
		_, err = r.client.CoreV1().Nodes().Create(t.Context(), node, metav1.CreateOptions{})
		must(t, err)
	}
	r.install(r.installed)
	return r
}

func (r rig) apply(manifests []byte) {
	r.Helper()
	_, err := r.central.RunKubectl(r.Context(), manifests, "apply", "--server-side", "--validate=false", "-f", "-")
	must(r.T, err)
}

// install applies a release's classes, and publishes what its plugin would now.
func (r rig) install(release release) {
	r.Helper()
	var held map[string]bool
	if !release.publishUnavailable {
		var err error
		held, err = r.held(r.Context())
		must(r.T, err)
	}
	var contents []busynodes.Slice
	for _, slice := range r.model.Slices(held) {
		contents = append(contents, busynodes.Slice{Slice: slice})
	}
	var items []any
	for _, class := range release.classes {
		items = append(items, class)
	}
	for _, node := range r.nodes {
		for _, slice := range (busynodes.Way{}).Objects(node, contents) {
			slice.TypeMeta = metav1.TypeMeta{APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "ResourceSlice"}
			items = append(items, slice)
		}
	}
	list, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	must(r.T, err)
	r.apply(list)
}

// held are the devices that are allocated.
func (r rig) held(ctx context.Context) (map[string]bool, error) {
	claims, err := r.client.ResourceV1().ResourceClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	held := map[string]bool{}
	for _, claim := range claims.Items {
		if claim.Status.Allocation != nil {
			for _, result := range claim.Status.Allocation.Devices.Results {
				held[result.Device] = true
			}
		}
	}
	return held, nil
}

// until waits for check to return nil.
func (r rig) until(what string, check func(context.Context) error) {
	r.Helper()
	err := cluster.Eventually(r.Context(), what, func(ctx context.Context) (bool, error) {
		err := check(ctx)
		return err == nil, err
	})
	if err != nil {
		state, stateErr := r.central.RunKubectl(r.Context(), nil, "get", "--all-namespaces", "jobs,workloads,pods,resourceclaims,events")
		r.Fatalf("%v\n%s", errors.Join(err, stateErr), state)
	}
}

// limited is a pod that asks for one of an extended resource.
func limited(name corev1.ResourceName) *corev1.Pod {
	pod := workload.PodWith("")
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{name: resource.MustParse("1")}
	return pod
}

// claiming is a pod with a claim of its own.
func (r rig) claiming(request resourceapi.ExactDeviceRequest) *corev1.Pod {
	r.Helper()
	return r.claimingAny(workload.Request("gpu", request))
}

func (r rig) claimingAny(request resourceapi.DeviceRequest) *corev1.Pod {
	r.Helper()
	template := workload.Template("", workload.Asks(request))
	template.GenerateName = "gpu-"
	template, err := r.client.ResourceV1().ResourceClaimTemplates(namespace).Create(r.Context(), template, metav1.CreateOptions{})
	must(r.T, err)
	return workload.UsesTemplate("", template.Name)
}

// submit creates a job as a user would: Kueue's webhook suspends it.
func (r rig) submit(name string, pods int32, pod *corev1.Pod) {
	r.Helper()
	_, err := r.client.BatchV1().Jobs(namespace).Create(r.Context(), &batchv1.Job{
		Name: name, Labels: map[string]string{"kueue.x-k8s.io/queue-name": queue},
		Spec: batchv1.JobSpec{Parallelism: &pods, Completions: &pods, Template: corev1.PodTemplateSpec{Spec: pod.Spec}},
	}, metav1.CreateOptions{})
	must(r.T, err)
}

// workloadStatus is a part of the status of Kueue's Workload.
type workloadStatus struct {
	Conditions []metav1.Condition
	Admission  struct {
		PodSetAssignments []struct {
			Count         int
			ResourceUsage corev1.ResourceList
		}
	}
}

// kueueObject reads from Kueue's API.
func (r rig) kueueObject(ctx context.Context, path string, into any) error {
	text, err := r.client.Discovery().RESTClient().Get().AbsPath("/apis/kueue.x-k8s.io/v1beta2", path).DoRaw(ctx)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func (r rig) status(ctx context.Context, job string) (workloadStatus, error) {
	var list struct {
		Items []struct {
			Metadata metav1.ObjectMeta
			Status   workloadStatus
		}
	}
	if err := r.kueueObject(ctx, "workloads", &list); err != nil {
		return workloadStatus{}, err
	}
	for _, item := range list.Items {
		if owner := metav1.GetControllerOf(&item.Metadata); owner != nil && owner.Name == job {
			return item.Status, nil
		}
	}
	return workloadStatus{}, fmt.Errorf("job %s has no Workload", job)
}

func (r rig) pods(ctx context.Context, job string) ([]corev1.Pod, error) {
	list, err := r.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: batchv1.JobNameLabel + "=" + job})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

// admitted waits until Kueue has admitted a job, checks that it is charged the amount and nothing
// else, and returns the number of its pods.
func (r rig) admitted(job string, name corev1.ResourceName, amount string) int {
	r.Helper()
	var status workloadStatus
	r.until("job "+job+" is admitted", func(ctx context.Context) (err error) {
		if status, err = r.status(ctx, job); err == nil && !meta.IsStatusConditionTrue(status.Conditions, "Admitted") {
			err = fmt.Errorf("its conditions are %v", status.Conditions)
		}
		return err
	})
	got := status.Admission.PodSetAssignments[0]
	if !maps.EqualFunc(got.ResourceUsage, corev1.ResourceList{name: resource.MustParse(amount)}, resource.Quantity.Equal) {
		charged, err := json.Marshal(got.ResourceUsage)
		must(r.T, err)
		r.Errorf("job %s is charged %s, want %s of %s", job, charged, amount, name)
	}
	return got.Count
}

// runs is admitted, and then waits until kube-scheduler has bound all pods.
func (r rig) runs(job string, name corev1.ResourceName, amount string) {
	r.Helper()
	r.bound(job, r.admitted(job, name, amount))
}

func (r rig) bound(job string, want int) {
	r.Helper()
	r.until("the pods of job "+job+" are bound", func(ctx context.Context) error {
		pods, err := r.pods(ctx, job)
		pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return pod.Spec.NodeName != nodeName })
		if err == nil && len(pods) != want {
			err = fmt.Errorf("%d of %d are", len(pods), want)
		}
		return err
	})
}

// waits checks that Kueue holds a job back with the message, and that it has no pod.
func (r rig) waits(job, message string) {
	r.Helper()
	r.until("job "+job+" waits with "+message, func(ctx context.Context) error {
		status, err := r.status(ctx, job)
		reserved := meta.FindStatusCondition(status.Conditions, "QuotaReserved")
		if err == nil && (reserved == nil || reserved.Status != metav1.ConditionFalse || !strings.Contains(reserved.Message, message)) {
			err = fmt.Errorf("its conditions are %v", status.Conditions)
		}
		return err
	})
	pods, err := r.pods(r.Context(), job)
	must(r.T, err)
	if len(pods) > 0 {
		r.Errorf("job %s waits, but has %d pods", job, len(pods))
	}
}

// queued checks that a job is in the queue for want of quota on a resource.
func (r rig) queued(job, resource string) {
	r.Helper()
	r.waits(job, "insufficient unused quota for "+resource)
}

// finish lets the pods of jobs succeed.
func (r rig) finish(jobs ...string) {
	r.Helper()
	for _, job := range jobs {
		pods, err := r.pods(r.Context(), job)
		must(r.T, err)
		for _, pod := range pods {
			_, err := r.client.CoreV1().Pods(namespace).Patch(r.Context(), pod.Name, types.MergePatchType, []byte(`{"status":{"phase":"Succeeded"}}`), metav1.PatchOptions{}, "status")
			must(r.T, err)
		}
	}
}

// idle waits until no quota and no device is in use.
func (r rig) idle() {
	r.Helper()
	r.until("the cluster is idle", func(ctx context.Context) error {
		var clusterQueue struct {
			Status struct{ ReservingWorkloads int }
		}
		held, err := r.held(ctx)
		err = errors.Join(err, r.kueueObject(ctx, "clusterqueues/"+queue, &clusterQueue))
		if jobs := clusterQueue.Status.ReservingWorkloads; err == nil && len(held)+jobs > 0 {
			err = fmt.Errorf("%d jobs have quota, and claims hold %v", jobs, held)
		}
		return err
	})
}
