package kueue

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/workload"
)

const deployment = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: serve, labels: {kueue.x-k8s.io/queue-name: team}}
spec:
  replicas: %d
  selector: {matchLabels: {app: serve}}
  template:
    metadata: {labels: {app: serve}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: x, resources: {limits: {apportion.dev/gpu-memory: 10Gi}}}]`

// The team has 40Gi.
func oneQuotaOfMemory(r rig) {
	submit := func(name, limits string) {
		pod := workload.PodWith("")
		must(r.T, yaml.Unmarshal([]byte(limits), &pod.Spec.Containers[0].Resources.Limits))
		r.submit(name, 1, pod)
	}
	const (
		used    = `get clusterqueue team -o jsonpath={.status.flavorsUsage[0].resources[?(@.name=="` + shareMemory + `")].total}`
		serving = "get pods -l app=serve -o jsonpath={..nodeName}"
	)

	submit("line", "{apportion.dev/gpu-memory: 10Gi}")
	r.runs("line", shareMemory, "10Gi")
	submit("count", "{apportion.dev/gpu-memory: 10Gi, nvidia.com/gpu: 2}")
	r.bound("count", 1)
	r.says("^30Gi$", used)

	r.apply(fmt.Appendf(nil, deployment, 2))
	r.says("^40Gi$", used)
	r.says("insufficient unused quota for "+shareMemory, "get workloads -o jsonpath={..message}")
	r.says("^node-a$", serving)
	r.finish("line")
	r.says("^node-a node-a$", serving)

	submit("one-more", "{apportion.dev/gpu-memory: 1Gi}")
	r.queued("one-more", shareMemory)
	r.apply(fmt.Appendf(nil, deployment, 0))
	r.runs("one-more", shareMemory, "1Gi")
	r.finish("count", "one-more")
}

// says repeats a command of kubectl until it succeeds with output that matches.
func (r rig) says(want, command string) {
	r.Helper()
	r.until(command+" says "+want, func(ctx context.Context) error {
		said, err := r.central.RunKubectl(ctx, nil, strings.Fields(command)...)
		if err == nil && !regexp.MustCompile(want).Match(said) {
			err = fmt.Errorf("it says %s", said)
		}
		return err
	})
}

func besideALimitRange(r rig) {
	const defaults = "run probe --image=x --dry-run=server -o jsonpath={..limits}"
	r.apply([]byte("---\n{apiVersion: v1, kind: LimitRange, metadata: {name: gpus}, spec: {limits: [{type: Container, max: {nvidia.com/gpu: 2}}]}}"))
	r.says("gpu", defaults)

	pod := workload.PodWith("")
	must(r.T, yaml.Unmarshal([]byte("{apportion.dev/gpu-memory: 5Gi}"), &pod.Spec.Containers[0].Resources.Limits))
	r.submit("ranged", 1, pod)
	r.bound("ranged", 1)
	r.says("^5Gi$", "get resourceclaims -o jsonpath={..consumedCapacity.memory}")

	r.finish("ranged")
	r.says("deleted", "delete limitrange gpus")
	r.says("^$", defaults)
}

// Kueue labels such a pod only after our webhook's first call.
func countInDefaultQueue(r rig) {
	r.apply([]byte(`---
{apiVersion: v1, kind: Namespace, metadata: {name: counts, labels: {apportion.dev/translate-counts: "true"}}}
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: LocalQueue, metadata: {name: default, namespace: counts}, spec: {clusterQueue: team}}`))
	r.says("queue-name", "run probe -n counts --image=x --dry-run=server -o yaml")

	r.apply([]byte("---\n{apiVersion: v1, kind: Pod, metadata: {name: pair, namespace: counts}, spec: {containers: [{name: main, image: x, resources: {limits: {nvidia.com/gpu: 2}}}]}}"))
	r.says("^gpu/node-a$", "get pod pair -n counts -o jsonpath={.spec.resourceClaims[0].name}/{.spec.nodeName}")
	r.says("patched", `patch pod pair -n counts --subresource=status -p {"status":{"phase":"Succeeded"}}`)
}
