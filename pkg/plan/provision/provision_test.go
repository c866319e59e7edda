package provision_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// world has one NodePool, and one instance type of two GPUs: as spot in zone a, or on demand in b.
type world struct {
	*testing.T
	provision.Cluster
	options     provision.Options
	provisioner *provision.Provisioner
	message     string // of the last Event
}

func (w *world) set(object any, text string, values ...any) {
	w.Helper()
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, text, values...), object); err != nil {
		w.Fatal(err)
	}
}

func newWorld(t *testing.T, pods ...string) *world {
	w := &world{T: t}
	w.set(&w.options, `InstanceTypes: [{Name: m, Labels: {node.kubernetes.io/instance-type: [m], generation: ["5"]}, Allocatable: {cpu: 8, memory: 8Gi, pods: 9}, Capacity: {gpus: 2, nodes: 1},
  Templates: [{Driver: d, Slices: [{devices: [{name: g0}, {name: g1}]}]}], Offerings: [{zone: a, capacityType: spot, price: 1}, {zone: b, capacityType: on-demand, price: 2}]}]`)
	w.set(&w.Cluster, `
Now: "2026-07-01T12:00:00Z"
NodePools: [{metadata: {name: pool, uid: pool, labels: {apportion.dev/provision: "true"}}}]
Classes: [{metadata: {name: gpu}, spec: {extendedResourceName: nvidia.com/gpu}}]
ClaimTemplates: [{metadata: {name: one}, spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 1}}]}}}}]`)
	w.restart()
	w.addPods(pods...)
	return w
}

func (w *world) restart() { w.provisioner = provision.New(w.options) }

func (w *world) addPods(names ...string) {
	for _, name := range names {
		pod := &corev1.Pod{}
		w.set(pod, `{metadata: {name: %s, uid: %[1]s}, spec: {resourceClaims: [{name: c, resourceClaimTemplateName: one}]}, status: {conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]}}`, name)
		w.Pods = append(w.Pods, pod)
	}
}

// after lets time pass, follows and plans, and compares the steps.
func (w *world) after(d time.Duration, want ...string) {
	w.Helper()
	w.Now = w.Now.Add(d)
	got := w.apply(w.provisioner.Follow(&w.Cluster))
	own := w.Cluster
	own.Nodes = nil
	for _, node := range w.Nodes {
		own.Nodes = append(own.Nodes, node.DeepCopy())
	}
	steps, err := w.provisioner.Plan(w.Context(), &own)
	if diff := cmp.Diff(want, append(got, w.apply(steps)...)); err != nil || diff != "" {
		w.Fatalf("%v %s\nlast Event: %s", err, diff, w.message)
	}
}

func (w *world) apply(steps []provision.Step) (done []string) {
	for _, s := range steps {
		text := string(s.Event.Reason)
		if s.Untaint != nil {
			s.Untaint.Spec.Taints = slices.DeleteFunc(s.Untaint.Spec.Taints, func(t corev1.Taint) bool { return t.Key == s.Taint })
			text += " untaint " + s.Taint
		}
		switch {
		case s.Create != nil:
			s.Create.CreationTimestamp.Time = w.Now
			w.NodeClaims = append(w.NodeClaims, new(*s.Create))
			text += fmt.Sprint(" ", s.Create.Annotations[provision.PodsAnnotation], " in ", s.Create.Spec.Requirements[len(s.Create.Spec.Requirements)-1].Values[0])
		case s.Nominate != nil:
			w.NodeClaims[0].Annotations = s.Nominate.Annotations
			text += " " + s.Nominate.Annotations[provision.PodsAnnotation]
		case s.Tolerate != nil:
			w.Pods[s.Tolerate.Name[0]-'a'] = s.Tolerate
			text += "admit " + s.Tolerate.Name
		case s.Release != nil:
			delete(s.Release.Labels, provision.ReservedLabel)
		case s.Delete != nil:
			s.Delete.DeletionTimestamp = &metav1.Time{Time: w.Now}
			text += " delete"
		}
		w.provisioner.Done(s)
		done, w.message = append(done, strings.TrimSpace(text)), s.Event.Message
	}
	return done
}

