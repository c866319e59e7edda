package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/version"
	fakediscovery "k8s.io/client-go/discovery/fake"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

const sameTypes = "--instance-types=p5.4xlarge,p6e-gb200.36xlarge"

// withTheMap follows a cluster as "apportion map" does.
func withTheMap(t *testing.T, c *clients, use func(*feed.Feed)) {
	withTheMapAndFlags(t, c, []string{sameTypes}, use)
}

func withTheMapAndFlags(t *testing.T, c *clients, args []string, use func(*feed.Feed)) {
	o := &feedFlags{planFlags: newPlanFlags(around(c).connect), feed: feed.Options{Explain: true}}
	flags := &cobra.Command{}
	o.add(flags, "")
	o.addNewNodes(flags)
	if err := flags.ParseFlags(args); err != nil {
		t.Fatal(err)
	}

	err := o.follow(t.Context(), func(_ context.Context, f *feed.Feed) error {
		use(f)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// askTheCLI decodes the JSON of a command, which exits with 3 for a pod without a place.
func askTheCLI[T any](t *testing.T, c *clients, args ...string) (answer T) {
	t.Helper()
	stdout, stderr, status := planCommand(t, c, append(args, sameTypes, "-o=json")...)
	if err := json.Unmarshal([]byte(stdout), &answer); err != nil {
		t.Fatalf("%v: %v, %s", args, status, stderr)
	}
	return answer
}

// causesIn leaves out the help, for which the panel makes no search, and the time in a command.
func causesIn(text *why.Text) string {
	lines := []string{text.Summary, text.Asks}
	for _, obstacle := range text.Obstacles {
		lines = append(lines, obstacle.Text)
	}
	return regexp.MustCompile(`retry=\d+`).ReplaceAllString(strings.Join(lines, "\n"), "retry")
}

// panelOf waits until the Pending panel explains a pod.
func panelOf(f *feed.Feed, name string) *why.Text {
	for {
		m, next := f.Map()
		if i := slices.IndexFunc(m.Pending, func(p gpumap.Pending) bool { return p.Name == name && p.Why != nil }); i >= 0 {
			return m.Pending[i].Why.Text
		}
		<-next
	}
}

func TestTheMapExplainsPodsAsTheCLIDoes(t *testing.T) {
	pods := []struct {
		plantest.Pod
		says string
	}{
		{plantest.Pod{Name: "fits", Wants: plantest.Share("4Gi")}, "fits on"},
		{plantest.Pod{Name: "many", Wants: plantest.GPUs(4)}, "does not fit"},
		{plantest.Pod{Name: "large", Wants: plantest.Share("900Gi")}, "too small"},
		{plantest.Pod{Name: "partition", Wants: plantest.Partition("3g.40gb")}, "3g.40gb"},
		{plantest.Pod{Name: "cpu", Wants: plantest.GPUs(1), CPU: "9000"}, "does not fit"},
		{plantest.Pod{Name: "selector", Wants: plantest.GPUs(1), Edit: func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{"team": "other"} }}, "does not fit"},
		{plantest.Pod{Name: "jupyter", Wants: plantest.Share("4Gi"), Edit: func(p *corev1.Pod) { p.Spec.SchedulerName = "hub-user-scheduler" }}, "hub-user-scheduler"},
		{plantest.Pod{Name: "volcano", Wants: plantest.GPUs(1), Edit: func(p *corev1.Pod) { p.Spec.SchedulerName = "volcano" }}, "fits on"},
		{plantest.Pod{Name: "forgotten", ExtendedGPUs: 1}, "does not know that DeviceClass"},
		{plantest.Pod{Name: "no-claim", Wants: plantest.GPUs(1)}, "has not been created"},
	}
	cluster := plantest.New(t)
	cluster.AddNode(plantest.Node{Name: "node-a", GPUs: 2})
	for _, pod := range pods {
		cluster.AddPod(pod.Pod)
	}
	cluster.Pod("forgotten").Status.Conditions[0].Message = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."
	cluster.Pod("no-claim").Status.ResourceClaimStatuses = nil
	c := fakeCluster(t, cluster.Objects()...)

	withTheMap(t, c, func(f *feed.Feed) {
		for _, pod := range pods {
			cli := askTheCLI[struct{ Why struct{ Text why.Text } }](t, c, "explain", pod.Name)
			want := causesIn(&cli.Why.Text)
			if !strings.Contains(want, pod.says) {
				t.Errorf("the CLI does not say %q:\n%s", pod.says, want)
			}

			advice, err := f.Advise(t.Context(), types.NamespacedName{Namespace: "default", Name: pod.Name}, gpumap.Everything)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]string{want, want}, []string{causesIn(panelOf(f, pod.Name)), causesIn(advice.Why.Text)}); diff != "" {
				t.Errorf("pod %s (-CLI +panel and its details):\n%s", pod.Name, diff)
			}
		}
	})
}

