package operator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
)

// The real DaemonSet controller updates three releases side by side, one of them the operator's. With
// a surge and minReadySeconds, nearly half of such rollouts stalled.
func TestRolloutsOverTwentyNodesFinishByThemselves(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	const nodes = 20
	r := newRig(t, nodes)
	r.kubectl("", "delete", "pods", "--all")
	r.must(r.central.StartScheduler(t.Context()))
	r.must(r.central.StartControllers("daemonset-controller", "resourcequota-controller"))
	for i := range nodes {
		r.kubectl("", "patch", fmt.Sprint("node/n", i), "--subresource=status", "-p", `status: {allocatable: {pods: 110, cpu: 8, memory: 32Gi}}`)
	}

	kubelets := imitatedKubelets{r, rand.New(rand.NewPCG(1, 2)), map[types.UID]time.Time{}}
	for _, tag := range []string{"dev", "next"} {
		image := "apportion.dev/apportion:" + tag
		r.kubectl("", "patch", "gpufleet/default", "--type=merge", "-p", "spec: {image: '"+image+"'}")
		for _, name := range []string{"second", "third"} {
			manifests, err := chart.Render(chartDir, chart.Release{Name: name, Namespace: "default"}, map[string]any{"image": map[string]any{"tag": tag}})
			r.must(err)
			documents := slices.DeleteFunc(strings.Split(string(manifests), "\n---\n"), func(d string) bool { return !strings.Contains(d, "\nkind: DaemonSet\n") })
			r.kubectl(strings.Join(documents, "\n---\n"), "apply", "--selector", pluginPods, "-f", "-")
		}

		started := time.Now()
		r.must(cluster.Within(t.Context(), 20*time.Minute, "all plugins run "+image, func(ctx context.Context) (bool, error) {
			pods := kubelets.sync(ctx)
			all := len(pods)
			unfinished := slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return cluster.PodReady(&pod) && pod.Spec.Containers[0].Image == image })
			return all == 3*nodes && len(unfinished) == 0, fmt.Errorf("%d of %d pods are old or unready", len(unfinished), all)
		}))
		t.Log(image, "runs everywhere after", time.Since(started).Round(time.Second))
	}
}

const pluginPods = "app.kubernetes.io/component=kubelet-plugin"

// imitatedKubelets take up to 20 seconds to start a plugin. Beside an older one, it then runs its trial.
type imitatedKubelets struct {
	*rig
	random  *rand.Rand
	readyAt map[types.UID]time.Time
}

// sync does what is due for each plugin pod, and returns the pods.
func (k imitatedKubelets) sync(ctx context.Context) []corev1.Pod {
	api := k.client.CoreV1().Pods("default")
	pods, err := api.List(ctx, metav1.ListOptions{LabelSelector: pluginPods})
	k.must(err)

	for _, pod := range pods.Items {
		switch {
		case pod.Spec.NodeName == "" || cluster.PodReady(&pod):
		case pod.DeletionTimestamp != nil:
			err = api.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
		case k.readyAt[pod.UID].IsZero():
			k.readyAt[pod.UID] = time.Now().Add(time.Duration(k.random.IntN(20))*time.Second + k.trialOf(pod, pods.Items))
		case time.Now().After(k.readyAt[pod.UID]):
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "plugin", Ready: true}}
			_, err = api.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
		}
		if !apierrors.IsConflict(err) {
			k.must(err)
		}
	}
	return pods.Items
}

func (k imitatedKubelets) trialOf(pod corev1.Pod, all []corev1.Pod) time.Duration {
	replaces := slices.ContainsFunc(all, func(other corev1.Pod) bool {
		return other.UID != pod.UID && other.GenerateName == pod.GenerateName && other.Spec.NodeName == pod.Spec.NodeName
	})
	for _, variable := range pod.Spec.Containers[0].Env {
		if replaces && variable.Name == "UPDATE_TRIAL" {
			length, err := time.ParseDuration(variable.Value)
			k.must(err)
			return length
		}
	}
	return 0
}
