package provisioner

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// catalogOnly is the flag that the chart passes when its values list no instance types.
const catalogOnly = "--instance-types="

// createPool creates a NodePool that is deleted with the test.
func createPool(r kwok.Rig, name, labels, limits, requirements string) {
	r.Kubectl(fmt.Sprintf(`
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: %s, labels: {%s}}
spec:
  limits: {%s}
  disruption: {consolidationPolicy: WhenEmptyOrUnderutilized, consolidateAfter: 5s, budgets: [{nodes: 100%%}]}
  template:
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      expireAfter: 720h
      requirements: [%s]`, name, labels, limits, requirements), "create", "-f", "-")
	r.Cleanup(func() { r.Kubectl("", "delete", "nodepool", name) })
	r.Kubectl("", "wait", "--for=condition=Ready", "--timeout=3m", "nodepool/"+name)
}

// asOnAWS shows the provisioner an EC2NodeClass wherever Karpenter has a KWOKNodeClass.
func asOnAWS(w http.ResponseWriter, request *http.Request, next http.Handler) {
	if !strings.HasPrefix(request.URL.Path, "/apis/karpenter.sh/") {
		next.ServeHTTP(w, request)
		return
	}
	body, err := io.ReadAll(request.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	body = []byte(strings.NewReplacer(`"karpenter.k8s.aws"`, `"karpenter.kwok.sh"`, "EC2NodeClass", "KWOKNodeClass", "karpenter.k8s.aws/ec2nodeclass", "karpenter.kwok.sh/kwoknodeclass").Replace(string(body)))
	request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	request.Header.Del("Accept-Encoding")
	answer := httptest.NewRecorder()
	next.ServeHTTP(answer, request)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(answer.Code)
	_, _ = strings.NewReplacer(`"karpenter.kwok.sh"`, `"karpenter.k8s.aws"`, "KWOKNodeClass", "EC2NodeClass").WriteString(w, answer.Body.String()) // It may have ended.
}

// ordinaryPool has a NodePool that selects as the provider for AWS documents it, and no list of types.
func ordinaryPool(r kwok.Rig) {
	s := r.NewNamespace("ordinary")
	createPool(r, s.Name, `apportion.dev/provision: "true"`, "cpu: 1000", `
        {key: case, operator: In, values: [ordinary]},
        {key: kubernetes.io/arch, operator: In, values: [amd64]},
        {key: kubernetes.io/os, operator: In, values: [linux]},
        {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]},
        {key: karpenter.k8s.aws/instance-category, operator: In, values: [g, p]},
        {key: karpenter.k8s.aws/instance-family, operator: In, values: [g4dn, g5]},
        {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: ["4"]},
        {key: karpenter.k8s.aws/instance-gpu-manufacturer, operator: In, values: [nvidia]}`)
	// The provisioner takes g5.xlarge for the cheapest, and knows nothing of zone-c.
	const karpentersChoice = "g5.2xlarge zone-c spot"
	first := r.StartProvisioner(kwok.Direct, catalogOnly)
	s.Create(s.Pod("any", "one"))
	s.UntilPods(1)
	s.WantNodes(karpentersChoice)
	r.Must(first.Stop(os.Interrupt))

	r.Kubectl(`
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ec2nodeclasses.karpenter.k8s.aws}
spec:
  group: karpenter.k8s.aws
  scope: Cluster
  names: {kind: EC2NodeClass, plural: ec2nodeclasses}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`, "create", "-f", "-")
	r.Kubectl("", "wait", "--for=condition=Established", "crd/ec2nodeclasses.karpenter.k8s.aws")
	r.Kubectl("apiVersion: karpenter.k8s.aws/v1\nkind: EC2NodeClass\nmetadata: {name: default}\nstatus: {subnets: [{zone: zone-c}, {zone: zone-d}]}", "create", "-f", "-")
	r.StartProvisioner(asOnAWS, catalogOnly)
	pinned := s.Pod("pinned", "three")
	pinned.Spec.NodeSelector[corev1.LabelTopologyZone], pinned.Spec.NodeSelector["karpenter.sh/capacity-type"] = "zone-d", "on-demand"
	s.Create(pinned)
	s.UntilPods(2)
	s.WantNodes(karpentersChoice, "g5.12xlarge zone-d on-demand")
	if drifted := r.Kubectl("", "get", "nodeclaims", "-l", "case=ordinary", "-o", `jsonpath={..conditions[?(@.type=="Drifted")].reason}`); drifted != "" {
		r.Errorf("Karpenter finds that the nodes do not meet the pool's requirements: %s", drifted)
	}
}

// noMachineLeft has pods that ask for nvidia.com/gpu, the provisioner's defaults, and a pool with GPUs
// of Karpenter's own. Karpenter alone would keep its nodes for 720 hours.
func noMachineLeft(r kwok.Rig) {
	s := r.NewSpace("unchanged")
	createPool(r, "gpus", "", "", `{key: case, operator: In, values: [unchanged]}, {key: node.kubernetes.io/instance-type, operator: In, values: [g6.4xlarge]}`)
	pod := func(name, pool string) *corev1.Pod {
		pod := s.Pod(name, "")
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}
		if pool != "" {
			pod.Spec.NodeSelector[karpenterv1.NodePoolLabel] = pool
		}
		return pod
	}
	s.Create(pod("karpenters", "gpus"))
	s.UntilPods(1)
	claim, node := "nodeclaim/"+r.NodeClaims(karpenterv1.NodePoolLabel + "=gpus")[0].Name, "node/"+s.Pods()[0].Spec.NodeName
	r.Kubectl("", "wait", claim, "--timeout=3m", `--for=jsonpath={.status.conditions[?(@.type=="Initialized")].reason}=ResourceNotRegistered`)
	for _, request := range [][]string{
		{node, "-p", "metadata: {labels: {karpenter.sh/initialized: 'true', trusted: much}}"},
		{node, "-p", "metadata: {labels: {karpenter.sh/initialized: 'true'}}\nspec: {unschedulable: true}"},
		{node, "-p", "metadata: {labels: {trusted: much}}"},
		{claim, "--subresource=status", "--type=merge", "-p", "status: {providerID: other}"},
	} {
		// As a member of this group it may get objects, which kubectl does first.
		_, err := r.Central.RunKubectl(r.Context(), nil, append([]string{"patch", "--as", kwok.Account, "--as-group=system:masters"}, request...)...)
		if err == nil || !strings.Contains(err.Error(), "the provisioner may") {
			r.Errorf("%v: %v", request, err)
		}
	}

	r.StartProvisioner(kwok.Direct)
	r.Kubectl("", "wait", claim, "--timeout=3m", "--for=condition=Initialized")
	s.Create(pod("provisioners", s.Name), pod("anybodys", ""))
	s.UntilPods(3)
	r.Log(kwok.Space{Rig: r, Name: metav1.NamespaceDefault}.Event("Misconfigured", "two nodes").Message)
	r.Until("the nodes in use are left, and only those", func() (bool, any) {
		claims := r.NodeClaims("case=" + s.Name)
		return len(claims) == 3 && s.Released(), len(claims)
	})
	s.UntilPods(3)
	r.Kubectl("", "get", claim, node)
	s.DeletePods()
	r.Until("no machine is left", func() (bool, any) {
		left := r.Kubectl("", "get", "nodeclaims,nodes", "-l", "case="+s.Name, "-o", "name")
		return left == "", left
	})
}

