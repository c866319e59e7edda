package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// planCase is manifests and instance types, with the plan that was worked out by hand.
type planCase struct {
	objects []string
	// types are entries of a type file, or else flags that start with "--".
	types []string
	// want has "NODE:PODS" for each node, with new ones by their instance type, and "not placed:PODS".
	want string
	// says is a part of the reasons or warnings.
	says string
}

func (c planCase) run(t *testing.T, more ...string) *simulate.Plan {
	t.Helper()
	write := func(name, text string) string {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	args := append([]string{"simulate", "-o", "json", "-f", write("in.yaml", strings.Join(append(slices.Clone(deviceTemplates), c.objects...), "\n---\n"))}, more...)
	if len(c.types) > 0 && !strings.HasPrefix(c.types[0], "--") {
		args = append(args, "--instance-types", write("types.yaml", "instanceTypes: ["+strings.Join(c.types, ", ")+"]"))
	} else {
		args = append(args, c.types...)
	}
	status, stdout, stderr := call(t, args...)
	plan := &simulate.Plan{}
	if err := json.Unmarshal([]byte(stdout), plan); err != nil {
		t.Fatalf("status %d: %v: %s", status, err, stderr)
	}
	var got []string
	for _, node := range plan.Nodes {
		got = append(got, fmt.Sprint(node.Name, ":", len(node.Pods)))
	}
	for _, claim := range plan.NodeClaims {
		got = append(got, fmt.Sprint(claim.InstanceType, ":", len(claim.Pods)))
	}
	slices.Sort(got)
	wantStatus := 0
	if len(plan.NotPlaced) > 0 {
		got, wantStatus = append(got, fmt.Sprint("not placed:", len(plan.NotPlaced))), exitNotPlaced
	}
	if got := strings.Join(got, " "); got != c.want || status != wantStatus || !strings.Contains(stdout, c.says) {
		t.Fatalf("status %d and %q, want %q and %q:\n%s%s", status, got, c.want, c.says, stdout[:min(len(stdout), 5000)], stderr)
	}
	return plan
}

func runPlanCases(t *testing.T, cases map[string]planCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			c.run(t, "--policy", "predict")
			c.run(t, "--policy", "best-fit")
		})
	}
}

func templateOf(name, request string) string {
	return fmt.Sprintf("{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: %s}, spec: {spec: {devices: {requests: [{name: r, exactly: {%s}}]}}}}", name, request)
}

var deviceTemplates = []string{
	templateOf("whole", "deviceClassName: gpu.apportion.dev"),
	templateOf("pair", "deviceClassName: gpu.apportion.dev, count: 2"),
	templateOf("share", "deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 10Gi}}"),
	templateOf("admin", `deviceClassName: gpu.apportion.dev, allocationMode: All, adminAccess: true, capacity: {requests: {memory: "0"}}`),
	templateOf("slice", `deviceClassName: mig.apportion.dev, selectors: [{cel: {expression: 'device.attributes["gpu.apportion.dev"].profile == "1g.5gb"'}}]`),
}

// podsWith is the template of a workload: a claim from a template unless that is empty, and more
// fields of the container and of the pod.
func podsWith(app, template, container, spec string) string {
	if template != "" {
		spec = "resourceClaims: [{name: d, resourceClaimTemplateName: " + template + "}], " + spec
	}
	return fmt.Sprintf("selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, spec: {containers: [{name: c, image: i, %s}], %s}}", app, container, spec)
}

func replicasOf(n int, app, template, container, spec string) string {
	return fmt.Sprintf("{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s}, spec: {replicas: %d, %s}}", app, n, podsWith(app, template, container, spec))
}

func agentWith(template, container, spec string) string {
	return "{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: {" + podsWith("agent", template, container, spec) + "}}"
}