func TestNewNodesAreAdvisedOnlyFromTheClustersCloudOrFromGivenTypes(t *testing.T) {
	for name, test := range map[string]struct {
		providerID, instanceType string
		args                     []string
		// want begins the name of the first type that is advised. It is empty for none.
		want string
	}{
		"on premises":                   {},
		"on premises, with given types": {args: []string{"--instance-types=p5.*"}, want: "p5.48xlarge"},
		"in Azure":                      {providerID: "azure:///vm", want: "Standard_"},
		"with a type of Azure":          {instanceType: "Standard_NC24ads_A100_v4", want: "Standard_"},
		"in Azure, with types of AWS":   {providerID: "azure:///vm", args: []string{"--instance-types=p5.*"}, want: "p5.48xlarge"},
	} {
		cluster := plantest.New(t)
		// The map explains ten nodes at a time, and only the last one tells the cloud.
		for i := range 10 {
			cluster.AddNode(plantest.Node{Name: fmt.Sprint("node-", i)})
		}
		cluster.AddNode(plantest.Node{Name: "node-10", GPUs: 2, Labels: map[string]string{corev1.LabelInstanceTypeStable: test.instanceType}, Edit: func(node *corev1.Node) {
			node.Spec.ProviderID = test.providerID
		}})
		cluster.AddPod(plantest.Pod{Name: "many", Wants: plantest.GPUs(8)})
		c := fakeCluster(t, cluster.Objects()...)

		check := func(who, text string) {
			_, advised, _ := strings.Cut(text, "Add a node of type ")
			if !strings.HasPrefix(advised, test.want) || (advised == "") != (test.want == "") {
				t.Errorf("%s: %s does not advise %q: %s", name, who, test.want, text)
			}
		}
		stdout, _, status := planCommand(t, c, append([]string{"explain", "many"}, test.args...)...)
		check("the CLI", stdout)
		if errors.Is(status, errNotPlaced) != (test.want == "") {
			t.Errorf("%s: the CLI ends with %v", name, status)
		}

		withTheMapAndFlags(t, c, test.args, func(f *feed.Feed) {
			check("the panel", fmt.Sprint(panelOf(f, "many").Help))
			advice, err := f.Advise(t.Context(), types.NamespacedName{Namespace: "default", Name: "many"}, gpumap.Everything)
			if err != nil {
				t.Fatal(err)
			}
			check("the panel's details", fmt.Sprint(advice.Why.Text.Help))
		})
	}
}

