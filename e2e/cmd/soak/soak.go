package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/gpumodel"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// gpusPerNode is how many GPUs of each node are used: few, so that claims compete.
const gpusPerNode = 2

// gpu is a GPU of a node's fake machine.
type gpu struct {
	node    *cluster.Node
	machine *fakegpu.Machine
	uuid    string
}

// soak runs random changes on a cluster and counts what it did and saw.
type soak struct {
	cluster   *cluster.Cluster
	client    kubernetes.Interface
	namespace string
	generator *generator
	published gpumodel.Published
	// gpus are those that claims are for, and spare is another, for an administrator.
	gpus  []gpu
	spare gpu
	// hurt is a GPU that had a fault in the round before, after which it may be out of
	// use until it is reset.
	hurt *gpu
	// fault is that of this round.
	fault fault

	rounds, created, deleted int
	faults                   map[faultKind]int
	differences              sets.Set[string]
}

// newSoak makes what the pods need.
func newSoak(ctx context.Context, c *cluster.Cluster, seed uint64) (*soak, error) {
	s := &soak{
		cluster: c, namespace: fmt.Sprintf("soak-%d", time.Now().Unix()),
		published: gpumodel.Published{}, faults: map[faultKind]int{}, differences: sets.New[string](),
	}
	var err error
	if s.client, err = c.Client(); err != nil {
		return nil, err
	}
	var uuids []string
	for _, node := range c.Nodes() {
		machine, summary, err := workload.Machine(node)
		if err != nil {
			return nil, err
		}
		for i, g := range summary.GPUs {
			if i == gpusPerNode {
				s.spare = gpu{node, machine, g.UUID}
				break
			}
			s.gpus = append(s.gpus, gpu{node, machine, g.UUID})
			uuids = append(uuids, g.UUID)
		}
	}
	namespace := &corev1.Namespace{Name: s.namespace}
	if _, err := s.client.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	kinds := workload.Kinds(uuids)
	for _, kind := range kinds {
		if _, err := s.client.ResourceV1().ResourceClaimTemplates(s.namespace).Create(ctx, workload.Template(kind.Name, kind.Spec), metav1.CreateOptions{}); err != nil {
			return nil, err
		}
	}
	s.generator = newGenerator(seed, kinds, len(s.gpus))
	return s, nil
}

// round changes the cluster, with a fault meanwhile, and compares what it has become with
// the model.
func (s *soak) round(ctx context.Context) error {
	running, waiting, err := s.pods(ctx)
	if err != nil {
		return err
	}
	s.rounds++
	c := s.generator.next(running, waiting)
	s.fault = c.fault
	disturbed := make(chan error, 1)
	go func() { disturbed <- s.disturb(ctx, c.fault) }()
	err = s.apply(ctx, c)
	// The fault is over before anything is compared, whatever else failed.
	if err := errors.Join(err, <-disturbed); err != nil {
		return err
	}
	s.faults[c.fault.kind]++
	if c.fault.needsReset() {
		s.hurt = &s.gpus[c.fault.gpu]
	}
	return s.compare(ctx)
}

// end deletes all pods; nothing may be left of them.
func (s *soak) end(ctx context.Context) error {
	running, waiting, err := s.pods(ctx)
	if err == nil {
		err = s.apply(ctx, change{remove: append(running, waiting...)})
	}
	if err == nil {
		err = s.compare(ctx)
	}
	return errors.Join(err, s.client.CoreV1().Namespaces().Delete(ctx, s.namespace, metav1.DeleteOptions{}))
}

// disturb causes a fault and ends it. Whatever it took away is restored afterwards, even
// when the run has been interrupted, which ends the fault at once.
func (s *soak) disturb(run context.Context, f fault) (err error) {
	ctx := context.WithoutCancel(run)
	wait(run, f.after)
	g := s.gpus[f.gpu]
	switch f.kind {
	case gpuLost:
		err = g.machine.LoseGPU(g.uuid)
		wait(run, f.lasts)
		err = errors.Join(err, g.machine.RestoreGPU(g.uuid))
	case xidRaised:
		err = g.machine.RaiseXID(g.uuid, f.xid)
	case partitionMade:
		_, err = s.spare.machine.CreateMIG(s.spare.uuid, "3g.40gb", 0)
		wait(run, f.lasts)
		err = errors.Join(err, s.spare.machine.DestroyMIG(s.spare.uuid, "all"), s.spare.machine.SetMIGMode(s.spare.uuid, false))
	case pluginKilled:
		err = g.node.KillPlugin(ctx, s.client)
	case kubeletRestarted:
		err = g.node.RestartKubelet(ctx)
	case apiServerRestarted:
		err = s.cluster.StopAPIServer(ctx)
		wait(run, f.lasts)
		err = errors.Join(err, s.cluster.StartAPIServer(ctx))
	case gpuHangs:
		err = s.hang(run, g, g.uuid, func() error { return g.machine.Stall(g.uuid, "", fakegpu.Forever) })
	case nvmlHangs:
		err = s.hang(run, g, "", func() error { return g.machine.Stall("", "", fakegpu.Forever) })
	case sharedLockHeld:
		err = s.hang(run, g, "", g.machine.HoldSharedLock)
	case cleanupsFail:
		err = s.failCleanups(run, g, f.lasts)
	case partitionsRefused:
		err = g.machine.Fail(g.uuid, "mig-create", "not-supported")
		// That is long enough for a pause in about half of the rounds in which a pod waits.
		wait(run, 10*f.lasts)
		err = errors.Join(err, g.machine.Heal(g.uuid, "mig-create"))
	}
	return err
}