// nodeWithL4s is a node of a g6.12xlarge that has published some of its four GPUs. With a label
// for that instance type it is starting.
func nodeWithL4s(name string, published int, labels, spec string) string {
	text := fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %[1]s, labels: {kubernetes.io/hostname: %[1]s, %s}}, spec: {%s}, status: {allocatable: {cpu: 47, pods: 110}}}", name, labels, spec)
	var devices []string
	for i := range published {
		devices = append(devices, fmt.Sprintf("{name: gpu-ab%d, allowMultipleAllocations: true, attributes: {type: {string: gpu}}, "+
			"capacity: {memory: {value: 23034Mi, requestPolicy: {default: 23034Mi, validRange: {min: 0}}}}}", i))
	}
	if published == 0 {
		return text
	}
	return text + fmt.Sprintf("\n---\n{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: %[1]s}, spec: {driver: gpu.apportion.dev, nodeName: %[1]s, "+
		"pool: {name: %[1]s, generation: 1, resourceSliceCount: 1}, devices: [%s]}}", name, strings.Join(devices, ", "))
}

func ruleOn(kind, app, key string) string {
	return fmt.Sprintf("affinity: {%s: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: {matchLabels: {app: %s}}, topologyKey: %s}]}}", kind, app, key)
}

func nodeTerm(term string) string {
	return "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{" + term + "}]}}}"
}

func cpus(n int) string { return fmt.Sprintf("resources: {requests: {cpu: %d}}", n) }

const (
	oneL4      = "{name: g6.4xlarge, price: 1.3, zones: [a, b, c], allocatable: {cpu: 15}}"
	fourL4s    = "{name: g6.12xlarge, price: 4.6, zones: [a, b, c], allocatable: {cpu: 47}}"
	isStarting = "node.kubernetes.io/instance-type: g6.12xlarge"
	port9400   = "ports: [{containerPort: 9400, hostPort: 9400}]"
)

func TestDaemonSetsHaveTheirDevicesAndPortsOnNewNodes(t *testing.T) {
	four, one := replicasOf(4, "w", "whole", "", ""), replicasOf(1, "w", "whole", "", "")
	runPlanCases(t, map[string]planCase{
		"a claim":              {[]string{agentWith("whole", "", ""), four}, []string{fourL4s}, "g6.12xlarge:1 g6.12xlarge:3", ""},
		"an extended resource": {[]string{agentWith("", "resources: {limits: {nvidia.com/gpu: 1}}", ""), four}, []string{fourL4s}, "g6.12xlarge:1 g6.12xlarge:3", ""},
		// An L4 has room for two shares of 10Gi.
		"a share":      {[]string{agentWith("share", "", ""), replicasOf(8, "w", "share", "", "")}, []string{fourL4s}, "g6.12xlarge:1 g6.12xlarge:7", ""},
		"admin access": {[]string{agentWith("admin", "", ""), four}, []string{fourL4s}, "g6.12xlarge:4", ""},
		"the only GPU": {[]string{agentWith("whole", "", ""), one}, []string{oneL4}, "not placed:1", "it would fit but for what DaemonSet default/agent takes of each node"},
		"on one type only": {
			[]string{agentWith("whole", "", "nodeSelector: {"+isStarting+"}"), four}, []string{oneL4, fourL4s}, "g6.4xlarge:1 g6.4xlarge:1 g6.4xlarge:1 g6.4xlarge:1", "",
		},
		"more GPUs than there are": {[]string{agentWith("pair", cpus(15), ""), replicasOf(1, "w", "whole", cpus(1), "")}, []string{oneL4}, "g6.4xlarge:1", "DaemonSet default/agent stays pending"},
		"a missing template":       {[]string{agentWith("lost", cpus(15), ""), replicasOf(1, "w", "whole", cpus(1), "")}, []string{oneL4, fourL4s}, "g6.12xlarge:1", "Counted without devices"},
		"a host port": {
			[]string{agentWith("", port9400, ""), replicasOf(1, "w", "whole", port9400, "")}, []string{oneL4}, "not placed:1", "host port 9400 is taken by DaemonSet default/agent",
		},
		"the host's network": {
			[]string{agentWith("", "ports: [{containerPort: 9400}]", "hostNetwork: true"), replicasOf(1, "w", "whole", port9400, "")}, []string{oneL4}, "not placed:1", "host port 9400",
		},
	})
	plan := planCase{[]string{agentWith("whole", "", ""), one}, []string{fourL4s}, "g6.12xlarge:1", ""}.run(t)
	if unused := plan.NodeClaims[0].Unused.Devices; len(unused) != 1 || unused[0].Count != 2 {
		t.Errorf("unused: %v, want two of the four GPUs", unused)
	}
}

