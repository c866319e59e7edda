// Package gpumap tests the map in headless Chromium, against a local cluster that runs the demo. It
// needs root, chromium and npm.
package gpumap

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/browser"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/util/child"
)

const (
	root  = "../../.."
	types = "--instance-types=" + root + "/demo/simulate/types.yaml"
)

type rig struct {
	*testing.T
	cluster *cluster.Cluster
	client  kubernetes.Interface
	server  browser.Map
	page    *browser.Page
	axe     browser.Axe
}

func (r rig) must(err error) {
	r.Helper()
	shell.Must(r.T, err)
}

func (r rig) kubectl(input string, arguments ...string) string {
	r.Helper()
	return strings.TrimSpace(shell.Kubectl(r.T, r.cluster, input, arguments...))
}

// apportion runs the program on the cluster. Status 3 is for pods without a place.
func (r rig) apportion(input string, arguments ...string) []byte {
	r.Helper()
	cmd := exec.Command(r.server.Program, append(arguments, "--kubeconfig="+r.cluster.Kubeconfig())...)
	cmd.Stdin, cmd.Stderr, cmd.Env = strings.NewReader(input), os.Stderr, append(os.Environ(), "NO_PROXY=*", "no_proxy=*")
	output, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != 3 {
		r.must(err)
	}
	return output
}

func eval[T any](r rig, expression string) T {
	r.Helper()
	value, err := browser.Eval[T](r.page, expression)
	r.must(err)
	return value
}

func (r rig) until(expression string, values ...any) {
	r.Helper()
	r.must(r.page.Until(fmt.Sprintf(expression, values...)))
}

func (r rig) asideSays(text string) {
	r.Helper()
	r.until("$('aside')?.textContent.includes(%q)", text)
}
func (r rig) click(selector string) { r.Helper(); r.until("$(%q)?.click(), $(%[1]q)", selector) }
func (r rig) press(keys string)     { r.Helper(); r.must(chromedp.Do(r.page, chromedp.KeyEvent(keys))) }

// accessible has axe-core look at the page as it is, in both themes.
func (r rig) accessible() {
	r.Helper()
	violations, err := r.axe.Violations(r.page)
	r.must(err)
	for _, violation := range violations {
		r.Error(violation)
	}
}

func newRig(t *testing.T) (r rig) {
	r.T = t
	ctx, dir := context.WithoutCancel(t.Context()), t.TempDir()
	var err error
	r.axe, err = browser.FetchAxe(ctx, dir)
	r.must(err)
	s := shell.StartEvenIfShort(t, "map", cluster.DemoNodes...)
	r.cluster = s.Cluster
	r.client = s.Client
	r.must(r.cluster.InstallDriver(ctx, map[string]any{"fake": map[string]any{"driverVersion": cluster.LimitingDriver}, "map": map[string]any{"enabled": true}}))
	r.must(r.cluster.ApplyDemo(ctx, root+"/demo"))
	r.server, err = browser.StartMap(ctx, dir, "--kubeconfig="+r.cluster.Kubeconfig(), types)
	r.must(err)
	t.Cleanup(func() { r.must(r.server.Stop(os.Interrupt)) })
	r.page, err = browser.Open(ctx, 1400, 900)
	r.must(err)
	t.Cleanup(r.page.Close)
	return r
}

func TestTheMap(t *testing.T) {
	r := newRig(t)
	for i, test := range []struct {
		name string
		run  func(rig)
	}{
		{"pods are where nvidia-smi says", holders}, {"a pending pod", pending}, {"what if", whatIf}, {"reload, back and keys", views},
		{"idle owners", idleOwners}, {"a claim ends", claimEnds}, {"hostile names", hostile}, {"a lost GPU", lostGPU},
		{"no errors and no other hosts", clean}, {"two users in the cluster", twoUsers},
		{"a changed workload", changedWorkload}, {"exported objects", exportedObjects},
		{"a stuck pod", stuckPod}, {"the API server freezes", frozenAPIServer}, {"a wrong token", wrongToken}, {"the server ends", serverEnds},
	} {
		t.Run(test.name, func(t *testing.T) {
			own := r
			own.T = t
			// The tab remembers its last question, with the nodes to drain.
			defer eval[bool](own, "sessionStorage.removeItem('question'), true")
			own.must(r.page.Show(fmt.Sprintf("%s?test=%d#token=%s", r.server.URL, i, r.server.Token)))
			test.run(own)
			own.accessible()
		})
	}
}