// reach makes conditions of the first NodeClaim true.
func (w *world) reach(conditions ...string) {
	claim := new(*w.NodeClaims[0])
	for _, c := range conditions {
		claim.Status.Conditions = append(claim.Status.Conditions, metav1.Condition{Type: c, Status: metav1.ConditionTrue, LastTransitionTime: metav1.NewTime(w.Now)})
	}
	w.NodeClaims[0] = claim
}

// register gives the first NodeClaim a node that has published one of its GPUs.
func (w *world) register() {
	w.Helper()
	w.reach(karpenterv1.Launched, karpenterv1.Registered)
	w.set(&w.Cluster, `
Nodes: [{metadata: {name: node, labels: {karpenter.sh/nodepool: pool}}, spec: {providerID: id}, status: {allocatable: {pods: 9}, conditions: [{type: Ready, status: "True"}]}}]
Slices: [{spec: {driver: d, nodeName: node, pool: {name: node, resourceSliceCount: 1}, devices: [{name: g0}]}}]`)
	claim := w.NodeClaims[0]
	claim.Status.ProviderID, w.Nodes[0].CreationTimestamp.Time, w.Nodes[0].Spec.Taints = "id", w.Now, slices.Concat(claim.Spec.Taints, claim.Spec.StartupTaints)
	w.after(0, "NodeLaunched")
}

func (w *world) initialize() {
	w.Helper()
	w.register()
	w.Slices[0].Spec.Devices = []resourceapi.Device{{Name: "g0"}, {Name: "g1"}}
	w.after(0, "untaint apportion.dev/slices-pending")
	w.reach(karpenterv1.Initialized)
	w.after(0, "admit a")
}

const released = "NodeReleased untaint apportion.dev/reserved"

func TestTheWayOfPodsToTheirNode(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.restart()
	w.after(0)
	w.addPods("b", "c")
	w.after(0, "NodeAwaited a,b", "NodePlanned c in a")
	w.initialize()
	w.after(time.Second)
	w.Pods[0].Spec.NodeName = "node"
	w.after(0, "admit b")
	w.Pods[1].Spec.NodeName = "node"
	w.after(0) // c would stray here from its own node
	w.Pods[2].Spec.NodeName = "other"
	w.after(0, released)
}

func TestOnlyAnUnschedulablePodGetsANode(t *testing.T) {
	// Volcano says Schedulable of a pod that fits, and waits for the rest of its gang.
	for _, reason := range []string{"SchedulingGated", "SchedulerError", "Schedulable", ""} {
		t.Run(reason, func(t *testing.T) {
			w := newWorld(t, "a")
			w.Pods[0].Status.Conditions[0].Reason = reason
			w.after(0)
			w.Pods[0].Status.Conditions[0].Reason = "Unschedulable"
			w.after(time.Second, "NodePlanned a in a")
		})
	}
}

func TestAFailureLeadsToTheNextOffering(t *testing.T) {
	const next = "NodePlanned a,b in b"
	for name, fail := range map[string]func(*world){
		"deleted before it was seen": func(w *world) { w.NodeClaims = nil; w.after(0, "LaunchFailed", next) },
		"the provider refuses": func(w *world) {
			w.set(w.NodeClaims[0], "status: {conditions: [{type: Launched, status: Unknown, reason: SpotQuotaExceeded}]}")
			w.after(0, "LaunchFailed delete", next)
		},
		"the provider keeps failing": func(w *world) {
			w.set(w.NodeClaims[0], "status: {conditions: [{type: Launched, status: Unknown, reason: CreateInstanceFailed}]}")
			w.after(0)
			w.after(59 * time.Second)
			w.after(time.Second, "LaunchFailed delete", next)
		},
		"a GPU is missing": func(w *world) {
			w.register()
			w.after(15 * time.Minute)
			w.after(time.Second, "NodeNotReady delete", next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "a", "b")
			w.after(0, "NodePlanned a,b in a")
			fail(w)
			w.NodeClaims, w.Nodes = nil, nil
			w.after(time.Minute, "LaunchFailed", "NoNodePlanned", "NoNodePlanned")
			w.after(119 * time.Second)
			w.after(time.Second, "NodePlanned a,b in a")
		})
	}
}