func TestRulesBetweenPodsSeeDaemonSets(t *testing.T) {
	const host = corev1.LabelHostname
	onLarge := agentWith("", "", "nodeSelector: {"+isStarting+"}")
	runPlanCases(t, map[string]planCase{
		"affinity":      {[]string{onLarge, replicasOf(5, "w", "whole", "", ruleOn("podAffinity", "agent", host))}, []string{oneL4, fourL4s}, "g6.12xlarge:1 g6.12xlarge:4", ""},
		"anti-affinity": {[]string{onLarge, replicasOf(1, "w", "pair", "", ruleOn("podAntiAffinity", "agent", host))}, []string{oneL4, fourL4s}, "not placed:1", "pod anti-affinity"},
		"on a node that another pod opened": {
			[]string{onLarge, replicasOf(1, "a", "pair", "", ""), replicasOf(1, "w", "whole", "", ruleOn("podAntiAffinity", "agent", host))}, []string{oneL4, fourL4s}, "g6.12xlarge:1 g6.4xlarge:1", "",
		},
		"the DaemonSet's anti-affinity": {
			[]string{agentWith("", "", ruleOn("podAntiAffinity", "w", host)), replicasOf(1, "w", "whole", "", "")}, []string{oneL4}, "not placed:1", "anti-affinity of another pod",
		},
	})
}

// The DaemonSet's 4 CPUs and the pod's 14 do not fit in 15.
func TestDaemonSetsSelectByTheLabelsThatANodeWillHave(t *testing.T) {
	both := func(agent, pod string) []string {
		return []string{agentWith("", cpus(4), agent), replicasOf(1, "w", "whole", cpus(14), pod)}
	}
	with := func(fields string) []string {
		return []string{strings.Replace(oneL4, "{", "{"+fields+", ", 1), strings.Replace(fourL4s, "{", "{"+fields+", ", 1)}
	}
	const team, small, large = "nodeSelector: {team: x}", "g6.4xlarge:1", "g6.12xlarge:1"
	types := []string{oneL4, fourL4s}
	runPlanCases(t, map[string]planCase{
		"the driver's":           {both("nodeSelector: {nvidia.com/gpu.present: 'true'}", ""), types, large, ""},
		"another product":        {both("nodeSelector: {nvidia.com/gpu.product: Tesla-T4}", ""), types, small, ""},
		"Karpenter's":            {both("nodeSelector: {karpenter.sh/initialized: 'true'}", ""), types, large, ""},
		"one that is undecided":  {both("nodeSelector: {nvidia.com/gpu.deploy.dcgm-exporter: 'true'}", ""), types, large, ""},
		"one that no pod needs":  {both(team, ""), types, small, ""},
		"one that the pod needs": {both(team, team), types, large, `"team"`},
		"another value":          {both(team, "nodeSelector: {team: z}"), types, small, ""},
		"any value":              {both(nodeTerm("matchExpressions: [{key: team, operator: Exists}]"), team), types, large, ""},
		"its absence":            {both(nodeTerm("matchExpressions: [{key: team, operator: DoesNotExist}]"), team), types, small, ""},
		"all possible values":    {both(nodeTerm("matchExpressions: [{key: team, operator: In, values: [x, z]}]"), ""), with("labels: {team: [x, z]}"), large, ""},
		"the pod's of two":       {both(team, team), with("labels: {team: [x, z]}"), large, ""},
		"a node's name":          {both(nodeTerm("matchFields: [{key: metadata.name, operator: In, values: [new-1]}]"), ""), types, small, ""},
		"a taint":                {both("", "tolerations: [{operator: Exists}]"), with("taints: [{key: own, effect: NoSchedule}]"), small, ""},
		"a taint that the controller tolerates": {
			both("", "tolerations: [{operator: Exists}]"), with("taints: [{key: node.kubernetes.io/unschedulable, effect: NoSchedule}]"), large, "",
		},
	})
	claim := planCase{both(team, ""), with("labels: {team: [x, z]}"), small, ""}.run(t).NodeClaims[0]
	if claim.Labels["team"] != "z" || !slices.Contains(claim.RequiredLabels, "team") {
		t.Errorf("the node is large enough only with team=z: %v, required %v", claim.Labels, claim.RequiredLabels)
	}
	claim = planCase{both(team, team), types, large, ""}.run(t).NodeClaims[0]
	if claim.Labels["team"] != "x" || !slices.Contains(claim.RequiredLabels, "team") {
		t.Errorf("the pod needs team=x: %v, required %v", claim.Labels, claim.RequiredLabels)
	}
}