// limitOnGPUs has a pool of Karpenter's own that may have one GPU. Karpenter stops counting the GPUs of a
// node that is initialized, so marking it would let the pool grow without a bound.
func limitOnGPUs(r kwok.Rig) {
	s := r.NewNamespace("capped")
	const requirements = `{key: case, operator: In, values: [capped]}, {key: node.kubernetes.io/instance-type, operator: In, values: [g6.4xlarge]}`
	createPool(r, "capped", "", "nvidia.com/gpu: 1", requirements)
	createPool(r, "open", "", "", requirements)
	create := func(name, pool string) {
		pod := s.Pod(name, "")
		pod.Spec.NodeSelector[karpenterv1.NodePoolLabel] = pool
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}
		// Karpenter would otherwise count on the first node, whose GPU it does not see as taken.
		pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("10")}
		s.Create(pod)
	}
	r.StartProvisioner(kwok.Direct)
	create("first", "capped")
	s.UntilPods(1)
	// Once the later node is marked, the provisioner has looked at the first.
	create("later", "open")
	s.UntilPods(2)
	r.Kubectl("", "wait", "nodeclaims", "-l", karpenterv1.NodePoolLabel+"=open", "--timeout=3m", "--for=condition=Initialized")
	create("second", "capped")
	s.Event("FailedScheduling", "exceed limits")
	if claims := r.NodeClaims(karpenterv1.NodePoolLabel + "=capped"); len(claims) != 1 {
		r.Fatalf("%d NodeClaims in a pool that may have one GPU", len(claims))
	}

	// This is what the provisioner must not do.
	r.Kubectl("", "label", "nodes", "-l", karpenterv1.NodePoolLabel+"=capped", "karpenter.sh/initialized=true")
	s.UntilPods(3)
	s.DeletePods()
	r.Kubectl("", "delete", "nodeclaims", "-l", "case=capped")
}

// poolDeleted takes the guide's step to undo, while a pod has a node of the pool.
func poolDeleted(r kwok.Rig) {
	s := r.NewSpace("undone")
	r.StartProvisioner(kwok.Direct)
	s.Create(s.Pod("pod", "one"))
	s.UntilPods(1)
	node := s.Pods()[0].Spec.NodeName

	r.Kubectl("", "delete", "nodepool", s.Name)

	r.Kubectl("", "wait", "--for=delete", "--timeout=3m", "node/"+node)
	r.Until("no NodeClaim is left", func() (bool, any) {
		left := s.NodeClaims("case=" + s.Name)
		return len(left) == 0, left
	})
}
