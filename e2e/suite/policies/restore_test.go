package policies

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/node/gpunode"
)

// inVelerosOrder has pods before their controllers, and the other kinds by the alphabet.
const inVelerosOrder = "pods,replicasets,controllerrevisions,deployments,resourceclaims,resourceclaimtemplates,resourcequotas,statefulsets"

func TestTheGuidesRestore(t *testing.T) {
	node := cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:4"}
	var backup unstructured.UnstructuredList
	saved := t.Run("into the same cluster", func(t *testing.T) {
		r := shell.Start(t, "restore", node)
		r.Install("{}")
		createNamespace(r, "team")
		r.Do("kubectl create quota gpus -n team --hard=gpu.apportion.dev.deviceclass.resource.k8s.io/devices=4")
		r.Await(`devices +0 +4`, "kubectl describe quota -n team")
		const workload = `{apiVersion: apps/v1, kind: %s, metadata: {name: app, namespace: team},
			spec: {replicas: %d, selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, spec: %[3]s}}}`
		r.Apply(workload, "StatefulSet", 1, podSpec("nvidia.com/gpu: 1", ""))
		r.Apply(workload, "Deployment", 2, podSpec(aShare, ""))
		awaitTeam(r)

		r.Must(backup.UnmarshalJSON([]byte(r.Do("kubectl get -n team -o json " + inVelerosOrder))))
		r.Do("kubectl delete namespace team")

		// Velero leaves out what has this label. Other tools do not, which the next test shows.
		ofVelero := backup.DeepCopy()
		ofVelero.Items = slices.DeleteFunc(ofVelero.Items, func(object unstructured.Unstructured) bool {
			return object.GetLabels()["velero.io/exclude-from-backup"] == "true"
		})
		restore(r, *ofVelero)
		awaitTeam(r)
		r.Await("^gpunode.*/a\n$", "kubectl get gpunodes -o name -l velero.io/exclude-from-backup=true")
	})
	if !saved {
		return
	}

	t.Run("before Apportion is installed", func(t *testing.T) {
		r := shell.Start(t, "restore", node)
		restore(r, backup)
		r.Install("{}")
		followDoctor(r)
	})
}

func awaitTeam(r shell.Rig) {
	r.Await(`^(pod/\S+\n){3}$`, "kubectl get pods -n team --field-selector=status.phase=Running -o name")
	r.Await(`devices +3 +4`, "kubectl describe quota -n team")
}

// restore drops what Velero drops, and goes on after the errors that the guide calls harmless.
func restore(r shell.Rig, backup unstructured.UnstructuredList) {
	createNamespace(r, "team")
	for _, object := range backup.DeepCopy().Items {
		for _, path := range []string{"status", "spec.nodeName", "metadata.uid", "metadata.resourceVersion", "metadata.generateName", "metadata.ownerReferences"} {
			unstructured.RemoveNestedField(object.Object, strings.Split(path, ".")...)
		}
		text, err := object.MarshalJSON()
		r.Must(err)

		refusal := create(r, "team", string(text))
		if refusal != "" && object.GetKind() != "ResourceClaimTemplate" {
			r.Fatalf("%s %s is not restored: %s", object.GetKind(), object.GetName(), refusal)
		}
	}
}

func followDoctor(r shell.Rig) {
	command := regexp.MustCompile(`kubectl --kubeconfig \S+ delete resourceclaims -n team( \S+){3}\n`).FindString(r.Await("(?s).*without an owner.*", "apportion doctor"))
	if command == "" {
		r.Fatalf("doctor does not name the three claims:\n%s", r.Do("apportion doctor"))
	}

	r.Do(command)
	awaitTeam(r)
	if report := r.Do("apportion doctor"); strings.Contains(report, "without an owner") {
		r.Errorf("after its command, doctor says:\n%s", report)
	}

	// A StatefulSet needs room in the quota to replace its pod.
	r.Do("kubectl delete pod -n team app-0")
	awaitTeam(r)
}

// OpenShift enables this admission plugin.
func TestARestoredGPUNodeIsWrittenWithoutPermissionToSetItsOwner(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "owners")
	must(t, err)
	central := shell.StartCentral(t, dir, "--enable-admission-plugins=OwnerReferencesPermissionEnforcement")
	crds, err := chart.CRDs(chartDir)
	must(t, err)
	manifests, err := chart.Render(chartDir, chart.Release{Name: cluster.DriverRelease, Namespace: cluster.DriverNamespace}, nil)
	must(t, err)
	shell.Kubectl(t, central, string(crds), "create", "-f", "-")
	shell.Kubectl(t, central, "", "wait", "--for=condition=Established", "crd", "--all")
	shell.Kubectl(t, central, "", "create", "namespace", cluster.DriverNamespace)
	shell.Kubectl(t, central, string(manifests), "create", "-f", "-")
	shell.Kubectl(t, central, "{apiVersion: fleet.apportion.dev/v1alpha1, kind: GPUNode, metadata: {name: node-a}}", "create", "-f", "-")

	config := rest.CopyConfig(central.Config)
	config.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:apportion-system:apportion-kubelet-plugin",
		Extra:    map[string][]string{"authentication.kubernetes.io/node-name": {"node-a"}},
	}
	plugin, err := gpunode.NewClient(config)
	must(t, err)
	write := func(want string) {
		t.Helper()
		node := &corev1.Node{Name: "node-a", UID: "a"}
		must(t, plugin.Write(t.Context(), node, fleet.GPUNodeStatus{Product: "T4"}))
		if got := shell.Kubectl(t, central, "", "get", "gpunode", "node-a", "-o=jsonpath={.status.product}/{.metadata.ownerReferences[*].uid}"); got != want {
			t.Errorf("the product and the owner are %q, want %q", got, want)
		}
	}

	write("T4/")
	shell.Kubectl(t, central, "", "delete", "gpunode", "node-a")
	write("T4/a")
}