func TestDaemonSetsComeToNodesThatExist(t *testing.T) {
	const agentPod = "{apiVersion: v1, kind: Pod, metadata: {name: agent-x, ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: agent, uid: u, controller: true}]}, " +
		"spec: {%s, containers: [{name: c, image: i, resources: {requests: {cpu: 20}}}]}}"
	four, types := replicasOf(4, "w", "whole", "", ""), []string{fourL4s}
	ready, starting := nodeWithL4s("n1", 4, "", ""), nodeWithL4s("n1", 0, isStarting, "")
	large := replicasOf(2, "w", "whole", cpus(20), "")
	runPlanCases(t, map[string]planCase{
		"a GPU":                    {[]string{ready, agentWith("whole", "", ""), four}, types, "g6.12xlarge:1 n1:3", ""},
		"a share":                  {[]string{ready, agentWith("share", "", ""), replicasOf(8, "w", "share", "", "")}, types, "g6.12xlarge:1 n1:7", ""},
		"a GPU of a starting node": {[]string{starting, agentWith("whole", "", ""), four}, types, "g6.12xlarge:1 n1:3", ""},
		"a label that is to come":  {[]string{starting, agentWith("whole", "", "nodeSelector: {nvidia.com/gpu.present: 'true'}"), four}, types, "g6.12xlarge:1 n1:3", ""},
		"a port":                   {[]string{ready, agentWith("", port9400, ""), replicasOf(1, "w", "whole", port9400, "")}, types, "not placed:1", "host port 9400"},
		"CPUs":                     {[]string{ready, agentWith("", cpus(20), ""), large}, types, "g6.12xlarge:1 n1:1", ""},
		"its pod runs":             {[]string{ready, agentWith("", cpus(20), ""), fmt.Sprintf(agentPod, "nodeName: n1"), large}, types, "g6.12xlarge:1 n1:1", ""},
		"its pod is pending": {
			[]string{ready, agentWith("", cpus(20), ""), fmt.Sprintf(agentPod, nodeTerm("matchFields: [{key: metadata.name, operator: In, values: [n1]}]")), large}, types, "g6.12xlarge:1 n1:2", "",
		},
		"no room": {[]string{ready, agentWith("", cpus(48), ""), large}, types, "n1:2", "DaemonSet default/agent has no room on nodes n1"},
	})
}

func TestAHeldGPUOfAStartingNodeIsNotUnused(t *testing.T) {
	const holder = `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: held}, spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu.apportion.dev}}]}},
  status: {allocation: {devices: {results: [{request: r, driver: gpu.apportion.dev, pool: n1, device: gpu-ab0%s}]}}}}`
	node := nodeWithL4s("n1", 2, isStarting, "")
	for pods, want := range map[int]int{3: 0, 1: 2} {
		unused := planCase{[]string{node, fmt.Sprintf(holder, ""), replicasOf(pods, "w", "whole", "", "")}, []string{fourL4s}, fmt.Sprint("n1:", pods), ""}.run(t).Nodes[0].Unused
		got := 0
		for _, devices := range unused.Devices {
			got += devices.Count
		}
		if got != want || len(unused.Parts) > 0 {
			t.Errorf("%d pods leave %+v, want %d GPUs", pods, unused, want)
		}
	}
	share := fmt.Sprintf(holder, ", shareID: 3b1f4c52-0d0e-4a53-9a0b-6a1f0c7d2e11, consumedCapacity: {memory: 20Gi}")
	unused := planCase{[]string{node, share, replicasOf(3, "w", "whole", "", "")}, []string{fourL4s}, "n1:3", ""}.run(t).Nodes[0].Unused
	if len(unused.Devices) > 0 || len(unused.Parts) != 1 || new(unused.Parts[0].Capacity["memory"]).Value() != (23034-20480)<<20 {
		t.Errorf("%+v, want what 20Gi leave of one GPU", unused)
	}
}

