package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	clientwatch "k8s.io/client-go/tools/watch"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

const (
	// unfitPods want a share that no GPU has.
	unfitPods = 200
	unfitMiB  = 1 << 20

	// In a round, a share arrives every second, and each ends some time after it was bound.
	sharesInRound = 40
	shareLife     = 10 * time.Second

	// These two are the kubelet plugin's.
	wakeDelay    = 2 * time.Second
	wakeInterval = 10 * time.Second
)

// churn stands in for the kubelet plugins of nodes on which shares come and go.
type churn struct {
	*nodes
	wakes bool

	mu sync.Mutex
	// nextWake has the time of each node's latest wake, which may be yet to come.
	nextWake map[string]time.Time
	waited   time.Duration
}

// runWakes measures how long new shares wait beside pods that fit nowhere, with and without the wakes.
func runWakes(ctx context.Context, o options, central *cluster.Central) error {
	way := busynodes.Way{Name: "no partitions", Policy: devicemodel.Policy{NoPartitions: true}}
	n, err := newNodes(ctx, central.Config, way, instanceTypes[o.gpu], o.nodes)
	if err != nil {
		return err
	}
	if err := central.StartScheduler(ctx); err != nil {
		return err
	}
	for i := range unfitPods {
		if _, err := (&replayCluster{api: n.api}).create(ctx, newPod(fmt.Sprint("unfit-", i), nil), unfitMiB); err != nil {
			return err
		}
	}

	fmt.Printf("kube-scheduler %s, %d nodes, %d pods that fit nowhere\n\n%-8s %16s %8s\n", o.kubernetes, o.nodes, unfitPods, "wakes", "mean wait in ms", "CPU s")
	s := scheduler{url: central.Scheduler}
	// The first round only warms the scheduler up.
	for round, wakes := range []bool{false, false, true, true, false} {
		before, err := s.started(ctx)
		if err != nil {
			return err
		}
		c := &churn{nodes: n, wakes: wakes, nextWake: map[string]time.Time{}}
		if err := c.run(ctx, round); err != nil {
			return err
		}
		after, err := s.read(ctx)
		if err != nil {
			return err
		}
		if round > 0 {
			fmt.Printf("%-8t %16d %8.1f\n", wakes, c.waited.Milliseconds()/sharesInRound, after.processor-before.processor)
		}
	}
	return nil
}

func (c *churn) run(ctx context.Context, round int) error {
	group, ctx := errgroup.WithContext(ctx)
	arrivals := time.NewTicker(time.Second)
	defer arrivals.Stop()
	for i := range sharesInRound {
		group.Go(func() error { return c.live(ctx, fmt.Sprintf("share-%d-%d", round, i)) })
		<-arrivals.C
	}
	return group.Wait()
}

// live follows one share from its creation to its end.
func (c *churn) live(ctx context.Context, name string) error {
	pods := &replayCluster{api: c.api}
	created := time.Now()
	pod, err := pods.create(ctx, newPod(name, nil), 4096)
	if err != nil {
		return err
	}
	changes, err := c.api.CoreV1().Pods(namespace).Watch(ctx, metav1.SingleObject(pod.ObjectMeta))
	if err != nil {
		return err
	}
	_, err = clientwatch.UntilWithoutRetry(ctx, changes, func(change watch.Event) (bool, error) {
		pod, _ = change.Object.(*corev1.Pod)
		return pod != nil && pod.Spec.NodeName != "", nil
	})
	if err != nil {
		return err
	}

	end := time.After(shareLife)
	if at, due := c.bound(pod.Spec.NodeName, time.Since(created)); due {
		time.Sleep(time.Until(at))
		patch := fmt.Appendf(nil, `{"metadata": {"annotations": {"woken": %q}}}`, name)
		if _, err := c.api.ResourceV1().ResourceSlices().Patch(ctx, c.published[pod.Spec.NodeName][0].Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return err
		}
	}
	<-end
	return pods.remove(ctx, name)
}

// bound returns when the node wakes the scheduler, unless a wake that is yet to come serves this share too.
func (c *churn) bound(node string, waited time.Duration) (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waited += waited
	if !c.wakes || c.nextWake[node].After(time.Now()) {
		return time.Time{}, false
	}

	c.nextWake[node] = time.Now().Add(max(wakeDelay, time.Until(c.nextWake[node].Add(wakeInterval))))
	return c.nextWake[node], true
}
