package requests

import (
	"fmt"
	"strings"
	"testing"
)

const (
	borrows      = "priorityClassName: borrowed, "
	mainOnly     = "containers: [{name: main, image: none}]"
	toleratesAll = "tolerations: [{operator: Exists}], "
)

func podIn(namespace, metadata, spec string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: pod, namespace: %s, %s}, spec: {%s}}", namespace, metadata, spec)
}

// TestThePoliciesForTeams has each rule of demo/teams. suite/quota follows their guide.
func TestThePoliciesForTeams(t *testing.T) {
	p := startPlane(t, "{}", "--feature-gates=GenericWorkload=true")
	p.want("created", "", "create namespace team")
	p.want("created", "", "create -f ../../../demo/teams/borrowing.yaml -f ../../../demo/teams/pools.yaml")
	p.await("^pod/older created", "{apiVersion: v1, kind: Pod, metadata: {name: older}, spec: {"+borrows+toleratesAll+"terminationGracePeriodSeconds: 301, "+mainOnly+"}}", "create -n team -f -")
	p.want("labeled", "", "label namespace team apportion.dev/memory-quota=true apportion.dev/node-pool=small")

	for name, step := range map[string]func(plane){"new borrowers": newBorrowers, "budgets": budgets, "pools": nodePools} {
		t.Run(name, func(t *testing.T) { step(plane{TB: t, central: p.central}) })
	}
	olderBorrower(p)
}

// dryRun waits for an answer, because a new policy takes some seconds to apply.
func (p plane) dryRun(pattern, manifest, flags string) {
	p.Helper()
	p.await(pattern, manifest, "create --dry-run=server -f - "+flags)
}

func newBorrowers(p plane) {
	const admitted = "^pod/pod created"
	const ownedBy = "ownerReferences: [{apiVersion: apps/v1, kind: %s, name: a, uid: a, controller: true}]"
	for _, test := range []struct{ metadata, spec, want string }{
		{"", "terminationGracePeriodSeconds: 301, ", "Lower its terminationGracePeriodSeconds"},
		{"", "terminationGracePeriodSeconds: 300, ", admitted},
		{"", toleratesAll, "must not tolerate"},
		{"", "tolerations: [{operator: Exists, effect: NoSchedule}], ", "must not tolerate"},
		{"", "tolerations: [{operator: Exists, key: apportion.dev/preempting}], ", "must not tolerate"},
		{"", "tolerations: [{operator: Exists, key: nvidia.com/gpu}, {operator: Exists, effect: NoExecute}, {operator: Exists, effect: PreferNoSchedule}], ", admitted},
		{fmt.Sprintf(ownedBy, "DaemonSet"), "", "a DaemonSet cannot borrow"},
		{fmt.Sprintf(ownedBy, "ReplicaSet"), "", admitted},
		{"", "schedulerName: volcano, ", "another scheduler cannot borrow"},
		{"", "schedulerName: gke.io/optimize-utilization-scheduler, ", admitted},
		{"", "schedulingGroup: {podGroupName: gang}, ", "a PodGroup cannot borrow"},
	} {
		p.dryRun(test.want, podIn("team", test.metadata, borrows+test.spec+mainOnly), "")
		p.dryRun(admitted, podIn("team", test.metadata, test.spec+mainOnly), "")
		p.dryRun(admitted, podIn("default", test.metadata, borrows+test.spec+mainOnly), "")
	}
}

func olderBorrower(p plane) {
	const labels = " --output=jsonpath=labels={.metadata.labels}"
	const labeled = `^labels=\{"apportion.dev/borrowed":"true"\}$`
	p.dryRun(labeled, podIn("team", "", borrows+mainOnly), labels)
	p.dryRun("^labels=$", podIn("team", "", mainOnly), labels)

	const tolerate = `patch pod older -n team --type=json -p [{"op":"add","path":"/spec/tolerations/-","value":{"operator":"Exists","key":"%s"}}]`
	p.want("annotated", "", "annotate pod older -n team a=b")
	p.want("^labels=$", "", "get pod older -n team"+labels)
	p.want("patched", "", fmt.Sprintf(tolerate, "nvidia.com/gpu"))
	p.want("must not tolerate", "", fmt.Sprintf(tolerate, "apportion.dev/preempting"))

	p.want("labeled", "", "label pod older -n team apportion.dev/borrowed=true")
	p.want("labeled", "", "label pod older -n team apportion.dev/borrowed-")
	p.want(labeled, "", "get pod older -n team"+labels)
}