func TestSpreadOpensNoNodeToLeaveItHalfUsed(t *testing.T) {
	spread := func(key string, skew int) string {
		return fmt.Sprintf("topologySpreadConstraints: [{maxSkew: %d, topologyKey: %s, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: w}}}]", skew, key)
	}
	byZone, types := spread(corev1.LabelTopologyZone, 1), []string{oneL4, fourL4s}
	racks := []string{strings.Replace(oneL4, "{", "{labels: {rack: [r1, r2]}, ", 1), strings.Replace(fourL4s, "{", "{labels: {rack: [r1, r2]}, ", 1)}
	nodes := func(large, small int) string {
		return strings.TrimSpace(strings.Repeat("g6.12xlarge:4 ", large) + strings.Repeat("g6.4xlarge:1 ", small))
	}
	// Each zone gets one share of each app, and an L4 holds two.
	var apps []string
	for i := range 6 {
		app := fmt.Sprint("app", i)
		apps = append(apps, replicasOf(3, app, "share", fmt.Sprintf("resources: {requests: {cpu: %dm}}", 100+i), strings.Replace(byZone, "app: w", "app: "+app, 1)))
	}
	runPlanCases(t, map[string]planCase{"six apps": {apps, types, strings.TrimSpace(strings.Repeat("g6.4xlarge:2 ", 9)), ""}})
	// Only four pods make a large node the cheaper one: 4.6 against 5.2, and 3.9 for three.
	runPlanCases(t, map[string]planCase{
		"two in each zone":   {[]string{replicasOf(6, "w", "whole", "", byZone)}, types, nodes(0, 6), `"price": 7.8`},
		"one zone gets four": {[]string{replicasOf(10, "w", "whole", "", byZone)}, types, nodes(1, 6), ""},
		"101 in each zone":   {[]string{replicasOf(303, "w", "whole", "", byZone)}, types, nodes(75, 3), ""},
		"a StatefulSet":      {[]string{strings.Replace(replicasOf(18, "w", "whole", "", byZone), "Deployment", "StatefulSet", 1)}, types, nodes(3, 6), ""},
		"by rack":            {[]string{replicasOf(12, "w", "whole", "", spread("rack", 1))}, racks, nodes(2, 4), ""},
		"two on each host":   {[]string{replicasOf(8, "w", "whole", "", spread(corev1.LabelHostname, 2))}, types, nodes(0, 8), ""},
		"two apps that repel": {
			[]string{replicasOf(3, "v", "whole", "", ruleOn("podAntiAffinity", "v", corev1.LabelHostname)), replicasOf(3, "w", "whole", "", ruleOn("podAntiAffinity", "w", corev1.LabelHostname))},
			types, nodes(0, 6), "",
		},
	})
}

func TestPodsThatCanGoAnywhereLeaveWhatOthersNeed(t *testing.T) {
	const inC = "nodeSelector: {topology.kubernetes.io/zone: c}"
	const urgent = "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: urgent}, value: 9}"
	const reserved = "{zone: c, capacityType: reserved, reservation: r, count: 2, price: 0}"
	types := []string{"{name: g6.4xlarge, offerings: [{zone: a, capacityType: on-demand, price: 1.3}, {zone: b, capacityType: spot}, " + reserved + "]}"}
	pinned, all := replicasOf(2, "z", "whole", "", inC), strings.TrimSpace(strings.Repeat("g6.4xlarge:1 ", 4))
	first := replicasOf(2, "a", "whole", "", "priorityClassName: urgent")
	inZoneC, elsewhere := nodeWithL4s("n1", 2, "topology.kubernetes.io/zone: c", ""), nodeWithL4s("n2", 2, "", "")
	notInC := []string{"{name: g6.4xlarge, price: 1.3, zones: [a]}"}
	runPlanCases(t, map[string]planCase{
		"a reservation":           {[]string{replicasOf(2, "a", "whole", "", ""), pinned}, types, all, `"price": 2.6`},
		"although they are first": {[]string{urgent, first, pinned}, types, all, `"price": 2.6`},
		"priority comes first":    {[]string{urgent, first, pinned}, []string{"{name: g6.4xlarge, offerings: [" + reserved + "]}"}, "g6.4xlarge:1 g6.4xlarge:1 not placed:2", `"like": "z-0"`},
		"one of two nodes":        {[]string{inZoneC, elsewhere, replicasOf(2, "a", "whole", "", ""), pinned}, notInC, "n1:2 n2:2", ""},
	})
	// kube-scheduler binds the first pods before a new node is there.
	only := planCase{[]string{inZoneC, replicasOf(2, "a", "whole", "", ""), pinned}, notInC, "n1:2 not placed:2", `"like": "z-0"`}
	only.run(t, "--policy", "predict")
	only.want, only.says = "g6.4xlarge:1 g6.4xlarge:1 n1:2", ""
	only.run(t, "--policy", "best-fit")
}

