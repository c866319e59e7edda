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
	says := func(want, command string) {
		r.Helper()
		r.until(command+" says "+want, func(ctx context.Context) error {
			said, err := r.central.RunKubectl(ctx, nil, strings.Fields(command)...)
			if err == nil && !regexp.MustCompile(want).Match(said) {
				err = fmt.Errorf("it says %s", said)
			}
			return err
		})
	}
	const (
		used    = `get clusterqueue team -o jsonpath={.status.flavorsUsage[0].resources[?(@.name=="` + shareMemory + `")].total}`
		serving = "get pods -l app=serve -o jsonpath={..nodeName}"
	)

	submit("line", "{apportion.dev/gpu-memory: 10Gi}")
	r.runs("line", shareMemory, "10Gi")
	submit("count", "{apportion.dev/gpu-memory: 10Gi, nvidia.com/gpu: 2}")
	r.bound("count", 1)
	says("^30Gi$", used)

	r.apply(fmt.Appendf(nil, deployment, 2))
	says("^40Gi$", used)
	says("insufficient unused quota for "+shareMemory, "get workloads -o jsonpath={..message}")
	says("^node-a$", serving)
	r.finish("line")
	says("^node-a node-a$", serving)

	submit("one-more", "{apportion.dev/gpu-memory: 1Gi}")
	r.queued("one-more", shareMemory)
	r.apply(fmt.Appendf(nil, deployment, 0))
	r.runs("one-more", shareMemory, "1Gi")
	r.finish("count", "one-more")
}
