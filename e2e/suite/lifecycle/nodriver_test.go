package lifecycle

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// Such a node publishes no pool. All updates have the chart's default trial.
func TestNodesThatWaitForTheirDriver(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	nodes := []cluster.NodeSpec{{Name: nodeA, FakeGPUs: "t4:1"}, {Name: nodeB, FakeGPUs: "t4:1"}}
	r := newReleaseWith(t, nil, nodes...)
	admin := shell.Rig{T: t, Cluster: r.cluster, Client: r.client, Patience: cluster.Patience}
	for _, node := range nodes {
		admin.CreateMachine(node)
		must(t, admin.Machine(node.Name).SetDriverVersion("none"))
	}
	r.loadPrevious(t, previousRelease)

	deploy := func(tag string, values ...string) {
		t.Helper()
		_, err := r.helm(t, "upgrade", r.charts[tag], "--install", "--create-namespace", "--wait", "--timeout=5m", baseValues, "--set="+strings.Join(append(values, "image.tag="+tag), ","))
		must(t, err)
	}
	wantNoPools := func() {
		t.Helper()
		admin.Await("^DriverUnusable DriverUnusable/True True$", `kubectl get gpunodes -o jsonpath={.items[*].status.blockedBy}/{.items[*].status.conditions[?(@.type=="Slices")].status}`)
		r.awaitOutput(t, "", "get", "resourceslices", "--output=jsonpath={range .items[*]}{.spec.nodeName}{.spec.devices}{end}")
	}

	t.Log("Node a is upgraded, and node b is new.")
	deploy(previousRelease, `nodeSelector.kubernetes\.io/hostname=`+nodeA)
	deploy(current)
	r.awaitPlugins(t, current)
	wantNoPools()
	if said, _ := admin.Try("apportion doctor " + nodeB); !strings.Contains(said, "Driver: DriverUnusable") || regexp.MustCompile("Slices|NotPublished").MatchString(said) {
		t.Errorf("doctor says %s", said)
	}

	t.Log("An update with a standby, and one with the operator's trial, finish.")
	for i, values := range []string{"operator.enabled=false", "operator.enabled=true", "operator.enabled=true"} {
		deploy(current, values, fmt.Sprint("podAnnotations.update=number-", i))
		admin.Await(fmt.Sprintf("^number-%d number-%[1]d$", i), "kubectl get pods -n "+namespace+" -l app.kubernetes.io/component=kubelet-plugin -o jsonpath={.items[*].metadata.annotations.update}")
		r.awaitPlugins(t, current)
		wantNoPools()
	}

	for _, node := range nodes {
		must(t, admin.Machine(node.Name).SetDriverVersion("580.95.05"))
	}
	r.serves(t, nodeA, nodeB)
}
