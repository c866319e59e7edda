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

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
)

const (
	seeds = 30
	spot  = "g6.4xlarge zone-a spot"
	four  = "g6.12xlarge zone-a on-demand"
)

func requests() map[string]resourceapi.ExactDeviceRequest {
	gpus := func(count int64) resourceapi.ExactDeviceRequest {
		return resourceapi.ExactDeviceRequest{DeviceClassName: workload.GPUClass, Count: count}
	}
	return map[string]resourceapi.ExactDeviceRequest{
		"one": gpus(1), "two": gpus(2), "three": gpus(3), "six": gpus(6),
		"small-share": workload.ShareOf("7Gi", "true"), "large-share": workload.ShareOf("15Gi", "true"),
		"seventh": workload.PartitionOf("1g.10gb", "true"), "half": workload.PartitionOf("3g.40gb", "true"),
		// Only GPUs with NVLink have the attribute.
		"unguarded": workload.WholeOf(`device.attributes["gpu.apportion.dev"].nvlinkDomain != ""`),
	}
}

func (s space) seeded(seed int) []*corev1.Pod {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	kinds := []string{"one", "one", "two", "three", "small-share", "small-share", "large-share", "seventh", "seventh", "half"}
	var pods []*corev1.Pod
	for i := range 3 + random.IntN(8) {
		pod := s.pod(fmt.Sprintf("w%d-%d", seed, i), kinds[random.IntN(len(kinds))])
		switch random.IntN(20) {
		case 0:
			pod = s.pod(pod.Name, "six")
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
	r := newRig(t)
	for _, test := range []struct {
		name string
		run  func(rig)
	}{
		{"a pod with only a claim", onlyAClaim}, {"Karpenter alone", karpenterAlone}, {"insufficient capacity", insufficientCapacity},
		{"limits", limits}, {"killed", killed}, {"as kube-scheduler", asKubeScheduler}, {"consolidation", consolidation}, {"workloads", workloads},
	} {
		t.Run(test.name, func(t *testing.T) {
			own := r
			own.T = t
			test.run(own)
		})
	}
}

func onlyAClaim(r rig) {
	const address, leaderProbes, standbyProbes = "127.0.0.1:19402", "127.0.0.1:19405", "127.0.0.1:19406"
	s := r.newSpace("first")
	leader := r.startProvisioner(direct, "--lease-namespace=default", "--metrics-address="+address, "--health-address="+leaderProbes)
	r.kubectl("", "wait", "--for=create", "--timeout=3m", "lease/apportion-provisioner")
	r.kubectl("", "wait", "--for=condition=Ready", "--timeout=3m", "nodepool/first")
	r.startProvisioner(direct, "--lease-namespace=default", "--health-address="+standbyProbes)
	for _, probe := range []string{leaderProbes + "/readyz", leaderProbes + "/healthz", standbyProbes + "/readyz"} {
		r.until(probe+" passes", func() (bool, any) {
			response, err := http.Get("http://" + probe)
			if err != nil {
				return false, err
			}
			r.must(response.Body.Close())
			return response.StatusCode == http.StatusOK, response.Status
		})
	}
	pod, start := s.pod("pod", "one"), time.Now()
	pod.Spec.NodeSelector = nil
	s.create(pod)
	s.untilPods(1)
	s.wantNodes(spot)
	for _, e := range [][2]string{{"FailedScheduling", "no nodes"}, {"NodePlanned", "g6.4xlarge, spot in zone-a"}, {"NodeLaunched", ""}, {"Scheduled", ""}} {
		event := s.event(e[0], e[1])
		r.Logf("%5.2f s %s: %s", cmp.Or(event.EventTime.Time, event.FirstTimestamp.Time).Sub(start).Seconds(), event.Reason, event.Message)
	}
	r.until("the leader counts the pod", func() (bool, any) {
		response, err := http.Get("http://" + address + "/metrics")
		r.must(err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		return strings.Contains(string(text), "\napportion_provisioner_bound_pods_total 1\n"), err
	})
	node := s.pods()[0].Spec.NodeName
	for _, request := range [][2]string{
		{"pod/pod", "spec: {containers: [{name: main, image: other}]}"}, {"pod/pod", "metadata: {labels: {wants: null}}"},
		{"node/" + node, "metadata: {labels: {trusted: much}}"}, {"node/" + node, "spec: {taints: [{key: other, effect: NoExecute}]}"},
	} {
		// As a member of this group it may get objects, which kubectl does first.
		_, err := r.central.RunKubectl(r.Context(), nil, "patch", "-n", s.name, "--as", account, "--as-group=system:masters", request[0], "-p", request[1])
		if err == nil || !strings.Contains(err.Error(), "the provisioner may change only") {
			r.Errorf("%v: %v", request, err)
		}
	}
	s.deletePods()
	start = time.Now()
	r.kubectl("", "wait", "--for=delete", "--timeout=3m", "node/"+node)
	r.Logf("the empty node is gone after %.0f s", time.Since(start).Seconds())

	holder := []string{"get", "lease/apportion-provisioner", "-o=jsonpath={.spec.holderIdentity}"}
	before := r.kubectl("", holder...)
	r.must(leader.Stop(os.Interrupt))
	if r.kubectl("", holder...) == before {
		r.Error("the provisioner has stopped without releasing its Lease")
	}
}

// karpenterAlone is the comparison: all workloads, and no provisioner.
func karpenterAlone(r rig) {
	s := r.newNamespace("alone")
	for seed := range seeds {
		s.create(s.seeded(seed)...)
	}
	s.untilPods(0)
	// That this one gets a node shows that Karpenter has seen the others.
	plain := r.newNamespace("plain")
	plain.create(plain.pod("plain", ""))
	plain.untilPods(1)
	s.untilPods(0)
	s.wantNodes()
	r.Logf("no NodeClaim for %d pods with claims", len(s.pods()))
}

func insufficientCapacity(r rig) {
	s, plain := r.newSpace("scarce"), r.newNamespace("beside")
	r.startProvisioner(noSpot)
	s.create(s.pod("pod", "one"))
	plain.create(plain.pod("plain", ""))
	s.untilPods(1)
	plain.untilPods(1)
	s.wantNodes("g6.4xlarge zone-b on-demand")
	r.Log(s.event("LaunchFailed", "spot in zone-a").Message)
}

func limits(r rig) {
	s := r.newSpace("limited")
	r.kubectl("", "annotate", "--overwrite", "nodepool/limited", "apportion.dev/limits=gpus=2")
	r.startProvisioner(direct)
	s.create(s.pod("a", "one"), s.pod("b", "one"), s.pod("c", "one"))
	s.untilPods(2)
	s.create(s.pod("later", "two"))
	s.event("NoNodePlanned", "the limit of NodePool limited on gpus leaves no room for it")
	s.wantNodes(spot, spot)
	r.kubectl("", "annotate", "--overwrite", "nodepool/limited", "apportion.dev/limits=gpus=6")
	s.untilPods(4)
	s.wantNodes(spot, spot, four)
}

// killed lets each provisioner make one write, and kills it before it hears the answer.
func killed(r rig) {
	s := r.newSpace("killed")
	s.create(s.pod("a", "three"), s.pod("b", "one"), s.pod("c", "one"), s.pod("d", "half"), s.pod("e", "seventh"))
	s.untilPods(0)
	var writes []string
	for !s.released() || slices.ContainsFunc(s.pods(), func(pod corev1.Pod) bool { return pod.Spec.NodeName == "" }) {
		var wrote atomic.Pointer[string]
		process := r.startProvisioner(func(w http.ResponseWriter, request *http.Request, next http.Handler) {
			if request.Method == http.MethodGet || strings.Contains(request.URL.Path, "/events") {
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
		r.until("the provisioner writes", func() (bool, any) { return wrote.Load() != nil, len(writes) })
		r.must(process.Stop(os.Kill))
		writes = append(writes, *wrote.Load())
	}
	s.wantNodes(spot, four, "p5.4xlarge zone-a on-demand")
	r.Logf("killed %d times", len(writes))
	if made := slices.DeleteFunc(writes, func(w string) bool { return !strings.HasPrefix(w, "POST") }); len(made) != 3 {
		r.Errorf("%d NodeClaims were made, want 3", len(made))
	}
}

// asKubeScheduler sees kube-scheduler do what the planner takes it to do.
func asKubeScheduler(r rig) {
	s := r.newSpace("rules")
	r.startProvisioner(direct, "--extended-resources")
	r.kubectl("apiVersion: resource.k8s.io/v1\nkind: ResourceClaim\nmetadata: {name: stranded}\nspec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, count: 2}}]}}", "create", "-n", s.name, "-f", "-")
	r.kubectl("", "patch", "-n", s.name, "resourceclaim/stranded", "--subresource=status", "--type=merge", "-p", `status: {allocation: {
		devices: {results: [{request: gpu, driver: gpu.apportion.dev, pool: gone, device: gpu-0}]},
		nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [gone]}]}]}}}`)
	stranded, extended := s.pod("stranded", ""), s.pod("extended", "")
	stranded.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: new("stranded")}}
	s.create(stranded)
	s.untilPods(1)
	extended.Spec.NodeSelector[corev1.LabelTopologyZone] = "zone-b"
	extended.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("6")}
	s.create(extended)
	s.untilPods(2)
	s.wantNodes(four, "p5.48xlarge zone-b on-demand")

	// Two H100 are free for it, but its selector fails on the free L4.
	pod := s.pod("unguarded", "unguarded")
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	s.create(pod)
	s.event("FailedScheduling", "no such key: nvlinkDomain")
	s.event("NoNodePlanned", "kube-scheduler then tries no other node")
	s.untilPods(2)
}

func consolidation(r rig) {
	s := r.newSpace("thin")
	r.kubectl("", "patch", "nodepool/thin", "--type=merge", "-p", `spec: {disruption: {consolidateAfter: Never}}`)
	r.startProvisioner(direct, "--consolidate", "--consolidate-after=1s")
	pod := s.pod("", "one")
	_, err := r.client.AppsV1().ReplicaSets(s.name).Create(r.Context(), &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: "small"}, Spec: appsv1.ReplicaSetSpec{
		Selector: &metav1.LabelSelector{MatchLabels: pod.Labels}, Template: corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec},
	}}, metav1.CreateOptions{})
	r.must(err)
	defer r.kubectl("", "delete", "-n", s.name, "replicaset/small")
	s.untilPods(1)
	s.wantNodes(spot)
	s.create(s.pod("large", "three"))
	r.until("both pods are on the one node that is left", func() (bool, any) {
		pods, claims := s.pods(), s.nodeClaims("case=thin")
		return len(pods) == 2 && pods[0].Spec.NodeName != "" && pods[0].Spec.NodeName == pods[1].Spec.NodeName && len(claims) == 1, len(claims)
	})
	s.wantNodes(four)
}