func TestAPodThatIsNeverBoundGetsEverFewerNodesAndBlocksNobody(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	for _, pause := range []time.Duration{3 * time.Minute, 12 * time.Minute} {
		w.initialize()
		w.after(2*time.Minute, "NodeNotUsed delete")
		w.after(pause - time.Second)
		w.after(time.Second, "NodePlanned a in a")
		if w.NodeClaims[0].Name == w.NodeClaims[1].Name {
			t.Fatal("it has the name of the NodeClaim that is being deleted")
		}
		w.NodeClaims, w.Pods[0].Spec.Tolerations = w.NodeClaims[1:], nil
	}
	w.initialize()
	w.addPods("b")
	w.after(2*time.Minute, "NodeNotUsed delete", "NodePlanned b in a")
}

func TestANodeStaysWhileItsPodsVolumeIsBound(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.after(0, "NodePlanned a,b in a")
	w.initialize()
	w.Pods[0].Status.NominatedNodeName = "node"
	w.after(20*time.Second, "admit b")
	w.after(10 * time.Minute)
}

func TestTwoOfferingsWhoseNodesNeverComeAreNotTriedForever(t *testing.T) {
	w := newWorld(t, "a")
	w.after(0, "NodePlanned a in a")
	w.reach(karpenterv1.Launched)
	w.after(16*time.Minute, "NodeLaunched", "NodeNotReady delete", "NodePlanned a in b")
	for _, pause := range []time.Duration{12 * time.Minute, 48 * time.Minute, 3 * time.Hour, 3 * time.Hour} {
		w.NodeClaims = w.NodeClaims[1:]
		w.reach(karpenterv1.Launched)
		w.after(16*time.Minute, "NodeLaunched", "NodeNotReady delete")
		w.after(pause - time.Second)
		w.after(time.Second, "NodePlanned a in a")
	}
}

func TestAPodThatNeedsNoGPUDoesNotUseUpThePoolsLimit(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.set(w.NodePools[0], "spec: {limits: {nodes: 1}}")
	w.set(&w.Claims, "[{metadata: {name: empty}}]")
	w.set(w.Pods[0], "spec: {nodeSelector: {topology.kubernetes.io/zone: b}, resourceClaims: [{resourceClaimName: empty, resourceClaimTemplateName: null}]}")
	w.after(0, "NodePlanned b in a", "NoNodePlanned")
}

func TestPodsThatAskForStorageKeepTheirGPUsOnANodeUnderWay(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.set(w.Pods[0], "spec: {containers: [{resources: {requests: {ephemeral-storage: 1Gi}}}]}")
	w.after(0, "NodePlanned a,b in a")
	w.addPods("c")
	w.after(0, "NodePlanned c in a")
}

func TestNoPodWaitsForSomebodyElsesNodeWithoutTheDriver(t *testing.T) {
	w := newWorld(t, "a")
	w.set(&w.Nodes, "[{metadata: {name: other, labels: {node.kubernetes.io/instance-type: m}}, status: {allocatable: {pods: 9}}}]")
	w.after(0, "NodePlanned a in a")
}

func TestAPodDoesNotWaitOutALongGracePeriodAndMayPreempt(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.set(&w.Cluster, `
Nodes: [{metadata: {name: node}, spec: {taints: [{key: apportion.dev/dra-only, effect: NoSchedule}]}, status: {allocatable: {pods: 1}}}]
Slices: [{spec: {driver: d, nodeName: node, pool: {name: node, resourceSliceCount: 1}, devices: [{name: g0}]}}]
NodePools: [{spec: {limits: {nodes: 0}}}]`)
	w.set(w.Pods[1], `{metadata: {deletionTimestamp: "2026-07-01T13:00:00Z"}, spec: {nodeName: node}}`)
	w.after(0, "NoNodePlanned", "admit a")
}