func holders(r rig) {
	// The GPU UUIDs, MIG UUIDs and profiles that the page shows for each container.
	shown := map[string][]string{}
	for _, uuid := range eval[[]string](r, "$$('button.gpu').map(tile => tile.dataset.uuid)") {
		r.click("[data-uuid=" + uuid + "]")
		r.asideSays(uuid)
		for _, card := range eval[[]string](r, "$$('aside .card').map(card => card.innerText)") {
			for _, pod := range regexp.MustCompile(`Pod\s+(\S+).*\s+Containers\s+(.+)`).FindAllStringSubmatch(card, -1) {
				for container := range strings.SplitSeq(pod[2], ", ") {
					shown[pod[1]+"/"+container] = append(shown[pod[1]+"/"+container], devicesIn(uuid+" "+card)...)
				}
			}
		}
	}
	inside := map[string][]string{}
	for _, namespace := range cluster.DemoNamespaces {
		pods, err := r.client.CoreV1().Pods(namespace).List(r.Context(), metav1.ListOptions{})
		r.must(err)
		for _, pod := range pods.Items {
			for _, c := range pod.Spec.Containers {
				key := pod.Name + "/" + c.Name
				inside[key] = devicesIn(r.kubectl("", "exec", "-n", namespace, pod.Name, "-c", c.Name, "--", "nvidia-smi", "-L"))
				if namespace == "gpu-admin" { // It also sees the partitions of others.
					inside[key] = slices.DeleteFunc(inside[key], func(device string) bool { return !strings.HasPrefix(device, "GPU-") })
				}
				slices.Sort(shown[key])
			}
		}
	}
	if diff := cmp.Diff(inside, shown); diff != "" || len(inside) < 15 {
		r.Errorf("%d containers (-nvidia-smi +page):\n%s", len(inside), diff)
	}
	r.Logf("%d containers compared", len(inside))
	for pod, part := range map[string]float64{"one-gpu": 1, "mig-by-size": 0.25, "mig-by-profile": 0.125} {
		r.until(`(b => Math.abs(b.offsetWidth - %v * b.parentNode.clientWidth) <= 1)($('[title^="default/%s:"]'))`, part, pod)
	}
	if table := r.apportion("", "top", "--filter=one-gpu"); !regexp.MustCompile(`full +######## +100% +\d+% .* default/one-gpu.*\n$`).Match(table) {
		r.Errorf("apportion top:\n%s", table)
	}
}

func devicesIn(text string) []string {
	return slices.Sorted(slices.Values(regexp.MustCompile(`(GPU|MIG)-[0-9a-f-]{36}|\dg\.\d+gb`).FindAllString(text, -1)))
}

func podWith(gpus int, metadata string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {%s}
spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: "apportion.dev/busybox:dev", command: [sleep, "999"], resources: {limits: {nvidia.com/gpu: %d}}}]}`, metadata, gpus)
}

func pending(r rig) {
	r.kubectl(podWith(8, "name: greedy"), "create", "-f", "-")
	var e struct {
		simulate.Explanation
		Why struct{ Text why.Text }
	}
	r.must(json.Unmarshal(r.apportion("", "explain", "pod", "greedy", types, "-o=json"), &e))
	r.press("3")
	r.asideSays("default/greedy")
	r.asideSays(e.Nodes[0].Reason)
	r.asideSays("p5.48xlarge: it fits")
	for _, sentence := range slices.Concat([]why.Sentence{{Text: e.Why.Text.Summary}, {Text: e.Why.Text.Asks}}, e.Why.Text.Obstacles, e.Why.Text.Help) {
		r.asideSays(strings.ReplaceAll(sentence.Text, "`", ""))
	}
	if !strings.Contains(e.Nodes[0].Reason, "of 8 devices") || !strings.Contains(e.Why.Text.Asks, "eight whole GPUs") {
		r.Errorf("explain says %+v", e)
	}
}

