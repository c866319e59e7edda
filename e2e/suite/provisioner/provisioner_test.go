// Package provisioner tests what the provisioner launches, on the rig of package kwok.
package provisioner

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const (
	seeds = 30
	spot  = "g6.4xlarge zone-a spot"
	four  = "g6.12xlarge zone-a on-demand"
)

func seeded(s kwok.Space, seed int) []*corev1.Pod {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	kinds := []string{"one", "one", "two", "three", "small-share", "small-share", "large-share", "seventh", "seventh", "half"}
	var pods []*corev1.Pod
	for i := range 3 + random.IntN(8) {
		pod := s.Pod(fmt.Sprintf("w%d-%d", seed, i), kinds[random.IntN(len(kinds))])
		switch random.IntN(20) {
		case 0:
			pod = s.Pod(pod.Name, "six")
		case 1, 2, 3:
			pod.Spec.NodeSelector[corev1.LabelTopologyZone] = "zone-b"
		case 4, 5:
			pod.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{
				{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: pod.Labels}},
			}}}
		}
		pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse(fmt.Sprint(1 + random.IntN(6)))}
		pods = append(pods, pod)
	}
	return pods
}

func TestProvisioner(t *testing.T) {
	r := kwok.New(t)
	for _, test := range []struct {
		name string
		run  func(kwok.Rig)
	}{
		{"a pod with only a claim", onlyAClaim}, {"Karpenter alone", karpenterAlone}, {"insufficient capacity", insufficientCapacity},
		{"limits", limits}, {"killed", killed}, {"as kube-scheduler", asKubeScheduler}, {"consolidation", consolidation}, {"workloads", workloads},
		{"an ordinary NodePool", ordinaryPool}, {"no machine is left", noMachineLeft}, {"a limit on GPUs", limitOnGPUs},
		{"the layout of a node", layoutOfANode}, {"a ComputeDomain", computeDomain}, {"beside preemption", besidePreemption},
		{"a pod names its model", namedModel}, {"the NodePool is deleted", poolDeleted},
	} {
		t.Run(test.name, func(t *testing.T) {
			own := r
			own.T = t
			test.run(own)
		})
	}
}

