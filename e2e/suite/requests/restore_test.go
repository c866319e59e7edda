package requests

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/testing/samples"
)

// Like Velero, it restores the pods before their controllers, without status, owners and nodes.
func restored(r shell.Rig) {
	r.Do("kubectl create namespace backup")
	r.Await("default", "kubectl get serviceaccounts -n backup")
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: bare, namespace: backup}, spec: %s}`, spec("node-a", "apportion.dev/gpu-memory: 1500Mi"))
	for kind, limits := range map[string]string{"Deployment": share, "StatefulSet": "apportion.dev/gpu-memory: 2500Mi"} {
		r.Apply(`{apiVersion: apps/v1, kind: %s, metadata: {name: app, namespace: backup},
			spec: {selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, spec: %s}}}`, kind, spec("node-a", limits))
	}
	const running = "kubectl get pods -n backup --field-selector=status.phase=Running -o name"
	before := r.Await(`^(?:pod/\S+\n){3}$`, running)

	var dump unstructured.UnstructuredList
	r.Must(dump.UnmarshalJSON([]byte(r.Do("kubectl get pods,controllerrevisions,replicasets,deployments,statefulsets -n backup -o json"))))
	r.Do("kubectl delete namespace backup")
	r.Do("kubectl create namespace backup")
	r.Await("default", "kubectl get serviceaccounts -n backup")

	for _, object := range dump.Items {
		for _, path := range [][]string{{"status"}, {"spec", "nodeName"}, {"metadata", "uid"}, {"metadata", "resourceVersion"}, {"metadata", "ownerReferences"}} {
			unstructured.RemoveNestedField(object.Object, path...)
		}
	}
	text, err := dump.MarshalJSON()
	r.Must(err)
	_, err = r.Cluster.RunKubectl(r.Context(), text, "create", "-f", "-")
	r.Must(err)

	r.Await("^"+before+"$", running)
	restoredFromARelease(r)
	r.Do("kubectl delete namespace backup")
}

// Release 0.6.0 gave the smaller init container of this pod its own share.
func restoredFromARelease(r shell.Rig) {
	var pod corev1.Pod
	r.Must(json.Unmarshal(samples.Read(r, "92dca42/smaller-init-pod.json"), &pod))
	pod.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}
	pod.Namespace = "backup"

	text, err := json.Marshal(pod)
	r.Must(err)
	_, err = r.Cluster.RunKubectl(r.Context(), text, "create", "-f", "-")
	r.Must(err)

	template := *pod.Spec.ResourceClaims[0].ResourceClaimTemplateName
	r.Await("^Running/"+template+"$", "kubectl get pod sample -n backup -o jsonpath={.status.phase}/{.spec.resourceClaims[0].resourceClaimTemplateName}")
	r.Await("^12Gi 4Gi$", "kubectl get resourceclaimtemplate "+template+" -n backup -o jsonpath={..capacity.requests.memory}")
}

func webhookIsDown(r shell.Rig) {
	r.Do("apportion doctor")
	r.Do("kubectl scale -n apportion-system deployment/apportion-webhook --replicas=0")
	r.Await("(?s)webhook has no ready pod.*exit status 3", "apportion doctor")
	r.Await(`(?s)limits +fail.*failed calling webhook.*exit status 3`, "apportion check node-a")
	r.Do("kubectl scale -n apportion-system deployment/apportion-webhook --replicas=2")
	r.Await("created", `kubectl run probe --image=x --dry-run=server --overrides={"spec":{"containers":[{"name":"a","image":"x","resources":{"limits":{"apportion.dev/gpu-memory":"1Gi"}}}]}}`)
}
