// Package autoscaler asks cluster-autoscaler's own packages about the local cluster, and Prometheus
// what an autoscaler of pods would.
package autoscaler

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/promtest"
)

func TestAutoscalers(t *testing.T) {
	r := shell.Start(t, "ca", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:4"}, cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:4"})
	r.Do("kubectl create configmap -n kube-system cluster-autoscaler-status")
	values := r.Await(`(?s)driverName: .*counts: labeled\n`, "apportion preflight -o values")
	r.Install(values)

	r.Step("a migration by hand", func(r shell.Rig) {
		migrate(r, func() { r.Do("kubectl label node a --overwrite " + offLabel + "=false") })
		r.Await("^$", protection)
	})
	r.Await("^$", "kubectl get resourceclaims -A -o name")
	r.Do("kubectl label node a " + offLabel + "-")
	r.Step("by the operator", func(r shell.Rig) {
		r.Install(values + "operator: {enabled: true}")
		migrate(r, func() {
			r.Do(`kubectl patch gpufleet ` + fleet.FleetName + ` --type=merge -p {"spec":{"migration":{"mode":"Replace"}}}`)
		})
		r.Await("^$", protection)
	})

	r.Do("kubectl label namespace default apportion.dev/translate-counts=true apportion.dev/allow-claims=true")
	r.Step("nodes come and go", scale)
	r.Step("the guide's query", query)
}

const (
	noScaleDown = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
	offLabel    = "nvidia.com/gpu.deploy.device-plugin"
	protection  = `kubectl get node a -o jsonpath={..cluster-autoscaler\.kubernetes\.io/scale-down-disabled}`
	wholeGPU    = "nvidia.com/gpu: 1"
	idle        = "sleep, 1d"
)

func deploy(r shell.Rig, name string, replicas int, limit, command string) {
	r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s, namespace: default}, spec: {replicas: %d, selector: {matchLabels: {app: %[1]s}},
		template: {metadata: {labels: {app: %[1]s}}, spec: {terminationGracePeriodSeconds: 1, volumes: [{name: fake, hostPath: {path: %[5]s}}],
		containers: [{name: work, image: "apportion.dev/apportion:dev", command: [%[4]s], resources: {limits: {%[3]s}}, volumeMounts: [{name: fake, mountPath: %[5]s}]}]}}}}`,
		name, replicas, limit, command, cluster.MachineDir)
}

func runAvoiding(r shell.Rig, node, name string, replicas int) {
	r.Do("kubectl cordon " + node)
	deploy(r, name, replicas, wholeGPU, idle)
	r.Do("kubectl rollout status --timeout=3m deployment/" + name)
	r.Do("kubectl uncordon " + node)
}

// migrate moves node a, which has four pods, while node b has one free GPU.
func migrate(r shell.Rig, move func()) {
	machine, err := r.Machine("a").Summary()
	r.Must(err)
	if _, err := r.Try("kubectl get daemonset -n kube-system nvidia-device-plugin-a"); err != nil {
		plugin, err := deviceplugin.DaemonSet(r.Context(), r.Cluster.Node("a"), deviceplugin.Whole(deviceplugin.GPU, machine.GPUs...)...)
		r.Must(err)
		_, err = r.Client.AppsV1().DaemonSets("kube-system").Create(r.Context(), plugin, metav1.CreateOptions{})
		r.Must(err)
	}
	r.Must(deviceplugin.WaitAllocatable(r.Context(), r.Client, "a", deviceplugin.GPU, 4))
	runAvoiding(r, "b", "old", 4)
	runAvoiding(r, "a", "new", 3)

	r.Await("true", protection)
	unprotected := look(r)
	info, err := unprotected.snapshot.GetNodeInfo("a")
	r.Must(err)
	delete(info.Node().Annotations, noScaleDown)
	if !unprotected.removes("a") {
		r.Error("cluster-autoscaler no longer miscounts these pods, so the protection can go")
	}
	r.Do("apportion preflight")

	bothStayUntil(r, "Fenced")
	move()
	bothStayUntil(r, "Draining")
	r.Do("kubectl delete pods -l app=old")
	r.Do("kubectl rollout status --timeout=3m deployment/old")
	bothStayUntil(r, "Migrated")
	r.Do("kubectl delete deployments --all --cascade=foreground")
}

// Seven pods need both nodes.
func bothStayUntil(r shell.Rig, phase string) {
	r.Must(cluster.Eventually(r.Context(), "node a is "+phase, func(context.Context) (bool, error) {
		now := r.Do("kubectl get gpunode a -o jsonpath={.status.migration}")
		if l := look(r); l.removes("a") || l.removes("b") {
			r.Fatalf("a node can go while node a is %s", now)
		}
		return now == phase, nil
	}))
}

func scale(r shell.Rig) {
	runAvoiding(r, "b", "fill", 1)
	if l := look(r); !l.removes("a") || !l.removes("b") {
		r.Error("either node could go: one is idle, and the other's pod fits there")
	}

	deploy(r, "fill", 8, wholeGPU, idle)
	r.Do("kubectl rollout status --timeout=3m deployment/fill")
	for _, test := range []struct {
		limit       string
		pods, nodes int
	}{{wholeGPU, 20, 5}, {"apportion.dev/partition-memory: 20Gi", 3, 1}} {
		deploy(r, "pending", test.pods, test.limit, idle)
		r.Await(fmt.Sprintf(`^(pending\S+ ?){%d}$`, test.pods), "kubectl get pods -l app=pending -o jsonpath={..resourceClaimName}")
		if got := look(r).adds(); got != test.nodes {
			r.Errorf("%d new nodes, want %+v", got, test)
		}
		r.Do("kubectl delete deployment pending --cascade=foreground")
	}
	r.Do("kubectl delete deployment fill --cascade=foreground")
}

// Each replica keeps its GPU busy for 30% of the time.
func query(r shell.Rig) {
	guide, err := os.ReadFile("../../../docs/guides/scale-pods.md")
	r.Must(err)
	expression := string(regexp.MustCompile(`query: (.*)`).FindSubmatch(guide)[1])

	binary, err := cluster.BuildPrometheus(r.Context(), cluster.Options{})
	r.Must(err)
	exporter := r.Await(`^[\d.]+$`, "kubectl get pods -A -l app.kubernetes.io/component=exporter --field-selector=spec.nodeName=a -o jsonpath={..status.podIP}")
	token, err := r.Cluster.MetricsToken(r.Context())
	r.Must(err)
	prometheus, err := promtest.Start(r.Context(), promtest.Options{Binary: binary, Dir: r.TempDir(), Interval: 2 * time.Second, Targets: []string{exporter + ":9400"}, Job: promtest.Sending(token)})
	r.Must(err)
	defer func() { r.Must(prometheus.Stop()) }()
	await := func(expression string, want float64) {
		r.Must(cluster.Eventually(r.Context(), fmt.Sprint(expression, " is ", want), func(ctx context.Context) (bool, error) {
			got, err := prometheus.Query(ctx, expression, time.Now())
			return len(got) == 1 && math.Abs(got[0].Samples[0].Value-want) < 0.5, errors.Join(err, fmt.Errorf("it is %v", got))
		}))
	}

	r.Do("kubectl cordon b")
	for _, replicas := range []int{1, 2} {
		deploy(r, "serve", replicas, "apportion.dev/gpu-memory: 20Gi", "apportion, fake, allocate, --gpu=visible, --sm-percent=30, --hold, 1Gi, --machine="+cluster.MachineDir)
		await(expression, float64(30*replicas))
		await("count by (UUID) (apportion_device_owner_info)", float64(replicas))
	}
}