func TestAPlanStaysInOneCloudAndAvoidsLastResorts(t *testing.T) {
	one := replicasOf(1, "w", "whole", "", "")
	onType := func(app, name string) string {
		return replicasOf(1, app, "whole", "", "nodeSelector: {node.kubernetes.io/instance-type: "+name+"}")
	}
	three := []string{"--instance-types", "g4dn.xlarge,g6.xlarge,g2-standard-4,Standard_NC4as_T4_v3"}
	inGCP := nodeWithL4s("n1", 0, "", "providerID: 'gce://project/zone/n1'")
	runPlanCases(t, map[string]planCase{
		"the cluster's":          {[]string{inGCP, one}, three, "g2-standard-4:1", ""},
		"by a label":             {[]string{nodeWithL4s("n1", 0, "kubernetes.azure.com/agentpool: system", ""), one}, three, "Standard_NC4as_T4_v3:1", ""},
		"no node of another":     {[]string{inGCP, onType("w", "g6.xlarge")}, three, "not placed:1", "another cloud than the cluster's nodes (gcp)"},
		"unless only that is on": {[]string{inGCP, one}, []string{oneL4}, "g6.4xlarge:1", ""},
		"that of a pod":          {[]string{one, onType("z", "g2-standard-4")}, three, "g2-standard-4:1 g2-standard-4:1", ""},
		"pods ask for two":       {[]string{onType("a", "g6.xlarge"), onType("z", "g2-standard-4")}, three, "g2-standard-4:1 g6.xlarge:1", "No single cloud"},
		// Five pods cost 2 x 4.6 in one cloud, 5 x 1.3 in the other, and 5.9 in both.
		"the cheaper one": {
			[]string{replicasOf(5, "w", "whole", "", "")}, []string{fourL4s, "{name: g2-standard-4, price: 1.3}"}, strings.TrimSpace(strings.Repeat("g2-standard-4:1 ", 5)), "",
		},
		"a whole GPU":       {[]string{one}, []string{"--instance-types", "g6*"}, "g6.xlarge:1", ""},
		"amd64":             {[]string{replicasOf(1, "w", "pair", "", "")}, []string{"--instance-types", "g5*"}, "g5.12xlarge:1", ""},
		"Arm if asked for":  {[]string{one, replicasOf(1, "z", "whole", "", "nodeSelector: {kubernetes.io/arch: arm64}")}, []string{"--instance-types", "g5*"}, "g5.xlarge:1 g5g.xlarge:1", "g5g.xlarge has Arm CPUs"},
		"nothing else fits": {[]string{one}, []string{"--instance-types", "g6f.*"}, "g6f.large:1", "g6f.large has a virtual GPU"},
	})
}

func TestAZoneOrRegionTellsTheCloud(t *testing.T) {
	in := func(key, place string) []string {
		return []string{replicasOf(1, "w", "whole", "", "nodeSelector: {topology.kubernetes.io/"+key+": "+place+"}")}
	}
	three := []string{"--instance-types", "g4dn.xlarge,g2-standard-4,Standard_NC4as_T4_v3"}
	either := []string{replicasOf(1, "w", "whole", "", nodeTerm("matchExpressions: [{key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-central1-a]}]"))}
	runPlanCases(t, map[string]planCase{
		"a zone of Google":  {in("zone", "us-central1-a"), three, "g2-standard-4:1", ""},
		"a region of Azure": {in("region", "eastus"), three, "Standard_NC4as_T4_v3:1", ""},
		"a zone of AWS":     {in("zone", "us-east-1a"), three, "g4dn.xlarge:1", ""},
		"any other name":    {in("zone", "zone-1"), []string{"--instance-types", "g4dn.xlarge"}, "g4dn.xlarge:1", ""},
		"no type of it":     {in("zone", "eastus-1"), []string{"--instance-types", "g4dn.xlarge"}, "not placed:1", "zone=eastus-1, which is in another cloud"},
		"one of two":        {either, []string{"--instance-types", "g2-standard-4"}, "g2-standard-4:1", `zone": "us-central1-a"`},
		"the flag":          {[]string{replicasOf(1, "w", "whole", "", "")}, append(slices.Clone(three), "--zones", "us-central1-a"), "g2-standard-4:1", ""},
	})
}

