// Package filters compares the planner's rules for topology spread, affinity between pods, volumes
// and host ports with kube-scheduler's own plugins, on generated clusters.
package filters

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/apis/config"
	schedulercache "k8s.io/kubernetes/pkg/scheduler/backend/cache"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/feature"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/interpodaffinity"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/nodeaffinity"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/nodeports"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/nodevolumelimits"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/podtopologyspread"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/tainttoleration"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/volumebinding"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/volumezone"
	frameworkruntime "k8s.io/kubernetes/pkg/scheduler/framework/runtime"
	"k8s.io/kubernetes/pkg/scheduler/metrics"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/simulate"
)

const zone, host = corev1.LabelTopologyZone, corev1.LabelHostname

// generator writes a cluster in YAML.
type generator struct{ *rand.Rand }

func (g generator) oneOf(all ...string) string { return all[g.IntN(len(all))] }

// rarely is a field with its comma, one time in n.
func (g generator) rarely(n int, field string) string {
	if g.IntN(n) > 0 {
		return ""
	}
	return field + ", "
}

func list(n int, item func(int) string) string {
	var items []string
	for i := range n {
		items = append(items, "{"+item(i)+"}")
	}
	return "[" + strings.Join(items, ",\n ") + "]"
}

func (g generator) selector() string {
	return "labelSelector: " + g.oneOf("{matchLabels: {app: p}}", "{matchLabels: {app: p}}", "{matchLabels: {app: q}}", "{matchExpressions: [{key: app, operator: Exists}]}", "{}", "null")
}

func (g generator) terms() string {
	return "{requiredDuringSchedulingIgnoredDuringExecution: " + list(1+g.IntN(2), func(int) string {
		return g.rarely(5, "namespaces: [other]") + g.rarely(4, "namespaceSelector: "+g.oneOf("{}", "{matchLabels: {team: b}}")) + g.selector() + ", topologyKey: " + g.oneOf(zone, host)
	}) + "}"
}

func (g generator) pod(name, node string) string {
	meta, spec := "name: "+name+", uid: "+name+", labels: {app: "+g.oneOf("p", "p", "q")+", rev: "+g.oneOf("r", "s")+"}", ""
	namespace := g.oneOf("own", "own", "own", "other")
	if namespace == "own" {
		spec = g.rarely(3, "volumes: "+list(1+g.IntN(2), func(int) string { return fmt.Sprintf("persistentVolumeClaim: {claimName: v%d}", g.IntN(4)) }))
	}
	spec += "containers: [{" + g.rarely(6, "ports: [{"+g.rarely(2, "hostIP: 10.0.0."+g.oneOf("1", "2"))+g.rarely(3, "protocol: UDP")+"hostPort: 80}]") + "}], "
	if node != "" {
		meta = g.rarely(10, `deletionTimestamp: "2026-01-01T00:00:00Z"`) + meta
		spec += g.rarely(15, "affinity: {podAntiAffinity: "+g.terms()+"}") + "nodeName: " + node
	} else {
		first := g.IntN(2)
		spec += "affinity: {" + g.rarely(5, "podAffinity: "+g.terms()) + g.rarely(5, "podAntiAffinity: "+g.terms()) + "}, " + g.rarely(6, "nodeSelector: {disk: fast}") +
			"topologySpreadConstraints: " + list(g.IntN(3), func(i int) string {
			return g.rarely(5, "minDomains: 3") + g.rarely(4, "nodeAffinityPolicy: Ignore") + g.rarely(3, "nodeTaintsPolicy: Honor") + g.rarely(5, "matchLabelKeys: [rev]") + g.selector() +
				fmt.Sprintf(", maxSkew: %d, topologyKey: %s, whenUnsatisfiable: %s", 1+g.IntN(2), []string{zone, host}[(first+i)%2], g.oneOf("DoNotSchedule", "DoNotSchedule", "ScheduleAnyway"))
		})
	}
	return "metadata: {" + meta + ", namespace: " + namespace + "}, spec: {" + spec + "}"
}

// cluster has five nodes, and some pods; the first pod is pending.
func (g generator) cluster() string {
	return "Namespaces: [{metadata: {name: own}}, {metadata: {name: other, labels: {team: b}}}]" +
		"\nNodes: " + list(5, func(i int) string {
		return fmt.Sprintf("metadata: {name: n%d, labels: {%s: n%[1]d, %[3]s, disk: %s}}, spec: {%s}, status: {allocatable: {pods: 110}}",
			i, host, g.oneOf(zone+": a", zone+": a", zone+": b", zone+": b", zone+": c", "zoneless: node"), g.oneOf("fast", "fast", "slow"), g.rarely(10, "taints: [{key: k, effect: NoSchedule}]"))
	}) + "\nCSINodes: " + list(4, func(i int) string {
		return fmt.Sprintf("metadata: {name: n%d}, spec: {drivers: [{name: disk, allocatable: {count: %d}}]}", i, 1+g.IntN(2))
	}) + "\nStorageClasses: [{metadata: {name: late}, provisioner: disk, " + g.rarely(2, "allowedTopologies: [{matchLabelExpressions: [{key: "+zone+", values: [a, c]}]}]") +
		"volumeBindingMode: " + g.oneOf("WaitForFirstConsumer", "WaitForFirstConsumer", "Immediate") + "}]" +
		"\nVolumes: " + list(3, func(i int) string {
		return fmt.Sprintf("metadata: {%sname: v%d}, spec: {%scsi: {driver: disk, volumeHandle: v%[2]d}}", g.rarely(4, "labels: {"+zone+": "+g.oneOf("a", "a__b")+"}"), i,
			g.rarely(4, "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: "+zone+", operator: In, values: [b]}]}]}}"))
	}) + "\nVolumeClaims: " + list(4, func(i int) string {
		if i == 3 {
			return "metadata: {namespace: own, name: v3}, spec: {storageClassName: late}, status: {phase: Pending}"
		}
		return fmt.Sprintf("metadata: {namespace: own, name: v%d, annotations: {pv.kubernetes.io/bind-completed: done}}, spec: {volumeName: v%[1]d}, status: {phase: Bound}", i)
	}) + "\nPods: " + list(1+g.IntN(10), func(i int) string {
		if i == 0 {
			return g.pod("pending", "")
		}
		return g.pod(fmt.Sprint("p", i), fmt.Sprint("n", g.IntN(5)))
	})
}