func whatIf(r rig) {
	manifests, err := os.ReadFile(root + "/demo/simulate/fractions/fractions.yaml")
	r.must(err)
	compare := func(flags ...string) {
		arguments := append([]string{"simulate", "--cluster", "-f=-", types}, flags...)
		lines := strings.Split(strings.TrimSpace(string(r.apportion(string(manifests), arguments...))), "\n")
		r.asideSays(lines[len(lines)-1])
		var want map[string]any
		r.must(json.Unmarshal(r.apportion(string(manifests), append(arguments, "-o=json")...), &want))
		answers, _ := want["why"].([]any)
		for _, answer := range answers {
			r.asideSays(strings.ReplaceAll(answer.(map[string]any)["text"].(map[string]any)["summary"].(string), "`", ""))
		}
		delete(want, "why")
		// The command writes this note to stderr.
		warnings, _ := want["warnings"].([]any)
		want["warnings"] = append(warnings, "New nodes are planned with the installation's settings, unless a flag overrides them")
		if diff := cmp.Diff(want, eval[map[string]any](r, "import('./state.mjs').then(({state}) => state.whatIf.answer.plan)")); diff != "" {
			r.Errorf("(-simulate +page):\n%s", diff)
		}
		r.Log(lines[len(lines)-1])
	}
	r.must(r.page.Drop("{apiVersion: argoproj.io/v1alpha1, kind: Workflow, metadata: {name: w}, spec: {templates: [{container: {resources: {limits: {nvidia.com/gpu: 1}}}}]}}"))
	r.asideSays("Workflow default/w")
	r.asideSays("1 object not planned")
	r.must(r.page.Drop(string(manifests)))
	compare()
	r.until(`$('.block.planned[title^="default/embed-0: share of 6Gi"]')`)
	r.click("[aria-label=node-b] .name")
	r.click("#drain")
	r.until("$('textarea').value === '' && $('#verdict').textContent.includes('placed')")
	r.must(r.page.Drop(string(manifests)))
	compare("--drain=node-b")
}

func views(r rig) {
	const filtered = "$$('button.gpu').length === 2 && $('[name=q]').value === 'linked'"
	r.press("/" + kb.Backspace + "linked") // chromedp types the slash, whatever the page does with its key.
	r.until(filtered)
	second := eval[string](r, "$('[name=q]').blur(), $$('button.gpu')[1].dataset.uuid")
	r.press("g" + kb.ArrowRight + kb.Enter)
	r.asideSays(second)
	r.must(chromedp.Do(r.page, chromedp.Reload()))
	r.asideSays(second)
	r.until(filtered + " && $$('.lit').length === 2 && !location.href.includes('token')")
	eval[bool](r, "history.back(), true")
	r.until(filtered + " && !$('.lit') && $('.history canvas')")
	eval[bool](r, "history.back(), true")
	r.until("$$('button.gpu').length === 14 && $('[name=q]').value === ''")
}

func claimEnds(r rig) {
	uuid := eval[string](r, `$('[title^="default/one-gpu:"]').closest('.gpu').dataset.uuid`)
	r.kubectl("", "delete", "pod/one-gpu", "--wait=false")
	r.until("$('[data-uuid=%s].free .vacant')", uuid)
}

// hostile puts markup where the API server takes any text, and into all names by way of what-if.
func hostile(r rig) {
	const payload = `"'><img src=x onerror=window.hacked=1><script>window.hacked=1</script></textarea><svg/onload=hacked=1>${hacked=1}<a href=javascript:hacked=1>`
	harmless := func() {
		r.Helper()
		r.asideSays(payload)
		if eval[bool](r, "!!(window.hacked || $('body script, body svg, body a, img[src=x], [onerror], [onload]'))") {
			r.Fatal("markup was interpreted")
		}
	}
	r.kubectl(podWith(1, fmt.Sprintf("name: hostile, annotations: {a: %q}, ownerReferences: [{apiVersion: example.com/v1, kind: Any, name: %[1]q, uid: u, controller: true}]", payload)), "create", "-f", "-")
	r.click(`[title^="default/hostile:"]`)
	harmless()
	eval[bool](r, "$$('aside .link').find(link => link.textContent.includes('hacked')).click(), true")
	r.must(chromedp.Do(r.page, chromedp.Reload())) // Now it is in the URL, too.
	harmless()
	r.must(r.page.Drop(podWith(1, fmt.Sprintf("name: %q, namespace: %.63[1]q, labels: {%[1]q: %[1]q}", payload)) + "\n---\n" + podWith(30, fmt.Sprintf("name: %q", payload))))
	harmless()
}

func lostGPU(r rig) {
	machine, summary, err := workload.Machine(r.cluster.Nodes()[0])
	r.must(err)
	uuid := summary.GPUs[0].UUID
	watch, err := r.client.ResourceV1().ResourceSlices().Watch(r.Context(), metav1.ListOptions{TimeoutSeconds: new(int64(cluster.Patience.Seconds()))})
	r.must(err)
	defer watch.Stop()
	r.must(machine.LoseGPU(uuid))
	for text := []byte(nil); !strings.Contains(string(text), `"value":"lost"`); {
		event, open := <-watch.ResultChan()
		if !open {
			r.Fatal("no slice says that the GPU is lost")
		}
		text, err = json.Marshal(event.Object)
		r.must(err)
	}
	start := time.Now()
	r.until("$('[data-uuid=%s].broken')", uuid)
	r.Logf("the tile turned %v after the slice changed", time.Since(start).Round(time.Millisecond))
	r.click(".gpu.broken")
	r.asideSays("gpu.apportion.dev/health=lost:NoSchedule")
	r.asideSays("Cause")
}

