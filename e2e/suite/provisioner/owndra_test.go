package provisioner

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/util/child"
)

var (
	karpenter115       = flag.String("karpenter-1.15", "", `the program bench/karpenter115/cmd/kwok, which "make test-karpenter-aws" builds`)
	karpenter115Source = flag.String("karpenter-1.15-source", "", "the directory of that Karpenter's module, for its CRDs")
)

// awsTypes have the memory of their GPUs from pkg/providers/drametadata of Karpenter's provider for AWS 1.15.3.
var awsTypes = []struct {
	name            string
	gpus, memoryMiB int
}{{"g4dn.12xlarge", 4, 15360}, {"g6.12xlarge", 4, 23034}, {"p5.48xlarge", 8, 81152}}

// ownDRA is a cluster with Karpenter's own DRA support, and without the provisioner.
type ownDRA struct {
	kwok.Space
	installation *gpurequest.Installation
	started      map[string]bool
}

func TestKarpentersOwnDRA(t *testing.T) {
	if *karpenter115 == "" {
		t.Skip("make test-karpenter-aws runs this test")
	}
	c := startOwnDRA(t)

	const bound = 7 // for each type
	for _, it := range awsTypes {
		c.request(it.name, "mixed", "nvidia.com/gpu", "1", "2")
		c.request(it.name, "mixed", gpurequest.ShareMemory, "3Gi", "4Gi", "5Gi")
		c.request(it.name, "largest", gpurequest.ShareMemory, fmt.Sprint(it.memoryMiB, "Mi"))
		c.request(it.name, "too-large", gpurequest.ShareMemory, fmt.Sprint(it.memoryMiB+1, "Mi"))
		c.request(it.name, "small", gpurequest.ShareMemory, "1Gi")
	}
	c.untilBound(bound * len(awsTypes))
	c.Until("Karpenter has initialized its nodes", func() (bool, any) {
		claims := c.NodeClaims("")
		return !slices.ContainsFunc(claims, func(claim karpenterv1.NodeClaim) bool { return !claim.Is(karpenterv1.Initialized) }), claims
	})
	for _, pod := range c.Pods() {
		if (pod.Spec.NodeName == "") != (pod.Spec.NodeSelector["case"] == "too-large") {
			t.Errorf("pod %s has the node %q", pod.Name, pod.Spec.NodeName)
		}
	}
	// Each type needs one node for each case but too-large.
	if claims := c.NodeClaims(""); len(claims) != 3*len(awsTypes) || len(c.started) != len(claims) {
		t.Errorf("there are %d NodeClaims after %d nodes, want %d", len(claims), len(c.started), 3*len(awsTypes))
	}

	c.DeletePods()
	c.Until("Karpenter has removed the empty nodes", func() (bool, any) {
		claims := c.NodeClaims("")
		return len(claims) == 0, len(claims)
	})
}

func startOwnDRA(t *testing.T) ownDRA {
	r := kwok.Rig{T: t}
	dir, err := os.MkdirTemp("", "pr-") // short, as a cluster's directory must be
	r.Must(err)
	r.Central = shell.StartCentral(t, dir)
	r.Client = kubernetes.NewForConfigOrDie(r.Central.Config)

	r.Kubectl("", "create", "-f", *karpenter115Source+"/pkg/apis/crds", "-f", *karpenter115Source+"/kwok/apis/crds")
	r.Kubectl("", "wait", "--for=condition=Established", "crd", "--all")
	r.Kubectl(`
apiVersion: karpenter.kwok.sh/v1alpha1
kind: KWOKNodeClass
metadata: {name: default}
---
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: gpu}
spec:
  limits: {nodes: 20}
  disruption: {consolidationPolicy: WhenEmpty, consolidateAfter: 5s, budgets: [{nodes: 100%}]}
  template:
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      requirements: [{key: case, operator: Exists}]`, "create", "-f", "-")
	c := ownDRA{Space: r.NewNamespace("team"), installation: installClassesOfTheGuide(r), started: map[string]bool{}}

	r.Must(r.Central.StartScheduler(t.Context()))
	r.Must(r.Central.StartControllers("resourceclaim-controller", "garbage-collector-controller"))
	startKarpenter115(r)
	return c
}

// installClassesOfTheGuide creates the DeviceClasses that the chart renders for the guide's first values.
func installClassesOfTheGuide(r kwok.Rig) *gpurequest.Installation {
	steps, err := page.Read("../../../docs/guides/provisioner.md")
	r.Must(err)
	var values map[string]any
	r.Must(yaml.Unmarshal([]byte(steps[0].Text), &values))
	manifests, err := chart.Render("../../../deployments/helm/apportion", chart.Release{Name: "apportion", Namespace: "default"}, values)
	r.Must(err)

	var classes []*resourceapi.DeviceClass
	for document := range strings.SplitSeq(string(manifests), "\n---\n") {
		if strings.Contains(document, "\nkind: DeviceClass\n") {
			class := &resourceapi.DeviceClass{}
			r.Must(yaml.UnmarshalStrict([]byte(document), class))
			class, err = r.Client.ResourceV1().DeviceClasses().Create(r.Context(), class, metav1.CreateOptions{})
			r.Must(err)
			classes = append(classes, class)
		}
	}

	installation, err := gpurequest.Find("", classes)
	r.Must(err)
	return installation
}