func onlyAClaim(r kwok.Rig) {
	const address, leaderProbes, standbyProbes = "127.0.0.1:19402", "127.0.0.1:19405", "127.0.0.1:19406"
	s := r.NewSpace("first")
	leader := r.StartProvisioner(kwok.Direct, "--lease-namespace=default", "--metrics-address="+address, "--health-address="+leaderProbes)
	r.Kubectl("", "wait", "--for=create", "--timeout=3m", "lease/apportion-provisioner")
	r.Kubectl("", "wait", "--for=condition=Ready", "--timeout=3m", "nodepool/first")
	r.StartProvisioner(kwok.Direct, "--lease-namespace=default", "--health-address="+standbyProbes)
	for _, probe := range []string{leaderProbes + "/readyz", leaderProbes + "/healthz", standbyProbes + "/readyz"} {
		r.Until(probe+" passes", func() (bool, any) {
			response, err := http.Get("http://" + probe)
			if err != nil {
				return false, err
			}
			r.Must(response.Body.Close())
			return response.StatusCode == http.StatusOK, response.Status
		})
	}
	pod, start := s.Pod("pod", "one"), time.Now()
	pod.Spec.NodeSelector = nil
	s.Create(pod)
	s.UntilPods(1)
	s.WantNodes(spot)
	for _, e := range [][2]string{{"FailedScheduling", "no nodes"}, {"NodePlanned", "g6.4xlarge, spot in zone-a"}, {"NodeLaunched", ""}, {"Scheduled", ""}} {
		event := s.Event(e[0], e[1])
		r.Logf("%5.2f s %s: %s", cmp.Or(event.EventTime.Time, event.FirstTimestamp.Time).Sub(start).Seconds(), event.Reason, event.Message)
	}
	r.Until("the leader counts the pod", func() (bool, any) {
		response, err := http.Get("http://" + address + "/metrics")
		r.Must(err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		return strings.Contains(string(text), "\napportion_provisioner_bound_pods_total 1\n"), err
	})
	node := s.Pods()[0].Spec.NodeName
	for _, request := range [][2]string{
		{"pod/pod", "spec: {containers: [{name: main, image: other}]}"}, {"pod/pod", "metadata: {labels: {wants: null}}"},
		{"node/" + node, "metadata: {labels: {trusted: much}}"}, {"node/" + node, "spec: {taints: [{key: other, effect: NoExecute}]}"},
	} {
		// As a member of this group it may get objects, which kubectl does first.
		_, err := r.Central.RunKubectl(r.Context(), nil, "patch", "-n", s.Name, "--as", kwok.Account, "--as-group=system:masters", request[0], "-p", request[1])
		if err == nil || !strings.Contains(err.Error(), "the provisioner may change only") {
			r.Errorf("%v: %v", request, err)
		}
	}
	s.DeletePods()
	start = time.Now()
	r.Kubectl("", "wait", "--for=delete", "--timeout=3m", "node/"+node)
	r.Logf("the empty node is gone after %.0f s", time.Since(start).Seconds())

	holder := []string{"get", "lease/apportion-provisioner", "-o=jsonpath={.spec.holderIdentity}"}
	before := r.Kubectl("", holder...)
	r.Must(leader.Stop(os.Interrupt))
	if r.Kubectl("", holder...) == before {
		r.Error("the provisioner has stopped without releasing its Lease")
	}
}

// karpenterAlone is the comparison: all workloads, and no provisioner.
func karpenterAlone(r kwok.Rig) {
	s := r.NewNamespace("alone")
	for seed := range seeds {
		s.Create(seeded(s, seed)...)
	}
	s.UntilPods(0)
	// That this one gets a node shows that Karpenter has seen the others.
	plain := r.NewNamespace("plain")
	plain.Create(plain.Pod("plain", ""))
	plain.UntilPods(1)
	s.UntilPods(0)
	s.WantNodes()
	r.Logf("no NodeClaim for %d pods with claims", len(s.Pods()))
}

func insufficientCapacity(r kwok.Rig) {
	s, plain := r.NewSpace("scarce"), r.NewNamespace("beside")
	r.StartProvisioner(kwok.NoSpot)
	s.Create(s.Pod("pod", "one"))
	plain.Create(plain.Pod("plain", ""))
	s.UntilPods(1)
	plain.UntilPods(1)
	s.WantNodes("g6.4xlarge zone-b on-demand")
	r.Log(s.Event("LaunchFailed", "spot in zone-a").Message)
}

// namedModel has a pod for which an L4 would be cheaper.
func namedModel(r kwok.Rig) {
	s := r.NewSpace("model")
	r.StartProvisioner(kwok.Direct)
	pod := s.Pod("pod", "")
	pod.Annotations = map[string]string{gpurequest.ModelAnnotation: "A100, H100"}
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}
	classes := manifests.DriverClasses("gpu.apportion.dev")
	// This class owns the template, which the garbage collector would delete if the owner were not the cluster's.
	classes[0].UID = types.UID(r.Kubectl("", "get", "deviceclass", classes[0].Name, "-o=jsonpath={.metadata.uid}"))
	installation, err := gpurequest.Find("", classes)
	r.Must(err)
	s.Create(converted(s, installation, pod))
	s.UntilPods(1)
	s.WantNodes("p5.4xlarge zone-a on-demand")
}

func limits(r kwok.Rig) {
	s := r.NewSpace("limited")
	r.Kubectl("", "annotate", "--overwrite", "nodepool/limited", "apportion.dev/limits=gpus=2")
	r.StartProvisioner(kwok.Direct)
	s.Create(s.Pod("a", "one"), s.Pod("b", "one"), s.Pod("c", "one"))
	s.UntilPods(2)
	s.Create(s.Pod("later", "two"))
	s.Event("NoNodePlanned", "the limit of NodePool limited on gpus leaves no room for it")
	s.WantNodes(spot, spot)
	r.Kubectl("", "annotate", "--overwrite", "nodepool/limited", "apportion.dev/limits=gpus=6")
	s.UntilPods(4)
	s.WantNodes(spot, spot, four)
}

