package autoscaler

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"sigs.k8s.io/cluster-autoscaler/pkg/estimator"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/clustersnapshot/predicate"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/clustersnapshot/store"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/dynamicresources/provider"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/framework"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/options"
	"sigs.k8s.io/cluster-autoscaler/pkg/simulator/utilization"
	"sigs.k8s.io/cluster-autoscaler/pkg/utils/taints"

	"apportion.dev/apportion/e2e/internal/shell"
)

// loop is what cluster-autoscaler's packages make of the cluster at one moment.
type loop struct {
	shell.Rig
	snapshot *predicate.PredicateSnapshot
	pending  []*corev1.Pod
}

func look(r shell.Rig) loop {
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	factory := informers.NewSharedInformerFactory(r.Client, 0)
	handle, err := framework.NewHandle(ctx, factory, nil, true, false)
	r.Must(err)
	dra := provider.NewProviderFromInformers(factory)
	nodeLister := factory.Core().V1().Nodes().Lister()
	podLister := factory.Core().V1().Pods().Lister()
	factory.Start(ctx.Done())
	factory.WaitForCacheSync(ctx.Done())

	devices, err := dra.Snapshot()
	nodes, nodesErr := nodeLister.List(labels.Everything())
	pods, podsErr := podLister.Pods("default").List(labels.Everything())
	r.Must(errors.Join(err, nodesErr, podsErr))

	l := loop{Rig: r, snapshot: predicate.NewPredicateSnapshot(store.NewDeltaSnapshotStore(), handle, true, 1, false, 0)}
	l.pending = slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" })
	bound := slices.DeleteFunc(pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == "" })
	r.Must(l.snapshot.SetClusterState(ctx, nodes, bound, devices, nil))
	return l
}

// removes adds the annotation and the default threshold of the autoscaler's package eligibility.
func (l loop) removes(node string) bool {
	info, err := l.snapshot.GetNodeInfo(node)
	l.Must(err)
	used, err := utilization.Calculate(l.Context(), info, false, false, true, nil, time.Now())
	if err != nil {
		// The autoscaler keeps such a node. A pool is incomplete while its slices are written.
		l.Log(err)
		return false
	}

	removal := simulator.NewRemovalSimulator(nil, l.snapshot, options.NodeDeleteOptions{}, nil, false)
	_, stays := removal.SimulateNodeRemoval(l.Context(), node, map[string]bool{"a": true, "b": true}, time.Now(), nil)
	return info.Node().Annotations[noScaleDown] != "true" && used.Utilization <= 0.5 && stays == nil
}

// adds returns how many copies of node b the pending pods get.
func (l loop) adds() int {
	info, err := l.snapshot.GetNodeInfo("b")
	l.Must(err)
	template, templateErr := simulator.SanitizedTemplateNodeInfoFromNodeInfo(l.Context(), info, "gpu", nil, false, taints.TaintConfig{})
	l.Must(templateErr)

	packer := estimator.NewBinpackingNodeEstimator(l.snapshot, estimator.NewThresholdBasedEstimationLimiter(nil), estimator.NewDecreasingPodOrderer(), nil, nil, false)
	nodes, _ := packer.Estimate(l.Context(), []estimator.PodEquivalenceGroup{{Pods: l.pending}}, template, nil)
	return nodes
}
