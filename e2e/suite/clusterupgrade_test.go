package suite

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
)

// TestPodsKeepTheirDevicesThroughAnUpgradeOfKubernetes upgrades the control plane and then one
// kubelet after the other, with the driver in place. Before each step and after it pods hold a
// GPU, a partition and a share, and after each step new ones start. It leaves the cluster with
// the newer release, so it runs only if E2E_UPGRADE asks for it.
func TestPodsKeepTheirDevicesThroughAnUpgradeOfKubernetes(t *testing.T) {
	if os.Getenv("E2E_UPGRADE") == "" {
		t.Skip("E2E_UPGRADE is not set; see make e2e-upgrade")
	}
	needs(t, partitionsGate, sharesGate)
	s := newSpace(t)
	onH100 := is("productName", h100)
	s.template("whole", asks(request("gpu", wholeOf(onH100))))
	s.template("partition", asks(request("gpu", partitionOf("1g.10gb", onH100))))
	s.template("share", asks(request("gpu", shareOf("10Gi", onH100))))
	s.template("any", asks(request("gpu", wholeOf(has("uuid")))))
	holders := []string{"whole", "partition", "share"}
	for _, name := range holders {
		s.start(usesTemplate(name, name))
	}
	sees := map[string]string{}
	for _, name := range holders {
		s.running(name)
		sees[name] = s.exec(name, work, "nvidia-smi -L")
	}
	before := versions(t)
	wantUnchanged := func(after string) {
		t.Helper()
		for _, name := range holders {
			if got := s.exec(name, work, "nvidia-smi -L"); got != sees[name] || restarts(s.pod(name)) != 0 {
				t.Errorf("after the upgrade of %s pod %s was restarted %d times and sees\n%s\nbefore it\n%s", after, name, restarts(s.pod(name)), got, sees[name])
			}
		}
	}
	starts := func(pod *corev1.Pod, after string) {
		t.Helper()
		started := time.Now()
		s.run(pod)
		s.seesOneGPU(pod.Name)
		t.Logf("after the upgrade of %s: pods %v run on with the same devices, and a new one on %s runs after %s; versions: %v",
			after, holders, s.pod(pod.Name).Spec.NodeName, time.Since(started).Round(100*time.Millisecond), versions(t))
	}

	if err := theCluster.Upgrade(t.Context(), cluster.KubernetesVersion); err != nil {
		t.Fatal(err)
	}
	wantUnchanged("the control plane")
	starts(usesTemplate("new", "any"), "the control plane")
	for _, n := range theCluster.Nodes() {
		if err := n.RestartKubelet(t.Context()); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the kubelet of "+n.Name+" says that it is the new one", func(context.Context) (bool, error) {
			now := versions(t)[n.Name]
			return now == cluster.KubernetesVersion && now != before[n.Name], fmt.Errorf("it is %s", now)
		})
		wantUnchanged(n.Name)
		pod := usesTemplate("new-"+n.Name, "any")
		pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: n.Name}
		starts(pod, n.Name)
	}
}

// versions are the releases of the nodes' kubelets.
func versions(t *testing.T) map[string]string {
	t.Helper()
	nodes, err := client.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for _, n := range nodes.Items {
		versions[n.Name] = n.Status.NodeInfo.KubeletVersion
	}
	return versions
}