func fill[T any](informer cache.SharedIndexInformer, objects []T) (err error) {
	for _, object := range objects {
		err = errors.Join(err, informer.GetStore().Add(object))
	}
	return err
}

// refusals names the plugins that keep the first pod from each node.
func refusals(ctx context.Context, in *simulate.Input) (map[string][]string, error) {
	// Informers are filled by hand and never started, so the client is not used.
	factory, snapshot := informers.NewSharedInformerFactory(&kubernetes.Clientset{}, 0), schedulercache.NewSnapshot(in.Pods[1:], in.Nodes)
	core, storage := factory.Core().V1(), factory.Storage().V1()
	handle, err := frameworkruntime.NewFramework(ctx, nil, nil, frameworkruntime.WithInformerFactory(factory), frameworkruntime.WithSnapshotSharedLister(snapshot),
		frameworkruntime.WithSharedCSIManager(nodevolumelimits.NewCSIManager(storage.CSINodes().Lister())))
	if err != nil {
		return nil, err
	}
	var plugins []fwk.Plugin
	add := func(p fwk.Plugin, failed error) { plugins, err = append(plugins, p), errors.Join(err, failed) }
	features := feature.NewSchedulerFeaturesFromGates(utilfeature.DefaultFeatureGate)
	features.EnableStorageCapacityScoring = false
	add(podtopologyspread.New(ctx, &config.PodTopologySpreadArgs{DefaultingType: config.ListDefaulting}, handle, features))
	add(interpodaffinity.New(ctx, &config.InterPodAffinityArgs{}, handle, features))
	add(nodeaffinity.New(ctx, &config.NodeAffinityArgs{}, handle, features))
	add(volumebinding.New(ctx, &config.VolumeBindingArgs{}, handle, features))
	add(volumezone.New(ctx, nil, handle, features))
	add(nodevolumelimits.NewCSI(ctx, nil, handle, features))
	add(nodeports.New(ctx, nil, handle, features))
	add(tainttoleration.New(ctx, nil, handle, features))
	nodes, listErr := snapshot.List()
	if err := errors.Join(err, listErr, fill(core.Namespaces().Informer(), in.Namespaces), fill(core.PersistentVolumes().Informer(), in.Volumes),
		fill(core.PersistentVolumeClaims().Informer(), in.VolumeClaims), fill(storage.StorageClasses().Informer(), in.StorageClasses), fill(storage.CSINodes().Informer(), in.CSINodes)); err != nil {
		return nil, err
	}
	refused, state := map[string][]string{}, framework.NewCycleState()
	for _, plugin := range plugins {
		var early *fwk.Status
		if p, has := plugin.(fwk.PreFilterPlugin); has {
			_, early = p.PreFilter(ctx, state, in.Pods[0], nodes)
		}
		for _, node := range nodes {
			status := early
			if early.IsSuccess() {
				status = plugin.(fwk.FilterPlugin).Filter(ctx, state, in.Pods[0], node)
			}
			if status.Code() == fwk.Error {
				return nil, status.AsError()
			}
			if status.IsRejected() {
				refused[node.Node().Name] = append(refused[node.Node().Name], plugin.Name())
			}
		}
	}
	return refused, nil
}

func TestNodesAreRefusedAsByKubeSchedulersPlugins(t *testing.T) {
	metrics.Register()
	decisive := map[string]int{}
	for seed := range uint64(3000) {
		text, in := generator{rand.New(rand.NewPCG(seed, 0))}.cluster(), &simulate.Input{}
		if err := yaml.UnmarshalStrict([]byte(text), in); err != nil {
			t.Fatalf("%v:\n%s", err, text)
		}
		refused, theirErr := refusals(t.Context(), in)
		ours, err := simulate.Explain(t.Context(), in, simulate.Options{KeepTerminating: true}, in.Pods[0])
		if err := errors.Join(theirErr, err); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for i, node := range in.Nodes {
			by := refused[node.Name]
			if fits := ours[0].Reason == "" && ours[0].Nodes[i].Fits; fits != (len(by) == 0) {
				t.Fatalf("seed %d: %s is refused by %v, but the planner says %+v\n%s", seed, node.Name, by, ours[0], text)
			}
			if len(by) < 2 {
				decisive[fmt.Sprint(by)]++
			}
		}
	}
	if t.Logf("nodes by the one plugin that refuses them: %v", decisive); len(decisive) != 9 {
		t.Error("not each of the eight plugins has decided alone, or no node was ever accepted")
	}
}
