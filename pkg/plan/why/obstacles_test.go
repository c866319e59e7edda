package why_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

func checkText(t *testing.T, a *why.Answer, asks string, obstacles ...string) {
	t.Helper()
	text := a.Text()
	if diff := cmp.Diff(append([]string{asks}, obstacles...), append([]string{text.Asks}, textsOf(text.Obstacles)...)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func noSchedule(key, value string) []corev1.Taint {
	return []corev1.Taint{{Key: key, Value: value, Effect: corev1.TaintEffectNoSchedule}}
}

const nowhere = "No node has what it asks for, in use or not."

func TestWhatIsInTheWay(t *testing.T) {
	for _, test := range []struct {
		name    string
		cluster func(c *cluster)
		want    []string
	}{
		{"no whole GPU", func(c *cluster) {
			// 69.6 of 79.6Gi, and twice 69.9, are unused.
			c.node("node-a", h100, "whole whole whole whole whole 10Gi 1g.10gb@0 1g.10gb@6")
			c.plainNode("cpu-1")
			c.plainNode("control").Spec.Taints = noSchedule("node-role.kubernetes.io/control-plane", "")
			c.asks(whole(1))
		}, []string{
			"node-a has 8 GPUs: 5 held whole, 1 shared, 2 partitioned.",
			"2.6 GPUs are unused in all, but only in pieces of GPUs that are in use.",
			"control and cpu-1 have no GPUs.",
		}},
		{"equal nodes, and too few", func(c *cluster) {
			for i := range 5 {
				c.node(fmt.Sprint("node-", i+8), l4, "whole whole whole whole")
			}
			c.node("small", l4, "free free")
			c.node("busy", l4, "free free free whole")
			c.asks(whole(4))
		}, []string{"busy has 4 GPUs: 3 free, 1 held whole.", "small has only 2 GPUs.", "node-8, node-9 and 3 more nodes each have 4 GPUs, all held whole."}},
		{"free GPUs and pieces", func(c *cluster) {
			c.node("node-a", l4, "free 1Gi 1Gi")
			c.asks(whole(2))
		}, []string{"node-a has 3 GPUs: 1 free, 2 shared.", "Another 1.9 GPUs are unused, in pieces of GPUs that are in use."}},
		{"a device plugin's GPUs", func(c *cluster) {
			c.plainNode("node-a").Status.Allocatable["nvidia.com/gpu"] = resource.MustParse("1")
			c.plainNode("node-b")
			c.types("g6.12xlarge")
			c.requests("nvidia.com/gpu", "2")
		}, []string{"node-a has only 1 nvidia.com/gpu left.", "node-b has no GPUs."}},
		{"the largest share", func(c *cluster) {
			c.node("node-a", l4, "10Gi+10Gi whole")
			c.node("node-b", l4, "16Gi whole")
			c.asks(share("10Gi"))
		}, []string{"node-a and node-b each have 2 GPUs: 1 held whole, 1 shared. The largest share left is 6650Mi."}},
		{"compute, not memory", func(c *cluster) {
			c.node("node-a", l4, "1Gi")
			c.Claims[1].Status.Allocation.Devices.Results[0].ConsumedCapacity["computePercent"] = resource.MustParse("80")
			r := share("1Gi")
			r.Exactly.Capacity.Requests["computePercent"] = resource.MustParse("30")
			c.asks(r)
		}, []string{"node-a has 1 GPU, shared. None with enough memory left also has 30% of its compute left."}},
		{"compute, with a second choice", func(c *cluster) {
			c.node("node-a", l4, "1Gi")
			c.Claims[1].Status.Allocation.Devices.Results[0].ConsumedCapacity["computePercent"] = resource.MustParse("80")
			r := share("1Gi")
			r.Exactly.Capacity.Requests["computePercent"] = resource.MustParse("30")
			c.asks(plantest.FirstAvailable(plantest.Requests{r}, plantest.GPUs(1))...)
		}, []string{"node-a has 1 GPU, shared."}},
		{"a withdrawn partition", func(c *cluster) {
			c.node("node-a", h100, "whole 1g.10gb@0+3g.40gb@4")
			c.node("node-b", l4, "free")
			c.asks(partitions(1, "3g.40gb"))
		}, []string{"node-a has 2 GPUs: 1 held whole, 1 partitioned. The largest partition left is 2g.20gb.", "node-b has L4 GPUs, which offer no partitions."}},
		{"too few partitions", func(c *cluster) {
			c.node("node-a", h100, "free whole")
			c.asks(partitions(3, "3g.40gb"))
		}, []string{"node-a has 2 GPUs: 1 free, 1 held whole. That leaves room for at most 2 of the 3."}},
		{"a profile that does not exist", func(c *cluster) {
			c.node("node-a", h100, "whole")
			c.asks(partitions(1, "3g.20gb"))
		}, []string{nowhere, "node-a has H100 80GB HBM3 GPUs, which have no partition that it selects."}},
		{"taints of devices", func(c *cluster) {
			c.node("node-a", h100, "free free free free free whole")
			c.taint("node-a", 0, driver+"/health", "reset-gpu")
			c.taint("node-a", 1, driver+"/device-plugin", "active")
			c.taint("node-a", 2, driver+"/driver-changing", "")
			c.taint("node-a", 3, driver+"/cordoned", "")
			c.taint("node-a", 4, "example.com/health", "audit")
			c.asks(whole(1))
		}, []string{"node-a has 6 GPUs: 1 held whole, 1 unhealthy, 1 fenced off for another GPU plugin, 1 not ready, 1 cordoned for a move or a preemption, 1 tainted (example.com/health=audit)."}},
		{"another product", func(c *cluster) {
			c.node("node-a", h100, "free")
			c.node("node-b", l4, "free whole")
			c.asks(whole(1, `gpu.productName == "NVIDIA B200"`))
		}, []string{nowhere, "node-a and node-b have H100 80GB HBM3 or L4 GPUs, which it does not select."}},
		{"80Gi of an H100", func(c *cluster) {
			c.node("node-a", h100, "free")
			c.asks(share("80Gi"))
		}, []string{nowhere, "node-a has H100 80GB HBM3 GPUs, which are too small: they give 81559Mi at most."}},
		{"a constraint", func(c *cluster) {
			c.node("node-a", h100, "free free")
			c.asks(whole(2))
			c.matching("resource.kubernetes.io/pciBusID")
		}, []string{"node-a has 2 GPUs, both free. That leaves room for at most 1 with the same pciBusID."}},
		{"a constraint on what is not there", func(c *cluster) {
			c.node("node-a", l4, "free free")
			c.asks(whole(2))
			c.matching(driver + "/nvlinkDomain")
		}, []string{"node-a has 2 GPUs, both free. None with room has the attribute nvlinkDomain, which its constraint compares."}},
		{"not together", func(c *cluster) {
			c.node("node-a", h100, "free whole")
			c.asks(whole(1), partitions(1, "1g.10gb"))
		}, []string{"node-a has 2 GPUs: 1 free, 1 held whole. That leaves no room for all that it asks for together."}},
		{"another driver's devices", func(c *cluster) {
			c.node("node-a", l4, "free")
			c.node("node-b", l4, "free")
			c.nics("node-a", 1)
			c.asks(whole(1), devices("nic", 2))
		}, []string{"node-a has only 1 such device. That is not enough for two devices of class nic.", "node-b has no device of class nic."}},
		{"the nodes themselves", func(c *cluster) {
			c.node("tainted", l4, "free").Spec.Taints = noSchedule("team", "b")
			c.node("cordoned", l4, "free").Spec.Unschedulable = true
			c.node("reserved", l4, "free").Spec.Taints = noSchedule("apportion.dev/preempting", "abc")
			c.node("small", l4, "free").Status.Allocatable["cpu"] = resource.MustParse("1500m")
			c.asks(whole(1))
			c.requests("cpu", "2")
		}, []string{
			"small has only 1.5 CPUs left.", "reserved is reserved for another pod, for which room is being made.",
			"tainted has the taint team=b:NoSchedule, which the pod does not tolerate.", "cordoned is cordoned.",
		}},
		{"memory too", func(c *cluster) {
			c.node("node-a", l4, "whole")
			c.asks(whole(1))
			c.requests("memory", "100Gi")
		}, []string{"node-a has 1 GPU, held whole. It also has only 64Gi of memory left."}},
		{"a node selector", func(c *cluster) {
			c.node("node-a", l4, "free")
			c.asks(whole(1))
			c.urgent.Spec.NodeSelector = map[string]string{"pool": "a"}
		}, []string{"node-a does not match its node selector or affinity. node-a: the label pool does not match."}},
		{"a node affinity of which one label matches", func(c *cluster) {
			c.node("node-a", l4, "free")
			c.Nodes[0].Labels = map[string]string{"pool": "a", "plugin": "false"}
			c.asks(whole(1))
			c.urgent.Spec.NodeSelector = map[string]string{"pool": "a"}
			c.urgent.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
				NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{
					{Key: "pool", Operator: corev1.NodeSelectorOpExists}, {Key: "plugin", Operator: corev1.NodeSelectorOpIn, Values: []string{"true"}},
				}}},
			}}}
		}, []string{"node-a does not match its node selector or affinity. node-a: the label plugin does not match."}},
		{"an incomplete pool", func(c *cluster) {
			c.node("node-a", l4, "free")
			c.Slices[0].Spec.Pool.ResourceSliceCount++
			c.asks(whole(1))
		}, []string{"node-a has a driver that has published only some of its devices so far."}},
		{"more than a claim holds", func(c *cluster) {
			c.node("node-a", l4, "free")
			c.requests("nvidia.com/gpu", "33")
		}, []string{"node-a: a claim holds at most 32 devices."}},
		{"a selector that fails on new nodes", func(c *cluster) {
			c.types("g6.xlarge")
			c.asks(whole(1, `gpu.colour == "red"`))
		}, []string{"Instance type g6.xlarge has L4 GPUs, on which its selector fails: no device has the attribute \"colour\"; see docs/reference/attributes.md."}},
		{"instance types", func(c *cluster) {
			c.types("g6.xlarge", "g6.12xlarge", "g6.48xlarge")
			c.asks(whole(16))
		}, []string{"Instance types g6.48xlarge, g6.12xlarge and g6.xlarge have at most 8 GPUs that it can use."}},
		{"an instance type that a flag would help", func(c *cluster) {
			c.types("p4d.24xlarge", "g6.xlarge")
			c.asks(partitions(1, "1g.5gb"))
		}, []string{
			"Instance type p4d.24xlarge has no device of class mig.apportion.dev, only A100-SXM4-40GB GPUs. It would fit with --mig-mode: these GPUs have partitions only if nodes start in MIG mode.",
			"Instance type g6.xlarge has no device of class mig.apportion.dev, only L4 GPUs.",
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t)
			test.cluster(c)
			if diff := cmp.Diff(test.want, textsOf(c.diagnose().Text().Obstacles)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestSummaries(t *testing.T) {
	for want, change := range map[string]func(c *cluster){
		"fits on node-b.":                          func(c *cluster) { c.asks(share("10Gi")) },
		"fits on 2 of 2 nodes: node-a and node-b.": func(c *cluster) { c.asks(share("1Gi")) },
		"fits on none of the 2 nodes.":             func(c *cluster) { c.asks(whole(2)) },
		"fits nowhere: DeviceClass gpu does not exist: `kubectl get deviceclasses` lists those that do.": func(c *cluster) { c.asks(devices("gpu", 1)) },
		"fits nowhere: the selector `device.attributes[\"gpu.apportion.dev\"].colour == 1` fails on a device of node node-a, and kube-scheduler then " +
			"tries no other node: no device has the attribute \"colour\"; see docs/reference/attributes.md.": func(c *cluster) { c.asks(whole(1, "gpu.colour == 1")) },
	} {
		c := newCluster(t)
		c.node("node-a", l4, "20Gi")
		c.node("node-b", l4, "free")
		change(c)
		if got := c.diagnose().Text().Summary; got != "Pod ml/urgent "+want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
	}
}

// manyNodes has 120 nodes with GPUs, no two of which are alike, and 30 without.
func manyNodes(t *testing.T) *cluster {
	c := newCluster(t)
	for i := range 120 {
		node := c.node(fmt.Sprint("node-", i), l4, strings.Repeat("whole ", i%4+1)+strings.Repeat("1Gi ", i/4%5))
		if i >= 20 {
			node.Spec.Taints = noSchedule("team", fmt.Sprint(i))
		}
	}
	for i := range 30 {
		c.plainNode(fmt.Sprint("cpu-", i))
	}
	c.asks(whole(1))
	return c
}

func TestManyNodesAreCounted(t *testing.T) {
	checkText(t, manyNodes(t).diagnose(), "It asks for one whole GPU.",
		"node-0 has 1 GPU, held whole.", "node-20 has the taint team=20:NoSchedule, which the pod does not tolerate.",
		"And 118 more nodes: 19 without enough room on their devices, 99 tainted.",
		// 40 GPUs with 22010 of 23034Mi left
		"38.2 GPUs are unused in all, but only in pieces of GPUs that are in use.",
		"cpu-0, cpu-1 and 28 more nodes have no GPUs.")
}

func TestDiagnosesOfSomeNodesAtATimeJoinToTheSameAnswer(t *testing.T) {
	c := newCluster(t)
	c.node("node-a", l4, "free")
	c.node("node-b", h100, "70Gi")
	c.node("node-c", h100, "60Gi")
	c.asks(whole(1, `gpu.architecture == "Hopper"`))
	joined := &simulate.Explanation{Namespace: "ml", Name: "urgent"}
	for i := range c.Nodes {
		in := c.Input
		in.Nodes = c.Nodes[i : i+1]
		some, err := simulate.Explain(t.Context(), &in, simulate.Options{Diagnose: true}, c.urgent)
		if err != nil {
			t.Fatal(err)
		}
		joined.Diagnosis = joined.Diagnosis.Join(some[0].Diagnosis)
	}
	if diff := cmp.Diff(c.diagnose().Text(), why.Of(joined, nil).Text()); diff != "" {
		t.Errorf("(-at once +joined):\n%s", diff)
	}
}
