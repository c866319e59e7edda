package policies

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// manifestOfGuide returns the block of a guide that begins with a file's name.
func manifestOfGuide(r shell.Rig, page, file string) []byte {
	guide, err := os.ReadFile("../../../docs/guides/" + page)
	r.Must(err)
	return regexp.MustCompile("(?s)```yaml\n# " + file + "\n(.*?)```").FindSubmatch(guide)[1]
}

func podSpec(limits, claims string) string {
	return fmt.Sprintf(`{terminationGracePeriodSeconds: 1, resourceClaims: [%s], containers: [{name: main, image: %q, command: [sleep, 1d], resources: {limits: {%s}}}]}`,
		claims, cluster.BusyboxImage, limits)
}

func pod(limits, claims string) string {
	return `{apiVersion: v1, kind: Pod, metadata: {generateName: pod-}, spec: ` + podSpec(limits, claims) + "}"
}

func claim(requests string) string {
	return `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {generateName: claim-}, spec: {devices: {requests: [` + requests + `]}}}`
}

func createNamespace(r shell.Rig, name string) {
	r.Do("kubectl create namespace " + name)
	r.Await("default", "kubectl get serviceaccounts -n "+name)
}

// create returns the API server's refusal, or nothing.
func create(r shell.Rig, namespace, manifest string) string {
	output, err := r.Cluster.RunKubectl(r.Context(), []byte(manifest), "create", "-n", namespace, "-f", "-")
	if err != nil {
		return string(output) + err.Error()
	}
	return ""
}

const (
	aShare   = "apportion.dev/gpu-memory: 1Gi"
	oneClaim = "{name: a, resourceClaimName: a}"
)

func TestTheGuidesPolicies(t *testing.T) {
	r := shell.Start(t, "rules", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:8"})
	r.Install("{requests: {counts: labeled}}")

	r.Step("no GPUs", func(r shell.Rig) { noGPUs(r, "web") })
	r.Step("at most two GPUs", atMostTwo)
}

func noGPUs(r shell.Rig, namespace string) {
	createNamespace(r, namespace)
	quota := strings.NewReplacer("team-a", namespace, "devices: 4", "devices: 0").Replace(string(manifestOfGuide(r, "quotas.md", "quotas.yaml")))
	r.Must(r.Cluster.Apply(r.Context(), []byte(quota)))
	r.Await(`devices +0 +0`, "kubectl describe quota -n "+namespace)
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: own, namespace: %s},
		spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}}}`, namespace)

	for name, spec := range map[string]string{
		"count":     podSpec("nvidia.com/gpu: 1", ""),
		"sized":     podSpec("nvidia.com/gpu: 1, "+aShare, ""),
		"share":     podSpec(aShare, ""),
		"partition": podSpec("apportion.dev/partition-memory: 10Gi", ""),
		"two":       podSpec("", "{name: a, resourceClaimTemplateName: own}, {name: b, resourceClaimTemplateName: own}"),
	} {
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: %s}, spec: %s}`, name, namespace, spec)
		r.Await("exceeded quota: gpus", "kubectl events -n "+namespace+" --for=pod/"+name)
		r.Await("^Pending$", "kubectl get pod -o jsonpath={.status.phase}{.spec.nodeName} -n "+namespace+" "+name)
	}
	if refusal := create(r, namespace, claim("{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}")); !strings.Contains(refusal, "exceeded quota") {
		r.Errorf("a handwritten claim gets %q", refusal)
	}
}

func atMostTwo(r shell.Rig) {
	const (
		tooMany   = "at most two GPUs"
		twoClaims = "a pod may have one claim"
	)
	r.Must(r.Cluster.Apply(r.Context(), manifestOfGuide(r, "locked-down.md", "two-gpus.yaml")))
	for _, namespace := range []string{"plain", "converted"} {
		createNamespace(r, namespace)
		r.Do("kubectl label namespace " + namespace + " gpus=capped")
	}
	r.Do("kubectl label namespace converted apportion.dev/translate-counts=true")

	gpus := func(name, amount string) string {
		return fmt.Sprintf("{name: %s, exactly: {deviceClassName: gpu.apportion.dev, %s}}", name, amount)
	}
	// A policy takes effect a moment after it is created, so each begins with a refusal, which is awaited.
	for _, test := range []struct{ namespace, manifest, refusal string }{
		{"plain", claim(gpus("a", "count: 3")), tooMany},
		{"plain", pod("", oneClaim+", {name: b, resourceClaimName: b}"), twoClaims},
		{"plain", pod("nvidia.com/gpu: 1", oneClaim), twoClaims},
		{"plain", pod(aShare, oneClaim), twoClaims},
		{"plain", pod("nvidia.com/gpu: 3, "+aShare, ""), tooMany},
		{"converted", pod("nvidia.com/gpu: 3", ""), tooMany},
		{"plain", claim(gpus("a", "count: 2") + ", " + gpus("b", "count: 1")), tooMany},
		{"plain", claim(gpus("a", "allocationMode: All")), tooMany},
		{"plain", claim("{name: a, firstAvailable: [{name: x, deviceClassName: gpu.apportion.dev}, {name: z, deviceClassName: mig.apportion.dev, count: 3}]}"), tooMany},

		{"plain", pod("nvidia.com/gpu: 2", ""), ""},
		{"converted", pod("nvidia.com/gpu: 2", ""), ""},
		{"plain", pod("nvidia.com/gpu: 2, "+aShare, ""), ""},
		{"plain", pod(aShare, ""), ""},
		{"plain", pod("", oneClaim), ""},
		{"plain", pod("", ""), ""},
		{"plain", claim(""), ""},
		{"plain", claim(gpus("a", "count: 2") + ", {name: nics, exactly: {deviceClassName: nic.example.com, count: 4}}"), ""},
	} {
		expect(r.T, test.manifest, test.refusal, func(context.Context) error {
			if refusal := create(r, test.namespace, test.manifest); refusal != "" {
				return errors.New(refusal)
			}
			return nil
		})
	}
	r.Await(`^(pod/\S+\n){1,}$`, "kubectl get pods -n converted --field-selector=status.phase=Running -o name")
}
