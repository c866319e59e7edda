package quota

import (
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/internal/shell"
)

const (
	namedClaim = `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: gpu, namespace: %s, labels: {version: %s}},
		spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}}`
	removeFinalizer = ` --type=merge -p {"metadata":{"finalizers":null}}`
	refusal         = "delete the pods in status.reservedFor"
)

// asMember runs kubectl as a user with the role edit.
func asMember(r shell.Rig, input, command string) error {
	_, err := r.Cluster.RunKubectl(r.Context(), []byte(input), strings.Fields(command+" --as=member")...)
	return err
}

// holdClaim creates a namespace with a quota of one device, and a pod that names a claim.
func holdClaim(r shell.Rig, namespace string) {
	r.Do("kubectl create namespace " + namespace)
	r.Do("kubectl create rolebinding member --clusterrole=edit --user=member -n " + namespace)
	r.Do("kubectl create quota devices --hard=gpu.apportion.dev.deviceclass.resource.k8s.io/devices=1 -n " + namespace)
	r.Await(`devices +0 `, "kubectl describe quota devices -n "+namespace)
	r.Await("^serviceaccount/default", "kubectl get serviceaccounts -o name -n "+namespace)

	r.Must(asMember(r, fmt.Sprintf(namedClaim, namespace, "first"), "apply -f -"))
	createPods(r, namespace, "pod", 1, "claims: [{name: gpu}]", "{name: gpu, resourceClaimName: gpu}")
}

func TestAMemberCannotFreeAClaimInUse(t *testing.T) {
	r := start(t, "h100-sxm5-80gb:1")
	r.Install("{}")
	holdClaim(r, "team-a")
	awaitRunning(r, "team-a", 1)
	holdClaim(r, "team-b")

	r.Step("the member may apply, but not replace or remove the finalizer", func(r shell.Rig) {
		changed := fmt.Sprintf(namedClaim, "team-a", "second")
		r.Must(asMember(r, changed, "apply -f -"))
		r.Must(asMember(r, changed, "apply --server-side --force-conflicts -f -"))
		if err := asMember(r, changed, "replace -f -"); err == nil || !strings.Contains(err.Error(), refusal) {
			r.Errorf("kubectl replace: %v", err)
		}

		r.Must(asMember(r, "", "delete resourceclaim gpu -n team-a --wait=false"))
		if err := asMember(r, "", "patch resourceclaim gpu -n team-a"+removeFinalizer); err == nil || !strings.Contains(err.Error(), refusal) {
			r.Errorf("kubectl patch: %v", err)
		}
		r.Await(`devices +1 `, "kubectl describe quota devices -n team-a")
		r.Await("^$", "kubectl get pod pod-0 -n team-b -o jsonpath={.spec.nodeName}")
		r.Do("kubectl patch resourceclaim gpu -n team-a --dry-run=server" + removeFinalizer)
	})

	r.Step("the claim goes with its pod", func(r shell.Rig) {
		r.Must(asMember(r, "", "delete pod pod-0 -n team-a"))
		r.Await("^$", "kubectl get resourceclaims -o name -n team-a")
		awaitRunning(r, "team-b", 1)
	})

	r.Step("other drivers' claims are untouched", otherDriver)

	r.Step("a namespace can be deleted", func(r shell.Rig) {
		r.Do("kubectl delete namespace team-b --timeout=3m")
	})

	r.Step("the claim of a deleted node is freed", func(r shell.Rig) {
		holdClaim(r, "team-c")
		awaitRunning(r, "team-c", 1)
		r.Do("kubectl delete node a")
		r.Await("^$", "kubectl get resourceclaim gpu -n team-c -o jsonpath={.metadata.finalizers}{.status.allocation}")
	})
}

func otherDriver(r shell.Rig) {
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: nic, namespace: team-a, finalizers: [resource.kubernetes.io/delete-protection]},
		spec: {devices: {requests: [{name: nic, exactly: {deviceClassName: nic.example.com}}]}}}`)
	r.Do(`kubectl patch resourceclaim nic -n team-a --subresource=status --type=merge -p {"status":{` +
		`"allocation":{"devices":{"results":[{"request":"nic","driver":"nic.example.com","pool":"a","device":"nic-0"}]}},` +
		`"reservedFor":[{"apiGroup":"example.com","resource":"machines","name":"m","uid":"m"}]}}`)
	r.Must(asMember(r, "", "patch resourceclaim nic -n team-a"+removeFinalizer))
}
