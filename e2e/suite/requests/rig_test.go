// Package requests tests GPU requests in resources.limits: their admission on a control plane without
// nodes, and their pods on a local cluster.
package requests

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/internal/webhook"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// plane is a control plane with the webhook, the claim controller and the scheduler, and one Node of
// eight H100 that is only an object.
type plane struct {
	testing.TB
	central     *cluster.Central
	client      kubernetes.Interface
	stopWebhook func()
}

func (p plane) must(err error) {
	p.Helper()
	shell.Must(p.TB, err)
}

func startPlane(t testing.TB, values string, apiServerFlags ...string) plane {
	p := plane{TB: t}
	dir, err := os.MkdirTemp("/tmp", "requests") // The path of t.TempDir is too long for a cluster.
	p.must(err)
	t.Cleanup(func() { p.must(os.RemoveAll(dir)) })
	p.central = shell.StartCentral(t, dir, apiServerFlags...)

	p.client, err = kubernetes.NewForConfig(p.central.Config)
	p.must(err)
	p.stopWebhook = webhook.Start(t, p.central, values)
	return p
}

func (p plane) schedule() {
	p.startScheduling()
	p.addNode("node-a", nil)
}

func (p plane) startScheduling() {
	p.must(p.central.StartScheduler(p.Context()))
	p.must(p.central.StartControllers("resourceclaim-controller", "namespace-controller", "garbage-collector-controller", "resourcequota-controller"))
}

// enableDoctor creates a GPUNode, without which doctor takes Apportion for missing.
func (p plane) enableDoctor() {
	p.want("created", "", "create -f ../../../deployments/helm/apportion/crds")
	p.await("created", "{apiVersion: fleet.apportion.dev/v1alpha1, kind: GPUNode, metadata: {name: node-a}}", "create -f -")
}

// addNode adds a node with eight H100s, which is only an object.
func (p plane) addNode(name string, labels map[string]string, edits ...func(*resourceapi.ResourceSlice)) {
	node := &corev1.Node{Name: name, Labels: labels}
	node.Status.Allocatable = corev1.ResourceList{
		corev1.ResourcePods: resource.MustParse("1000"), corev1.ResourceCPU: resource.MustParse("2"), corev1.ResourceMemory: resource.MustParse("24Gi"),
	}
	_, err := p.client.CoreV1().Nodes().Create(p.Context(), node, metav1.CreateOptions{})
	p.must(err)

	facts, err := busynodes.Inventory()
	p.must(err)
	var contents []busynodes.Slice
	for _, slice := range devicemodel.Build(facts, devicemodel.Policy{}.ForDriver("gpu.apportion.dev")).Slices(nil) {
		contents = append(contents, busynodes.Slice{Slice: slice})
	}
	for _, slice := range (busynodes.Way{}).Objects(node.Name, contents) {
		for _, edit := range edits {
			edit(slice)
		}
		_, err := p.client.ResourceV1().ResourceSlices().Create(p.Context(), slice, metav1.CreateOptions{})
		p.must(err)
	}
}

// kubectl returns the output, and the error's text after it. A command that begins with "apportion" goes
// to the CLI, whose lines are joined.
func (p plane) kubectl(input, command string) string {
	if words := strings.Fields(command); words[0] == "apportion" {
		program, err := cluster.Program(p.Context(), words[0])
		p.must(err)
		output, err := exec.CommandContext(p.Context(), program, append(words[1:], "--kubeconfig", p.central.Kubeconfig())...).CombinedOutput()
		return fmt.Sprint(strings.Join(strings.Fields(string(output)), " "), " ", err)
	}

	output, err := p.central.RunKubectl(p.Context(), []byte("---\n"+input), strings.Fields(command)...)
	if err != nil {
		return fmt.Sprintf("%s%v", output, err)
	}
	return string(output)
}

// await repeats a command until what it says matches.
func (p plane) await(pattern, input, command string) {
	p.Helper()
	p.must(cluster.Eventually(p.Context(), command+" says "+pattern, func(context.Context) (bool, error) {
		said := p.kubectl(input, command)
		return regexp.MustCompile(pattern).MatchString(said), errors.New(said)
	}))
}

func (p plane) want(pattern, input, command string) {
	p.Helper()
	if said := p.kubectl(input, command); !regexp.MustCompile(pattern).MatchString(said) {
		p.Errorf("kubectl %s does not say %s: %s", command, pattern, said)
	}
}

func podText(name, limits string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {containers: [{name: main, image: x, resources: {limits: {%s}}}]}}`, name, limits)
}

func templateText(name, request string) string {
	return fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: %s}, spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %s}}]}}}}`, name, request)
}

func (p plane) parse(text string) *corev1.Pod {
	var pod corev1.Pod
	p.must(yaml.UnmarshalStrict([]byte(text), &pod))
	return &pod
}