func TestTheReasonSaysHowAResourceOfTheDevicePluginIsServed(t *testing.T) {
	wanting := func(name string) []string {
		return []string{replicasOf(1, "w", "", "resources: {limits: {nvidia.com/"+name+": 1}}", "")}
	}
	a100 := []string{"--instance-types", "p4d.24xlarge"}
	planCase{wanting("mig-1g.5gb"), a100, "not placed:1", "no DeviceClass serves nvidia.com/mig-1g.5gb: add the class that `apportion convert --mig-profiles 1g.5gb` writes"}.run(t)
	planCase{append(wanting("mig-1g.5gb"), ok(t, "convert", "--mig-profiles", "1g.5gb")), a100, "p4d.24xlarge:1", ""}.run(t, "--mig-mode")
	planCase{wanting("gpu.shared"), a100, "not placed:1", "it needs --sharing-replicas and --sharing-rename"}.run(t)
	planCase{wanting("gpu.shared"), a100, "p4d.24xlarge:1", ""}.run(t, "--sharing-replicas", "2", "--sharing-rename")
}

func TestTheReasonNamesMIGMode(t *testing.T) {
	slice, a100 := []string{replicasOf(1, "w", "slice", "", "")}, []string{"--instance-types", "p4d.24xlarge"}
	planCase{slice, a100, "not placed:1", "it would fit with --mig-mode"}.run(t)
	planCase{slice, a100, "p4d.24xlarge:1", ""}.run(t, "--mig-mode")
	planCase{[]string{replicasOf(1, "w", "whole", "", "")}, a100, "not placed:1", "it would fit without --mig-mode"}.run(t, "--mig-mode")
	// An A100 with 80 GB has no such profile in either mode.
	plan := planCase{slice, []string{"--instance-types", "p4de.24xlarge"}, "not placed:1", ""}.run(t)
	if reason := plan.NotPlaced[0].Candidates[0].Reason; strings.Contains(reason, "mig-mode") {
		t.Error(reason)
	}
}

func TestNoSelectorNamesANodeThatDoesNotExistYet(t *testing.T) {
	for _, spec := range []string{
		"nodeSelector: {kubernetes.io/hostname: apportion-new-node}",
		"nodeSelector: {kubernetes.io/hostname: new-1}",
		"nodeSelector: {kubernetes.io/hostname: '(new node)'}",
		nodeTerm("matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: ['(new node)']}]"),
		nodeTerm("matchExpressions: [{key: kubernetes.io/hostname, operator: Gt, values: ['0']}]"),
		nodeTerm("matchExpressions: [{key: kubernetes.io/hostname, operator: DoesNotExist}]"),
		nodeTerm("matchFields: [{key: metadata.name, operator: In, values: [new-1]}]"),
		nodeTerm("matchFields: [{key: metadata.name, operator: In, values: ['(new node)']}]"),
	} {
		// The other pod opens a node, which its rule ties to a host name.
		other := replicasOf(1, "a", "whole", "", ruleOn("podAntiAffinity", "a", corev1.LabelHostname))
		planCase{[]string{other, replicasOf(1, "w", "whole", "", spec)}, []string{fourL4s}, "g6.12xlarge:1 not placed:1", ""}.run(t)
	}
	for _, term := range []string{
		"matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [new-1]}]",
		"matchFields: [{key: metadata.name, operator: NotIn, values: [new-1]}]",
	} {
		plan := planCase{[]string{replicasOf(1, "w", "whole", "", nodeTerm(term))}, []string{fourL4s}, "g6.12xlarge:1", ""}.run(t)
		if name := plan.NodeClaims[0].Name; name == "new-1" {
			t.Errorf("%s: the pod is on %s", term, name)
		}
	}
}