func budgets(p plane) {
	const (
		budget   = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: budget, namespace: %s}, spec: {maxUnavailable: 0, %s}}"
		keys     = "--output=jsonpath=keys={.spec.selector.matchExpressions[*].key}"
		borrowed = "apportion.dev/borrowed"
	)
	for _, test := range []struct{ namespace, spec, want string }{
		{"team", "selector: {}", borrowed},
		{"team", "selector: {matchExpressions: [{key: app, operator: Exists}]}", "app " + borrowed},
		{"team", "selector: {matchExpressions: [{key: " + borrowed + ", operator: Exists}]}", borrowed + " " + borrowed},
		{"team", "selector: {matchExpressions: [{key: " + borrowed + ", operator: DoesNotExist}]}", borrowed},
		{"team", "", ""},
		{"default", "selector: {}", ""},
	} {
		p.dryRun("^keys="+test.want+"$", fmt.Sprintf(budget, test.namespace, test.spec), keys)
	}

	// A budget that has the expression is stored as it is written, so a second manager finds no conflict.
	complete := fmt.Sprintf(budget, "team", "selector: {matchLabels: {app: a}, matchExpressions: [{key: "+borrowed+", operator: DoesNotExist}]}")
	for _, manager := range []string{"one", "two"} {
		p.want("serverside-applied", complete, "apply --server-side -f - --field-manager="+manager)
	}
	p.want("^$", complete, "diff --server-side -f -")
}

func nodePools(p plane) {
	const selector = "--output=jsonpath=nodes={.spec.nodeSelector}"
	const inPool, anywhere = `^nodes=\{"apportion.dev/node-pool":"small"\}$`, "^nodes=$"
	asking := func(list, resources string) string {
		return list + ": [{name: gpu, image: none, resources: {" + resources + "}}], "
	}
	oneGPU := asking("containers", "limits: {nvidia.com/gpu: 1}")

	for _, test := range []struct{ spec, want string }{
		{oneGPU, inPool},
		{oneGPU + "nodeSelector: {apportion.dev/node-pool: large}", inPool},
		{asking("containers", "limits: {"+share+"}"), inPool},
		{asking("containers", "limits: {nvidia.com/mig-1g.10gb: 1}"), inPool},
		{asking("containers", "requests: {deviceclass.resource.kubernetes.io/gpu.apportion.dev: 1}"), inPool},
		{asking("initContainers", "limits: {nvidia.com/gpu: 1}") + mainOnly, inPool},
		{"resourceClaims: [{name: gpu, resourceClaimName: gpu}], " + mainOnly, inPool},
		{borrows + oneGPU, anywhere},
		{mainOnly, anywhere},
		{asking("containers", "limits: {nvidia.com/gpu: 0, nvidia.com/hostdev: 1, cpu: 1}"), anywhere},
	} {
		p.dryRun(test.want, podIn("team", "", test.spec), selector)
	}
	p.dryRun(anywhere, podIn("default", "", oneGPU), selector)

	p.want("created", `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: h100.example.com},
		spec: {extendedResourceName: example.com/h100, selectors: [{cel: {expression: "device.driver == 'gpu.apportion.dev'"}}]}}`, "create -f -")
	p.want("created", "", "create priorityclass pool-h100 --value=0")
	for _, test := range []struct{ spec, want string }{
		{asking("containers", "limits: {example.com/h100: 1}"), inPool},
		{asking("containers", "limits: {deviceclass.resource.kubernetes.io/h100.example.com: 1}"), inPool},
		{asking("containers", "limits: {example.com/fuse: 1}"), anywhere},
		{"priorityClassName: pool-h100, " + oneGPU, strings.Replace(inPool, "small", "h100", 1)},
	} {
		p.dryRun(test.want, podIn("team", "", test.spec), selector)
	}
}
