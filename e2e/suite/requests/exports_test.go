package requests

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// A plan must give an edited export what the API server gives it. It may refuse only what the API server
// refuses, or admits with the warning that the edit has no effect.
func TestPlansAdmitEditedExportsAsTheAPIServerDoes(t *testing.T) {
	p := startPlane(t, "{}")
	p.schedule()
	p.createNamespace("other")
	var exports []string
	for i, limits := range []string{"apportion.dev/gpu-memory: 19Gi", "apportion.dev/gpu-memory: 19Gi, nvidia.com/gpu: 2", "nvidia.com/gpu: 2"} {
		// No node has the pod's label, so the pods take no room.
		pod := strings.Replace(podText(fmt.Sprint("original-", i), limits), "spec: {", "spec: {nodeSelector: {waits: here}, ", 1)
		exports = append(exports, p.kubectl(pod, "create -f - -o json"))
	}

	dice := rand.New(rand.NewPCG(1, 171))
	outcomes := map[string]bool{}
	for i := range 40 {
		text := exports[dice.IntN(len(exports))]
		edit := [][2]string{{"", ""}, {"19Gi", "30Gi"}, {`"nvidia.com/gpu": "2"`, `"apportion.dev/gpu-memory": "7Gi"`}, {"apportion.dev/requested", "note"}}[dice.IntN(4)]
		pod := p.parse(strings.ReplaceAll(text, edit[0], edit[1]))
		pod.Name, pod.Namespace, pod.Spec.NodeSelector = fmt.Sprint("edited-", i), []string{"default", "other"}[dice.IntN(2)], nil
		for _, remove := range []func(){
			func() { pod.UID = "" }, func() { pod.CreationTimestamp = metav1.Time{} }, func() { pod.ResourceVersion = "" }, func() { pod.Status = corev1.PodStatus{} },
		} {
			if dice.IntN(2) == 0 {
				remove()
			}
		}

		planned := p.planned(pod)
		if admitted := p.stored(pod); planned != admitted {
			t.Errorf("after the edit %q, pod %s/%s gets %q in a plan, and %q from the API server", edit, pod.Namespace, pod.Name, planned, admitted)
		}
		outcomes[planned] = true
	}
	if len(outcomes) < 5 {
		t.Errorf("the edits had only the outcomes %v", outcomes)
	}
}

const isRefused = "a refusal"

// planned returns the memory of each device that a plan gives a pod. That is 0 for a whole GPU.
func (p plane) planned(pod *corev1.Pod) (devices string) {
	text, err := json.Marshal(pod)
	p.must(err)
	file := filepath.Join(p.TempDir(), "pod.json")
	p.must(os.WriteFile(file, text, 0o600))
	program, err := cluster.Program(p.Context(), "apportion")
	p.must(err)

	command := exec.CommandContext(p.Context(), program, "simulate", "--cluster", "-f", file, "-o", "json", "--kubeconfig", p.central.Kubeconfig())
	output, _ := command.Output() // The originals are not placed, so the status is never 0.
	if command.ProcessState.ExitCode() == 2 {
		return isRefused
	}

	var plan simulate.Plan
	p.must(json.Unmarshal(output, &plan))
	for _, node := range plan.Nodes {
		for _, claim := range node.Pods[0].Claims {
			for _, device := range claim.Devices {
				if device.Share {
					devices += new(device.Consumed["memory"]).String() + " "
				} else {
					devices += "0 "
				}
			}
		}
	}
	return devices
}

// stored returns the same for the pod that the API server stores. No scheduler takes that pod.
func (p plane) stored(pod *corev1.Pod) (devices string) {
	pod.ResourceVersion, pod.Spec.SchedulingGates = "", []corev1.PodSchedulingGate{{Name: "example.com/test"}}
	text, err := json.Marshal(pod)
	p.must(err)
	defer p.kubectl("", "delete pod --ignore-not-found -n "+pod.Namespace+" "+pod.Name)
	if _, err := p.central.RunKubectl(p.Context(), text, "create", "--warnings-as-errors", "-f", "-"); err != nil {
		p.Log(err)
		return isRefused
	}

	got, err := p.client.CoreV1().Pods(pod.Namespace).Get(p.Context(), pod.Name, metav1.GetOptions{})
	p.must(err)
	for _, entry := range got.Spec.ResourceClaims {
		template, err := p.client.ResourceV1().ResourceClaimTemplates(pod.Namespace).Get(p.Context(), *entry.ResourceClaimTemplateName, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return isRefused // The pod would wait for ever.
		}
		p.must(err)
		request := template.Spec.Spec.Devices.Requests[0].Exactly
		devices += strings.Repeat(new(request.Capacity.Requests["memory"]).String()+" ", int(request.Count))
	}
	return devices + strings.Repeat("0 ", int(got.Spec.Containers[0].Resources.Limits.Name("nvidia.com/gpu", "").Value()))
}