// wait returns after a time, or when ctx ends.
func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// pods are the names of those that run and of the others. Pods beside a GPU that is to be
// reset are among the others: an administrator drains the node first.
func (s *soak) pods(ctx context.Context) (running, waiting []string, err error) {
	pods, err := s.client.CoreV1().Pods(s.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, nil, err
	}
	for i := range pods.Items {
		if pod := &pods.Items[i]; workload.Runs(pod) && !s.isHurt(pod) {
			running = append(running, pod.Name)
		} else {
			waiting = append(waiting, pod.Name)
		}
	}
	return running, waiting, nil
}

func (s *soak) isHurt(pod *corev1.Pod) bool {
	return s.hurt != nil && s.hurt.node.Name == pod.Spec.NodeName
}

// apply deletes pods and, when they are gone, resets the GPU that had a fault and makes
// other pods. The API server may be away for a while.
func (s *soak) apply(ctx context.Context, c change) error {
	pods := s.client.CoreV1().Pods(s.namespace)
	each := func(what string, names []string, call func(ctx context.Context, name string) error) error {
		return cluster.Eventually(ctx, what, func(ctx context.Context) (bool, error) {
			for _, name := range names {
				if err := call(ctx, name); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsAlreadyExists(err) {
					return false, err
				}
			}
			return true, nil
		})
	}
	err := each("delete pods", c.remove, func(ctx context.Context, name string) error {
		return pods.Delete(ctx, name, metav1.DeleteOptions{})
	})
	if err == nil {
		err = s.settle(ctx)
	}
	if err != nil {
		return err
	}
	if s.hurt != nil {
		if err := s.hurt.machine.ResetGPU(s.hurt.uuid); err != nil {
			return err
		}
		s.hurt = nil
	}
	s.deleted, s.created = s.deleted+len(c.remove), s.created+len(c.create)
	return each("make pods", c.create, func(ctx context.Context, name string) error {
		_, kind, _ := strings.Cut(name, "-")
		pod := workload.UsesTemplate(name, kind)
		// A container that cannot start while its GPU is lost is started again.
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		_, err := pods.Create(ctx, pod, metav1.CreateOptions{})
		return err
	})
}

// settle waits until each pod runs or fits nowhere, and none is being deleted. One that
// does neither is a difference, unless it may wait for a GPU that had a fault.
func (s *soak) settle(ctx context.Context) error {
	return s.expectNone(ctx, func(ctx context.Context) (unsettled []string, err error) {
		pods, err := s.client.CoreV1().Pods(s.namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range pods.Items {
			pod := &pods.Items[i]
			late := time.Since(pod.CreationTimestamp.Time) > 30*time.Second
			if pod.DeletionTimestamp == nil && (workload.Runs(pod) || workload.FitsNowhere(pod) || late && s.isHurt(pod)) {
				continue
			}
			unsettled = append(unsettled, fmt.Sprintf("pod %s neither runs nor goes: phase %s, deleted %t", pod.Name, pod.Status.Phase, pod.DeletionTimestamp != nil))
			if late {
				err = errors.Join(err, cluster.Nudge(ctx, s.client, s.namespace, pod.Name))
			}
		}
		return unsettled, err
	})
}

// compare waits until everything is as the model has it.
func (s *soak) compare(ctx context.Context) error {
	if err := s.settle(ctx); err != nil {
		return err
	}
	return s.expectNone(ctx, s.look)
}

// expectNone waits until there are no differences but those that were reported before, and
// reports what stays.
func (s *soak) expectNone(ctx context.Context, find func(context.Context) ([]string, error)) error {
	var found []string
	err := cluster.Eventually(ctx, "wait for the cluster", func(ctx context.Context) (bool, error) {
		var err error
		if found, err = find(ctx); err != nil {
			found = []string{"the cluster cannot be seen: " + err.Error()}
		}
		return s.differences.HasAll(found...), err
	})
	if ctx.Err() != nil {
		return err
	}
	for _, difference := range found {
		if !s.differences.Has(difference) {
			s.differences.Insert(difference)
			fmt.Printf("round %d (fault %q at %s): %s\n", s.rounds, s.fault.kind, s.gpus[s.fault.gpu].uuid, difference)
		}
	}
	return nil
}

// summary says what was done and seen.
func (s *soak) summary() string {
	var text strings.Builder
	text.WriteString(fmt.Sprintf("%d rounds\noperations: %d pods with claims made, %d deleted\nfaults:", s.rounds, s.created, s.deleted))
	for _, kind := range faultKinds {
		text.WriteString(fmt.Sprintf(" %d x %s;", s.faults[kind], kind))
	}
	return text.String() + fmt.Sprintf("\ndifferences: %d", len(s.differences))
}