// killed lets each provisioner make one write, and kills it before it hears the answer.
func killed(r kwok.Rig) {
	s := r.NewSpace("killed")
	s.Create(s.Pod("a", "three"), s.Pod("b", "one"), s.Pod("c", "one"), s.Pod("d", "half"), s.Pod("e", "seventh"))
	s.UntilPods(0)
	var writes []string
	for !s.Released() || slices.ContainsFunc(s.Pods(), func(pod corev1.Pod) bool { return pod.Spec.NodeName == "" }) {
		var wrote atomic.Pointer[string]
		process := r.StartProvisioner(func(w http.ResponseWriter, request *http.Request, next http.Handler) {
			if request.Method == http.MethodGet || strings.Contains(request.URL.Path, "/events") || strings.Contains(request.URL.Path, "/configmaps") {
				next.ServeHTTP(w, request)
				return
			}
			answer := httptest.NewRecorder()
			next.ServeHTTP(answer, request)
			// A write that changes nothing gives the answer of the one before, and is no step.
			if step := request.Method + " " + answer.Body.String(); answer.Code < 300 && !slices.Contains(writes, step) {
				wrote.Store(&step)
				<-request.Context().Done()
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(answer.Code)
			_, _ = answer.Body.WriteTo(w) // It may be dead.
		})
		r.Until("the provisioner writes", func() (bool, any) { return wrote.Load() != nil, len(writes) })
		r.Must(process.Stop(os.Kill))
		writes = append(writes, *wrote.Load())
	}
	s.WantNodes(spot, four, "p5.4xlarge zone-a on-demand")
	r.Logf("killed %d times", len(writes))
	if made := slices.DeleteFunc(writes, func(w string) bool { return !strings.HasPrefix(w, "POST") }); len(made) != 3 {
		r.Errorf("%d NodeClaims were made, want 3", len(made))
	}
}

// asKubeScheduler sees kube-scheduler do what the planner takes it to do.
func asKubeScheduler(r kwok.Rig) {
	s := r.NewSpace("rules")
	r.StartProvisioner(kwok.Direct, "--extended-resources")
	r.Kubectl("apiVersion: resource.k8s.io/v1\nkind: ResourceClaim\nmetadata: {name: stranded}\nspec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, count: 2}}]}}", "create", "-n", s.Name, "-f", "-")
	r.Kubectl("", "patch", "-n", s.Name, "resourceclaim/stranded", "--subresource=status", "--type=merge", "-p", `status: {allocation: {
		devices: {results: [{request: gpu, driver: gpu.apportion.dev, pool: gone, device: gpu-0}]},
		nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [gone]}]}]}}}`)
	stranded, extended := s.Pod("stranded", ""), s.Pod("extended", "")
	stranded.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: new("stranded")}}
	s.Create(stranded)
	s.UntilPods(1)
	extended.Spec.NodeSelector[corev1.LabelTopologyZone] = "zone-b"
	extended.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("6")}
	s.Create(extended)
	s.UntilPods(2)
	s.WantNodes(four, "p5.48xlarge zone-b on-demand")

	// Two H100 are free for it, but its selector fails on the free L4.
	pod := s.Pod("unguarded", "unguarded")
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	s.Create(pod)
	s.Event("FailedScheduling", "no such key: nvlinkDomain")
	s.Event("NoNodePlanned", "kube-scheduler then tries no other node")
	s.UntilPods(2)
}

// workloads end on the nodes that "apportion simulate" foretells, each pod with its planned neighbours.
func workloads(r kwok.Rig) {
	pods, nodes := 0, 0
	for seed := range seeds {
		passed := r.Run(fmt.Sprint(seed), func(t *testing.T) {
			own := r
			own.T = t
			s := own.NewSpace(fmt.Sprint("w", seed))
			s.Create(seeded(s, seed)...)
			s.UntilPods(0)
			objects, err := live.Read(t.Context(), r.Client)
			s.Must(err)
			objects.InstanceTypes = r.Types
			plan, err := simulate.Make(t.Context(), &objects.Input, simulate.Options{})
			s.Must(err)
			s.StartProvisioner(kwok.Direct) // only now, so that a busy machine cannot split the batch
			s.UntilPods(plan.Totals.Pods)
			nodeOf, want := map[string]string{}, []string{}
			for _, pod := range s.Pods() {
				nodeOf[pod.Name] = pod.Spec.NodeName
			}
			for _, claim := range plan.NodeClaims {
				want = append(want, kwok.Offering(claim.Labels))
				if slices.ContainsFunc(claim.Pods, func(pod simulate.Pod) bool { return nodeOf[pod.Name] != nodeOf[claim.Pods[0].Name] }) {
					t.Errorf("%v were planned for one node, but: %v", claim.Pods, nodeOf)
				}
			}
			s.WantNodes(want...)
			pods, nodes = pods+plan.Totals.Pods, nodes+len(want)
		})
		if !passed {
			return
		}
	}
	r.Logf("%d workloads: %d pods on %d nodes, as planned", seeds, pods, nodes)
}