func startKarpenter115(r kwok.Rig) {
	var types []json.RawMessage
	for _, it := range awsTypes {
		types = append(types, fmt.Appendf(nil, `{"name": %q, "architecture": "amd64", "operatingSystems": ["linux"],
			"resources": {"cpu": "48", "memory": "192Gi", "nvidia.com/gpu": "%d"},
			"offerings": [{"Price": 1, "Requirements": [
				{"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["zone-a"]},
				{"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]}]}]}`, it.name, it.gpus))
	}
	data, err := json.Marshal(types)
	r.Must(err)
	file := filepath.Join(r.TempDir(), "types.json")
	r.Must(os.WriteFile(file, data, 0o600))

	command := exec.Command(*karpenter115)
	command.Env = []string{
		"KUBECONFIG=" + r.Central.Kubeconfig(), "DISABLE_LEADER_ELECTION=true", "METRICS_PORT=0", "HEALTH_PROBE_PORT=0",
		"INSTANCE_TYPES_FILE_PATH=" + file, "IGNORE_DRA_REQUESTS=false",
	}
	log := filepath.Join(r.TempDir(), "karpenter.log")
	process, err := child.Start(command, log)
	r.Must(err)
	r.Cleanup(func() {
		r.Must(process.Stop(os.Kill))
		if r.Failed() {
			r.Log(child.Tail(log, 30))
		}
	})
}

// request creates a pod for each amount, converted as the webhook does. Only pods of one group and type share nodes.
func (c ownDRA) request(instanceType, group string, name corev1.ResourceName, amounts ...string) {
	for _, amount := range amounts {
		family, _, _ := strings.Cut(instanceType, ".")
		pod := c.Pod(strings.ToLower(family+"-"+group+"-"+amount), "")
		pod.Spec.NodeSelector = map[string]string{corev1.LabelInstanceTypeStable: instanceType, "case": group}
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{name: resource.MustParse(amount)}
		c.Create(converted(c.Space, c.installation, pod))
	}
}

// converted returns a pod as the webhook converts it, and stores its template.
func converted(s kwok.Space, in *gpurequest.Installation, pod *corev1.Pod) *corev1.Pod {
	pod.Namespace = s.Name
	result, err := in.Translate(pod, in.CountsIn(nil))
	s.Must(err)
	if result.Template == nil {
		s.Fatalf("the request of pod %s was not converted", pod.Name)
	}

	result.Template.TypeMeta = metav1.TypeMeta{APIVersion: "resource.k8s.io/v1", Kind: "ResourceClaimTemplate"}
	manifest, err := json.Marshal(result.Template)
	s.Must(err)
	s.Kubectl(string(manifest), "apply", "--server-side", "-f", "-")
	return result.Pod
}

// untilBound starts the nodes that Karpenter launches, until so many pods are bound.
func (c ownDRA) untilBound(want int) {
	c.Until(fmt.Sprint(want, " pods are bound"), func() (bool, any) {
		nodes, err := c.Client.CoreV1().Nodes().List(c.Context(), metav1.ListOptions{})
		c.Must(err)
		for _, node := range nodes.Items {
			if !c.started[node.Name] {
				c.started[node.Name] = true
				c.startNode(&node)
			}
		}

		bound := len(slices.DeleteFunc(c.Pods(), func(pod corev1.Pod) bool { return pod.Spec.NodeName == "" }))
		return bound >= want, fmt.Sprint(bound, " pods on ", len(nodes.Items), " nodes")
	})
}

// startNode does what the kubelet and the driver would, without a device plugin.
func (c ownDRA) startNode(node *corev1.Node) {
	class := c.installation.Class
	policy := catalog.Policy{DriverName: class.Name}
	policy.Devices.NoPartitions = strings.Contains(class.Annotations[drivername.NewNodesAnnotation], "--no-partitions=true")
	instanceType, err := catalog.Lookup(node.Labels[corev1.LabelInstanceTypeStable])
	c.Must(err)
	templates, err := catalog.Templates(instanceType, policy)
	c.Must(err)

	c.Kubectl("", "patch", "node", node.Name, "--subresource=status", "--type=merge", "--patch",
		`{"status":{"conditions":[{"type":"Ready","status":"True"}],"capacity":{"nvidia.com/gpu":null},"allocatable":{"nvidia.com/gpu":null}}}`)
	_, err = workload.Publish(c.Context(), c.Client, templates[0], node)
	c.Must(err)
}