func clean(r rig) {
	console, requests := r.page.Seen()
	r.Logf("%d requests", len(requests))

	// Kubernetes allows none of the hostile names, so that what-if was refused.
	refusal := regexp.MustCompile(`status of 400 .*/api/v1/what-if`)
	if len(console) != 1 || !refusal.MatchString(console[0]) || !slices.Contains(requests, r.server.URL+"api/v1/events") {
		r.Errorf("the console has %q, after %d requests", console, len(requests))
	}
	if foreign := slices.DeleteFunc(requests, func(url string) bool { return strings.HasPrefix(url, r.server.URL) }); len(foreign) > 0 {
		r.Errorf("requests to others: %q", foreign)
	}
}

// twoUsers look at the chart's map. Each may list the pods of one namespace.
func twoUsers(r rig) {
	const url = "http://127.0.0.1:19403/"
	r.kubectl("", "rollout", "status", "-n", cluster.DriverNamespace, "--timeout=3m", "deployment/apportion-map")
	forward, err := child.Start(exec.Command(r.cluster.Kubectl(), "port-forward", "-n", cluster.DriverNamespace, "service/apportion-map", "19403:80"), r.TempDir()+"/log")
	r.must(err)
	defer func() { r.must(forward.Stop(os.Kill)) }()
	ask := func(token, method, path, body string) string {
		request, err := http.NewRequest(method, url+"api/v1/"+path, strings.NewReader(body))
		r.must(err)
		request.Header = http.Header{"Authorization": {"Bearer " + token}, "X-Forwarded-User": {"admin"}, "X-Forwarded-Groups": {"system:masters"}}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		r.must(err)
		return response.Status + string(text)
	}
	r.must(cluster.Eventually(r.Context(), "a stranger is refused", func(context.Context) (bool, error) {
		answer := ask("wrong", "GET", "map", "")
		return strings.HasPrefix(answer, "401"), fmt.Errorf("%.200s", answer)
	}))
	names, token := []string{"default|linked-gpus|greedy", "gpu-admin|admin-access"}, ""
	for i, namespace := range cluster.DemoNamespaces {
		for _, object := range []string{"serviceaccount viewer", "role viewer --verb=list --resource=pods", "rolebinding viewer --role=viewer --serviceaccount=" + namespace + ":viewer"} {
			r.kubectl("", strings.Fields("create -n "+namespace+" "+object)...)
		}
		r.must(cluster.Eventually(r.Context(), "the role is in force", func(ctx context.Context) (bool, error) {
			err := exec.CommandContext(ctx, r.cluster.Kubectl(), "auth", "can-i", "list", "pods", "-n", namespace, "--as=system:serviceaccount:"+namespace+":viewer").Run()
			return err == nil, err
		}))
		token = r.kubectl("", "create", "token", "-n", namespace, "viewer")
		for _, answer := range []string{ask(token, "GET", "map", ""), ask(token, "POST", "what-if?drain=node-a&drain=node-b", "")} {
			missing := slices.ContainsFunc(strings.Split(names[i], "|"), func(name string) bool { return !strings.Contains(answer, name) })
			if other := regexp.MustCompile(names[1-i]).FindString(answer); other != "" || missing {
				r.Errorf("the user of %s sees %q, or not all of their own: %.2000s", namespace, other, answer)
			}
		}
		if answer := ask(token, "GET", "pending/default/greedy", ""); !strings.HasPrefix(answer, []string{"200", "403"}[i]) || strings.Contains(answer, "gpu-admin") {
			r.Errorf("the user of %s asks for room: %.2000s", namespace, answer)
		}
		if answer := ask(token, "POST", "what-if?namespace="+cluster.DemoNamespaces[1-i], podWith(1, "name: probe")); !strings.HasPrefix(answer, "403") {
			r.Errorf("a what-if in the other's namespace: %.200s", answer)
		}
	}
	r.must(chromedp.Do(r.page, chromedp.Navigate(url)))
	r.until("$('[name=token]')")
	r.accessible()
	eval[bool](r, fmt.Sprintf("$('[name=token]').value = %q; $('.primary').click(); true", token))
	r.until(`$('[title^="in use:"]') && !document.body.innerHTML.includes('default') && $('.figures').innerText.includes('idle')`)
}

func serverEnds(r rig) {
	r.must(r.server.Stop(os.Interrupt))
	r.until(`/does not answer. This is how it was \d+ s ago/.test($('.banner.stale')?.innerText) && $('button.gpu')`)
	r.press("4")
	r.click("#simulate")
	r.asideSays("The map's server does not answer. Check")
}