func TestNodePools(t *testing.T) {
	requiring := func(r string) string { return "spec: {template: {spec: {requirements: [" + r + "]}}}" }
	for pool, want := range map[string][]string{
		requiring("{key: karpenter.sh/capacity-type, operator: NotIn, values: [spot]}"):         {"NodePlanned a in b"},
		requiring(`{key: generation, operator: Gte, values: ["5"]}`):                            {"NodePlanned a in a"},
		requiring(`{key: generation, operator: Gt, values: ["5"]}`):                             {"Misconfigured", "NoNodePlanned"},
		"spec: {template: {spec: {taints: [{key: other, effect: NoSchedule}]}}}":                {"NoNodePlanned"},
		"spec: {limits: {nvidia.com/gpu: 1}}":                                                   {"NoNodePlanned"},
		"{spec: {limits: {nodes: 0}}, metadata: {annotations: {apportion.dev/limits: gpus=2}}}": {"NodePlanned a in a"},
		"metadata: {annotations: {apportion.dev/limits: gpu=2}}":                                {"Misconfigured", "NoNodePlanned"},
		`metadata: {labels: {apportion.dev/provision: "false"}}`:                                {"NoNodePlanned"},
	} {
		t.Run(pool, func(t *testing.T) {
			w := newWorld(t, "a")
			w.set(w.NodePools[0], "%s", pool)
			w.after(0, want...)
		})
	}
}

func TestAReservationIsUsedUpAcrossPlans(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.options.InstanceTypes[0].Offerings[1] = simulate.Offering{Zone: "b", CapacityType: "reserved", Reservation: "r", Count: new(1), Price: new(0.0)}
	w.after(0, "NodePlanned a,b in b")
	w.addPods("c")
	w.after(0, "NodePlanned c in a")
}

func TestExtendedResourcesAreKarpentersUnlessAskedFor(t *testing.T) {
	w := newWorld(t, "a")
	w.set(w.Pods[0], "spec: {resourceClaims: null, containers: [{resources: {requests: {cpu: 3, nvidia.com/gpu: 1, example.com/efa: 1}}}]}")
	w.set(&w.options.InstanceTypes[0].Allocatable, "example.com/efa: 4")
	w.after(0)
	w.options.ExtendedResources = true
	w.restart()
	w.after(0, "NodePlanned a in a")
	var want corev1.ResourceList
	w.set(&want, "{cpu: 3, memory: 0, pods: 1, example.com/efa: 1}")
	if diff := cmp.Diff(want, w.NodeClaims[0].Spec.Resources.Requests); diff != "" {
		t.Error(diff)
	}
}

func TestKarpenterServingClaimsItselfIsToldOnce(t *testing.T) {
	w := newWorld(t)
	w.set(&w.NodeClaims, "[{metadata: {annotations: {karpenter.sh/requested-dra-drivers: d}}}]")
	w.after(0, "Misconfigured")
	w.after(0)
}

