package quota

import (
	"fmt"
	"strings"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// pods are alike, and named NAME-0, NAME-1 and so on.
type pods struct {
	namespace, name string
	count           int
	// class is the priority class.
	class  string
	limit  string
	spread bool
}

func (p pods) manifest() string {
	annotations := ""
	if p.spread {
		annotations = `apportion.dev/spread: "true"`
	}

	var items []string
	for i := range p.count {
		items = append(items, fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s-%d, namespace: %s, annotations: {%s}},
			spec: {priorityClassName: %q, `+container+`}}`, p.name, i, p.namespace, annotations, p.class, p.limit))
	}
	return fmt.Sprintf(`{apiVersion: v1, kind: List, items: [%s]}`, strings.Join(items, ", "))
}

func (p pods) create(r shell.Rig) {
	r.Helper()
	r.Apply("%s", p.manifest())
}

func setScopedQuota(r shell.Rig, namespace, name, operator, class, hard string) {
	r.Apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: %s, namespace: %s}, spec: {hard: {limits.%s%s},
		scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: %s, values: [%s]}]}}}`, name, namespace, share, hard, operator, class)
	awaitUseOf(r, namespace, name, "0")
}

// createTeam creates a namespace without quotas.
func createTeam(r shell.Rig, namespace string) (deletePods func()) {
	r.Apply(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {apportion.dev/memory-quota: "true", apportion.dev/allow-claims: "true"}}}`, namespace)
	r.Await("^serviceaccount/default", "kubectl get serviceaccounts -o name -n "+namespace)
	return func() { r.Do("kubectl delete pods --all --wait=false -n " + namespace) }
}

// awaitPods waits until exactly so many pods whose names begin with a prefix run, on any node. The names
// of other pods must begin with another letter.
func awaitPods(r shell.Rig, namespace, prefix string, count int) {
	r.Helper()
	others := `(?:pod/[^` + prefix[:1] + `].*\n)*`
	r.Await(fmt.Sprintf(`^%s(?:pod/%s.*\n){%d}%[1]s$`, others, prefix, count), "kubectl get pods -o name --field-selector=status.phase=Running -n "+namespace)
}

func ownBorrowers(r shell.Rig) {
	deletePods := createTeam(r, "own")
	defer deletePods()
	setScopedQuota(r, "own", "guarantee", "NotIn", "borrowed", "20Gi")
	setScopedQuota(r, "own", "borrowing", "In", "borrowed", "40Gi")

	pods{namespace: "own", name: "borrow", count: 3, class: "borrowed", limit: share + "20Gi"}.create(r)
	awaitPods(r, "own", "borrow", 2)

	pods{namespace: "own", name: "own-high", count: 1, class: "owned", limit: share + "20Gi"}.create(r)
	pods{namespace: "own", name: "own-no-class", count: 1, limit: share + "20Gi"}.create(r)
	awaitPods(r, "own", "own", 1)
	r.Await(`exceeded quota: guarantee`, "kubectl get events -n own")
	awaitUseOf(r, "own", "guarantee", "20Gi")
	awaitUseOf(r, "own", "borrowing", "40Gi")
}

func classRule(r shell.Rig) {
	deletePods := createTeam(r, "rule")
	defer deletePods()
	r.Do("kubectl create quota count -n rule --hard=requests.nvidia.com/gpu=1")
	r.Await(`nvidia.com/gpu +0 `, "kubectl describe quota count -n rule")
	setScopedQuota(r, "rule", "guarantee", "In", "owned", "20Gi")

	partition := pods{namespace: "rule", name: "part", count: 1, class: "borrowed", limit: "apportion.dev/partition-memory: 10Gi"}
	err := r.Cluster.Apply(r.Context(), []byte(partition.manifest()))
	if err == nil || !strings.Contains(err.Error(), "add the key mig.apportion.dev.deviceclass.resource.k8s.io/devices") {
		r.Fatalf("no quota counts the partition, but: %v", err)
	}

	setScopedQuota(r, "rule", "rest", "NotIn", "owned", "20Gi")
	partition.create(r)
	awaitPods(r, "rule", "part", 1)
	awaitUseOf(r, "rule", "rest", "9984Mi")
}

func memberAndScopes(r shell.Rig) {
	deletePods := createTeam(r, "member")
	defer deletePods()
	r.Do("kubectl create rolebinding member -n member --clusterrole=edit --serviceaccount=member:default")
	r.Do("kubectl create quota ceiling -n member --hard=limits.apportion.dev/gpu-memory=40Gi")
	setScopedQuota(r, "member", "only-owned", "In", "owned", "20Gi")

	pods{namespace: "member", name: "borrow", count: 2, class: "borrowed", limit: share + "20Gi"}.create(r)
	awaitPods(r, "member", "borrow", 2)
	pods{namespace: "member", name: "third", count: 1, class: "borrowed", limit: share + "20Gi"}.create(r)

	answer := awaitAsMember(r, "member", `exceeded\s+quota:\s+ceiling`, "explain third-0")
	if strings.Contains(answer, "only-owned") {
		r.Error("a quota whose scope leaves out the pod is blamed")
	}
}

func guaranteeUnderCeiling(r shell.Rig) {
	deletePods := createTeam(r, "ceiling")
	defer deletePods()
	r.Do("kubectl create quota ceiling -n ceiling --hard=limits.apportion.dev/gpu-memory=400Gi")
	setScopedQuota(r, "ceiling", "guarantee", "In", "owned", "80Gi")

	pods{namespace: "ceiling", name: "own", count: 3, class: "owned", limit: share + "39Gi"}.create(r)
	pods{namespace: "ceiling", name: "borrow", count: 4, limit: share + "39Gi"}.create(r)
	awaitPods(r, "ceiling", "own", 2)
	awaitPods(r, "ceiling", "borrow", 4)
	awaitUseOf(r, "ceiling", "guarantee", "78Gi")
	awaitUseOf(r, "ceiling", "ceiling", "234Gi")
}

func joinedClaim(r shell.Rig) {
	deletePods := createTeam(r, "join")
	defer deletePods()
	setScopedQuota(r, "join", "guarantee", "NotIn", "borrowed", "20Gi")
	setScopedQuota(r, "join", "borrowing", "In", "borrowed", "40Gi")
	pods{namespace: "join", name: "borrow", count: 1, class: "borrowed", limit: share + "20Gi"}.create(r)
	awaitPods(r, "join", "borrow", 1)

	claim := r.Do("kubectl get resourceclaims -n join -o jsonpath={.items[0].metadata.name}")
	joiner := fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: own, namespace: join}, spec: {terminationGracePeriodSeconds: 1,
		resourceClaims: [{name: gpu, resourceClaimName: %s}],
		containers: [{name: main, image: %q, command: [sleep, 1d], resources: {claims: [{name: gpu}]}}]}}`, claim, cluster.BusyboxImage)
	if err := r.Cluster.Apply(r.Context(), []byte(joiner)); err == nil || !strings.Contains(err.Error(), "admitted with priorityClassName: borrowed") {
		r.Fatalf("the claim belongs to a borrower, but: %v", err)
	}

	r.Apply("%s", strings.Replace(joiner, "spec: {", "spec: {priorityClassName: borrowed, ", 1))
	awaitPods(r, "join", "own", 1)
	awaitUseOf(r, "join", "guarantee", "0")
	awaitUseOf(r, "join", "borrowing", "20Gi")
}
