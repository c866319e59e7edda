package gpumap

import (
	"strings"
	"time"
)

// exportedObjects pastes what kubectl prints, with the API server's defaults and all that admission has added.
func exportedObjects(r rig) {
	const deployment = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: exported, labels: {app: exported}}, spec: {replicas: 2, selector: {matchLabels: {app: exported}}, template: {metadata: {labels: {app: exported}},
  spec: {terminationGracePeriodSeconds: 0,
    topologySpreadConstraints: [{maxSkew: 2, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: exported}}, matchLabelKeys: [pod-template-hash]}],
    containers: [{name: c, image: "apportion.dev/busybox:dev", command: [sleep, "999"], ports: [{containerPort: 80}], resources: {limits: {cpu: 10m, apportion.dev/gpu-memory: 1Gi}}}]}}}}`
	// After a few what-ifs, the map takes only one a second.
	pace := time.NewTicker(time.Second)
	defer pace.Stop()
	drop := func(text string) {
		<-pace.C
		r.must(r.page.Drop(text))
	}
	export := func(object string) string { return r.kubectl("", "get", object, "-o", "yaml") }

	r.kubectl(deployment+"\n---\n"+podWith(30, "name: waiting"), "create", "-f", "-")
	defer r.kubectl("", "delete", "deployment/exported", "pod/waiting")
	r.kubectl("", "rollout", "status", "--timeout=3m", "deployment/exported")
	r.until(`$$('[title^="default/exported-"]').length >= 2`)
	r.must(r.page.Show(r.server.URL + "?panel=pending"))
	r.asideSays("default/waiting")

	drop(export("deployment/exported"))
	r.asideSays("Your pods: 0 on nodes that exist, 0 on new nodes, 0 not placed, 2 staying on their nodes")

	withPods := r.kubectl("", "get", "deployments,replicasets,pods", "-l", "app=exported", "-o", "yaml")
	drop(strings.Replace(withPods, "cpu: 10m", "cpu: 9k", 1))
	r.asideSays("Your pods: 0 on nodes that exist, 0 on new nodes, 2 not placed")

	drop(strings.Replace(export("deployment/exported"), "\n  replicas: 2\n", "\n", 1))
	r.asideSays("0 not placed, 2 staying on their nodes")

	drop(export("pod/waiting"))
	r.asideSays("exists as it is given, and is still pending")
	r.until("$('#verdict').textContent.includes(', 1 not placed') && !/staying on their nodes/.test($('aside').textContent)")

	pod := export("pod/" + r.kubectl("", "get", "pods", "-l", "app=exported", "-o=jsonpath={.items[0].metadata.name}"))
	drop(pod)
	r.asideSays("Your pods: 0 on nodes that exist, 0 on new nodes, 0 not placed, 1 staying on their nodes")
	drop(strings.ReplaceAll(pod, "cpu: 10m", "cpu: 11m"))
	r.asideSays("Your pods: 1 on nodes that exist, 0 on new nodes, 0 not placed")
	drop(strings.ReplaceAll(pod, "cpu: 10m", "cpu: 9k"))
	r.asideSays("Your pods: 0 on nodes that exist, 0 on new nodes, 1 not placed")

	drop(strings.ReplaceAll(pod, "1Gi", "200Gi"))
	r.asideSays("its annotation apportion.dev/requested does not match")
	// The copy keeps the UID, and gets a share of its own.
	drop(strings.Replace(pod, "\n  name: exported-", "\n  name: copy-", 1))
	r.asideSays("Your pods: 1 on nodes that exist, 0 on new nodes, 0 not placed")
	r.until("!$('aside').textContent.includes('1 go')")
}
