package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/e2e/workload"
)

// preempt measures the operator from its start until it has planned for one urgent pod. A dry run makes
// the same plan, and leaves the cluster as it is.
func (b *bench) preempt(ctx context.Context, program string) (err error) {
	pod, err := b.addUrgentPod(ctx)
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, b.client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{}))
	}()

	cmd := exec.CommandContext(ctx, program, "--kubeconfig="+b.central.Kubeconfig(), "--manage-fleet=false", "--lease-namespace=default", //nolint:gosec // The caller names the programs.
		"--preemption", "--preemption-dry-run", "--metrics-address=0", "--health-address=0")
	cmd.Env = []string{"GOGC=50"} // As in the chart.
	return b.report(ctx, "the operator, until one preemption is planned", cmd, func() error {
		if err := cmd.Start(); err != nil {
			return err
		}
		err := wait.PollUntilContextTimeout(ctx, 2*time.Second, 5*time.Minute, false, func(ctx context.Context) (bool, error) {
			events, err := b.client.CoreV1().Events(pod.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=WouldPreempt,involvedObject.uid=" + string(pod.UID)})
			return err == nil && len(events.Items) > 0, err
		})
		return errors.Join(err, cmd.Process.Signal(os.Interrupt), cmd.Wait())
	})
}

func (b *bench) addUrgentPod(ctx context.Context) (*corev1.Pod, error) {
	class := &schedulingv1.PriorityClass{Name: "urgent", Value: 1000}
	if _, err := b.client.SchedulingV1().PriorityClasses().Create(ctx, class, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return nil, err
	}

	pods := b.client.CoreV1().Pods("team-0")
	pod := workload.PodWith("urgent")
	pod.Spec.PriorityClassName = class.Name
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("2")}
	// Admission learns of the class a moment later.
	var created *corev1.Pod
	err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, time.Minute, true, func(ctx context.Context) (_ bool, err error) {
		if created, err = pods.Create(ctx, pod, metav1.CreateOptions{}); apierrors.IsForbidden(err) {
			return false, nil
		}
		return true, err
	})
	if err != nil {
		return nil, err
	}

	created.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, LastTransitionTime: metav1.Now(),
	}}
	return pods.UpdateStatus(ctx, created, metav1.UpdateOptions{})
}
