package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// watchedGPU is a pod that has a whole GPU, and admin access to it that names no amounts.
const watchedGPU = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: work}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: watch}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, adminAccess: true}}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: watched}
spec:
  containers: [{name: c, image: i}]
  resourceClaims: [{name: work, resourceClaimName: work}, {name: watch, resourceClaimName: watch}]
`

// A g6.xlarge has one GPU, and before 1.38 admin access consumes it a second time.
func TestSimulateFollowsTheVersionOfKubernetes(t *testing.T) {
	const node = "---\n{apiVersion: v1, kind: Node, metadata: {name: cpu}, status: {nodeInfo: {kubeletVersion: v1.38.2-gke.1}}}"
	for _, test := range []struct {
		more, version string
		status        int
		want          string
	}{
		{"", "", 3, "1 not placed"},
		{"", "1.37", 3, "1 not placed"},
		{"", "1.38", 0, "0 not placed"},
		{node, "", 0, "0 not placed"},
		{node, "v1.37.2", 3, "1 not placed"},
		{"", "latest", 2, `"latest" is not a version of Kubernetes`},
	} {
		file := filepath.Join(t.TempDir(), "pod.yaml")
		if err := os.WriteFile(file, []byte(watchedGPU+test.more), 0o600); err != nil {
			t.Fatal(err)
		}
		status, stdout, stderr := call(t, "simulate", "-f", file, "--instance-types", "g6.xlarge", "--kubernetes-version", test.version)
		if status != test.status || !strings.Contains(stdout+stderr, test.want) {
			t.Errorf("version %q and %q: status %d, want %d and %q:\n%s%s", test.version, test.more, status, test.status, test.want, stdout, stderr)
		}
	}
}

// tracedJob is a pod whose claim for admin access to all GPUs comes before its claim for one GPU.
const tracedJob = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: observe}
spec: {spec: {devices: {requests: [{name: all, exactly: {deviceClassName: gpu.apportion.dev, allocationMode: All, adminAccess: true}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: one-gpu}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}}
---
apiVersion: v1
kind: Pod
metadata: {name: traced-job}
spec:
  containers: [{name: c, image: i}]
  resourceClaims: [{name: observe, resourceClaimTemplateName: observe}, {name: work, resourceClaimTemplateName: one-gpu}]
`

// A g6.xlarge has one GPU, so both claims must get the same one.
func TestAdminAccessDoesNotKeepAPodFromItsOwnGPU(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pod.yaml")
	if err := os.WriteFile(file, []byte(tracedJob), 0o600); err != nil {
		t.Fatal(err)
	}

	status, stdout, stderr := call(t, "simulate", "-f", file, "--instance-types", "g6.xlarge", "--kubernetes-version", "1.37.4", "--no-shares", "--no-partitions")
	if status != 0 || !strings.Contains(stdout, "0 not placed") {
		t.Errorf("status %d, want the pod to be placed:\n%s%s", status, stdout, stderr)
	}
}

func TestASmallPartitionIsPlannedOnAnRTXPRO6000(t *testing.T) {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: small},
  spec: {containers: [{name: main, image: model, resources: {limits: {apportion.dev/partition-memory: 10Gi}}}]}}`
	file := filepath.Join(t.TempDir(), "pod.yaml")
	if err := os.WriteFile(file, []byte(pod), 0o600); err != nil {
		t.Fatal(err)
	}

	status, stdout, stderr := call(t, "simulate", "-f", file, "--instance-types", "g7e.2xlarge")
	if status != 0 || !strings.Contains(stdout, "1 x 1g.24gb\n") {
		t.Errorf("status %d, want the card's smallest partition:\n%s%s", status, stdout, stderr)
	}
}