func TestTheMapPlansAsTheCLIDoes(t *testing.T) {
	const deployment = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: d}, spec: {replicas: 3, selector: {matchLabels: {app: d}},
  template: {metadata: {labels: {app: d}}, spec: {containers: [{name: main, image: none, resources: {limits: {%s}}}], %s}}}}`
	const peers = "labelSelector: {matchLabels: {app: d}}"
	cluster := plantest.New(t)
	cluster.AddNode(plantest.Node{Name: "node-a", GPUs: 2})
	c := fakeCluster(t, cluster.Objects()...)

	withTheMap(t, c, func(f *feed.Feed) {
		// The plain ones come last, so that they show it if an assumption outlasts its question.
		for _, test := range []struct {
			limits, spec string
			notPlaced    int
		}{
			{"nvidia.com/gpu: 1", "topologySpreadConstraints: [{maxSkew: 1, whenUnsatisfiable: DoNotSchedule, topologyKey: topology.kubernetes.io/zone, " + peers + "}]", 0},
			{"nvidia.com/gpu: 1", "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: topology.kubernetes.io/zone, " + peers + "}]}}", 0},
			{"nvidia.com/gpu: 4", "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: nvidia.com/gpu.clique, " + peers + "}]}}", 0},
			{"nvidia.com/gpu: 1", "", 0},
			{"nvidia.com/gpu: 99", "", 3},
		} {
			manifest := fmt.Appendf(nil, deployment, test.limits, test.spec)
			path := filepath.Join(t.TempDir(), "pods.yaml")
			if err := os.WriteFile(path, manifest, 0o600); err != nil {
				t.Fatal(err)
			}
			want := askTheCLI[simulate.Plan](t, c, "simulate", "--cluster", "-f", path)

			got, err := f.WhatIf(t.Context(), feed.Question{Manifests: manifest, Namespace: "default"}, gpumap.Everything)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(placesOf(&want), placesOf(got.Plan)); diff != "" || want.Totals.NotPlaced != test.notPlaced {
				t.Errorf("%+v: the CLI does not place %d (-CLI +map):\n%s", test, want.Totals.NotPlaced, diff)
			}
		}
	})
}

func placesOf(plan *simulate.Plan) (places []string) {
	for _, n := range plan.Nodes {
		places = append(places, fmt.Sprint(n.Name, len(n.Pods)))
	}
	for _, n := range plan.NodeClaims {
		places = append(places, fmt.Sprint(n.InstanceType, n.Labels, len(n.Pods)))
	}
	return places
}

func TestACauseOnTheMapNamesNoOtherNamespace(t *testing.T) {
	cluster := plantest.New(t)
	cluster.AddNode(plantest.Node{Name: "node-a", GPUs: 2})
	cluster.AddPod(plantest.Pod{Name: "no-claim", Wants: plantest.GPUs(1)})
	cluster.Pod("no-claim").Status.ResourceClaimStatuses = nil
	objects := cluster.Objects()
	for i := range 100 {
		finished := cluster.Pod("no-claim").DeepCopy()
		finished.ObjectMeta = metav1.ObjectMeta{Namespace: "secret", Name: fmt.Sprint("job-", i), UID: types.UID(fmt.Sprint(i))}
		finished.Spec.NodeName = "node-a"
		finished.Status.Phase = corev1.PodSucceeded
		objects = append(objects, finished)
	}
	c := fakeCluster(t, objects...)
	c.typed.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: "v1.36.5"}

	cli := askTheCLI[struct{ Why struct{ Text why.Text } }](t, c, "explain", "no-claim")
	if said := causesIn(&cli.Why.Text); !strings.Contains(said, "secret") {
		t.Fatalf("the CLI does not name the namespace of the finished pods: %s", said)
	}

	withTheMap(t, c, func(f *feed.Feed) {
		advice, err := f.Advise(t.Context(), types.NamespacedName{Namespace: "default", Name: "no-claim"}, func(namespace string) bool { return namespace == "default" })
		if err != nil {
			t.Fatal(err)
		}
		for _, said := range []string{causesIn(advice.Why.Text), causesIn(panelOf(f, "no-claim"))} {
			if strings.Contains(said, "secret") || !strings.Contains(said, "has not been created") {
				t.Errorf("the map says: %s", said)
			}
		}
	})
}
