package suite

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
)

// runToEnd makes a pod that ends at once, and waits for that.
func (s *space) runToEnd(pod *corev1.Pod) error {
	pod.Spec.Containers[0].Command = []string{"nvidia-smi", "-L"}
	pods := client.CoreV1().Pods(s.name)
	if _, err := pods.Create(s.t.Context(), pod, metav1.CreateOptions{}); err != nil {
		return err
	}
	return cluster.Eventually(s.t.Context(), "pod "+pod.Name+" succeeds", func(ctx context.Context) (bool, error) {
		now, err := pods.Get(ctx, pod.Name, metav1.GetOptions{})
		return err == nil && now.Status.Phase == corev1.PodSucceeded, err
	})
}

func TestTenUpdatesOfTheDriverFailNoPrepareAndWithdrawNoSlice(t *testing.T) {
	slow(t)
	needs(t, partitionsGate, sharesGate)
	// For this trial the old plugin runs beside the new one.
	must(t, theCluster.InstallDriver(t.Context(), map[string]any{"minReadySeconds": 10}))
	t.Cleanup(func() { must(t, theCluster.InstallDriver(context.Background(), nil)) })
	s := newSpace(t)
	s.template("whole", asks(request("gpu", wholeOf(is("productName", a100)))))
	s.template("partition", asks(request("gpu", partitionOf("1g.10gb", is("productName", h100)))))
	s.template("share", asks(request("gpu", shareOf("10Gi", is("productName", h100)))))
	s.run(usesTemplate("holder", "partition"), usesTemplate("other-holder", "whole"))
	sees := s.exec("holder", work, "nvidia-smi -L")
	const sliceUIDs, daemonSet = "get resourceslices -o=jsonpath={.items[*].metadata.uid}", "daemonset/apportion-kubelet-plugin"
	before := kubectl(t, sliceUIDs)

	var streams sync.WaitGroup
	var enough atomic.Bool
	var pods atomic.Int32
	stop := func() { enough.Store(true); streams.Wait() }
	defer stop()
	for _, template := range []string{"whole", "partition", "share"} {
		streams.Go(func() {
			for !enough.Load() {
				if err := s.runToEnd(usesTemplate(fmt.Sprint(template, pods.Add(1)), template)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 10 {
		kubectl(t, "rollout restart", daemonSet)
		kubectl(t, "rollout status", daemonSet)
	}
	stop()

	failed := s.failedPrepares()
	t.Logf("%d pods ran through 10 updates, with %d failed Prepares", pods.Load(), len(failed))
	for _, e := range failed {
		t.Error(e.Message)
	}
	if after := kubectl(t, sliceUIDs); after != before {
		t.Errorf("slices were withdrawn: they were %s, and are %s", before, after)
	}
	if now := s.exec("holder", work, "nvidia-smi -L"); now != sees {
		t.Errorf("the holder saw\n%s\nand sees\n%s", sees, now)
	}
}