func TestConsolidationKeepsAgeAndBudgets(t *testing.T) {
	w := newWorld(t, "a")
	w.options.Consolidate, w.options.ConsolidateAfter = true, time.Hour
	w.restart()
	w.set(w.NodePools[0], `spec: {disruption: {budgets: [{nodes: 10%%}, {nodes: "0", reasons: [Drifted]}, {nodes: "0", schedule: "0 13 * * *", duration: 30m}, {nodes: "5"}]}}`)
	w.after(0, "NodePlanned a in a")
	w.initialize()
	w.Pods = nil
	w.after(0, released)

	// A pod without a GPU runs on the node, and fits on another.
	var pod corev1.Pod
	var other corev1.Node
	w.set(&pod, `{metadata: {namespace: default, name: web, uid: web, ownerReferences: [{kind: ReplicaSet, controller: true}]}, spec: {nodeName: %s}}`, w.Nodes[0].Name)
	w.set(&other, `{metadata: {name: other}, status: {allocatable: {pods: 1}, conditions: [{type: Ready, status: "True"}]}}`)
	w.Nodes = append(w.Nodes, &other)
	w.Pods = []*corev1.Pod{&pod}
	w.after(59 * time.Minute)
	w.after(30 * time.Minute)

	w.Pods = nil
	w.after(time.Minute) // An empty node is Karpenter's.
	w.Pods = []*corev1.Pod{&pod}
	other.Labels = map[string]string{"karpenter.sh/nodepool": "cpus"}
	w.after(time.Minute) // The pod would keep an empty node without GPUs from being removed.
	other.Labels = nil
	w.after(time.Minute, "NodeConsolidated delete")
}

func TestABatchEndsAfterAQuietSecondOrTenBusyOnes(t *testing.T) {
	w := newWorld(t)
	if next := w.provisioner.NextPlan(w.Now, nil); !next.IsZero() {
		t.Errorf("a plan is due at %v without pods", next)
	}
	for _, step := range [][2]time.Duration{{0, 1000}, {500, 1500}, {9500, 10000}} {
		w.addPods(fmt.Sprint("p", len(w.Pods)))
		if got := w.provisioner.NextPlan(w.Now.Add(step[0]*time.Millisecond), w.Pods).Sub(w.Now); got != step[1]*time.Millisecond {
			t.Errorf("%d: due after %v", step, got)
		}
	}
}

func TestTheManualExplainsEveryReason(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/events.md")
	for _, reason := range slices.Concat(provision.NormalReasons, provision.WarningReasons) {
		if !strings.Contains(string(manual), "| `"+string(reason)+"` |") {
			t.Errorf("%s is missing (%v)", reason, err)
		}
	}
}

func TestAPodWithASchedulerErrorIsToldWhatNoNodeWouldMend(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.Pods[0].Status.Conditions[0].Reason = "SchedulerError"
	w.Pods[0].Spec.NodeSelector = map[string]string{"no": "such"}
	w.after(0, "NodePlanned b in a", "NoNodePlanned")
	if !strings.Contains(w.message, "label no") {
		t.Errorf("the Event says %q", w.message)
	}
	w.after(time.Second)
}

func TestTheClaimOfABorrowerThatGetsNoNodeIsOutsideTheGuarantee(t *testing.T) {
	for class, want := range map[string]string{"borrowed": "NodePlanned a in a", "owned": "NoNodePlanned"} {
		t.Run(class, func(t *testing.T) {
			w := newWorld(t, "a", "other")
			w.Classes[0].Annotations = map[string]string{"apportion.dev/requests": `{"largestGPU": "80Gi"}`}
			w.set(&w.Classes[0].Spec.Selectors, `[{cel: {expression: 'device.driver == "gpu"'}}]`)
			w.options.InstanceTypes[0].Templates[0].Driver = "gpu"
			w.restart()
			w.set(&w.Quotas, `[{metadata: {name: guarantee}, status: {used: {limits.apportion.dev/gpu-memory: "0"}},
  spec: {hard: {limits.apportion.dev/gpu-memory: 80Gi}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: NotIn, values: [borrowed]}]}}}]`)
			w.set(&w.Claims, `[{metadata: {name: other-c, uid: other-c, ownerReferences: [{kind: Pod, name: other, uid: other, controller: true}]}}]`)
			w.Claims[0].Spec = w.ClaimTemplates[0].Spec.Spec
			w.Pods[0].CreationTimestamp.Time = w.Now
			w.Pods[1].Spec.PriorityClassName = class
			w.Pods[1].Status.Conditions = nil

			w.after(0, want)
		})
	}
}