// workloads end on the nodes that "apportion simulate" foretells, each pod with its planned neighbours.
func workloads(r rig) {
	pods, nodes := 0, 0
	for seed := range seeds {
		passed := r.Run(fmt.Sprint(seed), func(t *testing.T) {
			own := r
			own.T = t
			s := own.newSpace(fmt.Sprint("w", seed))
			s.create(s.seeded(seed)...)
			s.untilPods(0)
			objects, err := live.Read(t.Context(), r.client)
			s.must(err)
			objects.InstanceTypes = r.types
			plan, err := simulate.Make(t.Context(), &objects.Input, simulate.Options{})
			s.must(err)
			s.startProvisioner(direct) // only now, so that a busy machine cannot split the batch
			s.untilPods(plan.Totals.Pods)
			nodeOf, want := map[string]string{}, []string{}
			for _, pod := range s.pods() {
				nodeOf[pod.Name] = pod.Spec.NodeName
			}
			for _, claim := range plan.NodeClaims {
				want = append(want, offering(claim.Labels))
				if slices.ContainsFunc(claim.Pods, func(pod simulate.Pod) bool { return nodeOf[pod.Name] != nodeOf[claim.Pods[0].Name] }) {
					t.Errorf("%v were planned for one node, but: %v", claim.Pods, nodeOf)
				}
			}
			s.wantNodes(want...)
			pods, nodes = pods+plan.Totals.Pods, nodes+len(want)
		})
		if !passed {
			return
		}
	}
	r.Logf("%d workloads: %d pods on %d nodes, as planned", seeds, pods, nodes)
}
