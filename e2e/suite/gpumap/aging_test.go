package gpumap

import (
	"fmt"
	"strings"
	"syscall"

	"github.com/chromedp/chromedp"
)

func changedWorkload(r rig) {
	const deployment = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: chat}, spec: {replicas: 2, selector: {matchLabels: {app: chat}}, template: {metadata: {labels: {app: chat}},
  spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: "apportion.dev/busybox:dev", command: [sleep, "999"], resources: {limits: {cpu: 10m, apportion.dev/gpu-memory: 1Gi}}}]}}}}`
	r.kubectl(deployment, "create", "-f", "-")
	defer r.kubectl("", "delete", "deployment/chat")
	r.kubectl("", "rollout", "status", "deployment/chat")
	r.until(`$$('[title^="default/chat-"]').length >= 2`)

	r.must(r.page.Drop(deployment))
	r.asideSays("Your pods: 0 on nodes that exist, 0 on new nodes, 0 not placed, 2 staying on their nodes")
	r.must(r.page.Drop(strings.Replace(deployment, "1Gi", "900Gi", 1)))
	r.asideSays("Your pods: 0 on nodes that exist, 0 on new nodes, 2 not placed")
}

// stuckPod has a holder that ignores SIGTERM. It shows that the page asks again
// though nothing changes, as it must to see the holder become overdue five minutes later.
func stuckPod(r rig) {
	r.kubectl(`{apiVersion: v1, kind: Pod, metadata: {name: stuck}, spec: {terminationGracePeriodSeconds: 600, hostNetwork: true,
  containers: [{name: c, image: "apportion.dev/busybox:dev", command: [sleep, "999"], ports: [{containerPort: 7777}], resources: {limits: {apportion.dev/gpu-memory: 1Gi}}}]}}`, "create", "-f", "-")
	defer r.kubectl("", "delete", "pods", "stuck", "next", "--force", "--grace-period=0")
	r.kubectl("", "wait", "--for=condition=Ready", "--timeout=3m", "pod/stuck")
	node := r.kubectl("", "get", "pod/stuck", "-o=jsonpath={.spec.nodeName}")
	r.kubectl("", "delete", "pod/stuck", "--wait=false")
	r.kubectl(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: next}, spec: {hostNetwork: true, nodeSelector: {kubernetes.io/hostname: %s},
  containers: [{name: c, image: none, ports: [{containerPort: 7777}], resources: {limits: {apportion.dev/gpu-memory: 1Gi}}}]}}`, node), "create", "-f", "-")

	r.must(r.page.Show(r.server.URL + "?panel=pending&pod=default/next"))
	r.asideSays("Wait: pods that are terminating on " + node)
	r.until(`/Searched [5-9] s ago\./.test($('.card.selected .age').innerText)`)
	r.until(`/Searched [0-4] s ago\./.test($('.card.selected .age').innerText)`)
}

func frozenAPIServer(r rig) {
	r.must(r.cluster.SignalAPIServer(syscall.SIGSTOP))
	err := r.page.Until("$('.banner.stale')")
	age := eval[int](r, `+/how it was (\d+) s ago/.exec($('.banner.stale')?.innerText)?.[1]`)
	r.must(r.cluster.SignalAPIServer(syscall.SIGCONT))
	r.must(err)

	// It has been frozen for at least as long as the map has waited for an answer.
	if age < 5 {
		r.Errorf("the banner says that the data is %d seconds old", age)
	}
	r.until("!$('.banner.stale')")
}

func wrongToken(r rig) {
	for i, token := range []string{"wrong", "“" + r.server.Token + "”"} {
		r.must(chromedp.Do(r.page, chromedp.Navigate(fmt.Sprintf("%s?q=node-a&try=%d#token=%s", r.server.URL, i, token))))
		r.until("$('.sign-in')?.innerText.includes('The token was refused')")
	}
	eval[bool](r, fmt.Sprintf("$('[name=token]').value = %q; $('.primary').click(); true", r.server.Token))
	r.until("$('button.gpu') && $('[name=q]').value === 'node-a'")
}
