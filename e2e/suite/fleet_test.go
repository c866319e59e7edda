package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fleet/convert"
)

// kubectl runs a command in the driver's namespace, also while the test is cleaned up.
func kubectl(t *testing.T, command string, more ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	output, err := theCluster.RunKubectl(ctx, nil, append(strings.Fields("-n "+cluster.DriverNamespace+" "+command), more...)...)
	must(t, err)
	return string(output)
}

// wantPrinted waits until the columns that "kubectl get" prints for an object contain a text.
func wantPrinted(t *testing.T, resource, name, want string) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%s/%s shows %q", resource, name, want), func(ctx context.Context) (bool, error) {
		var table metav1.Table
		data, err := client.CoreV1().RESTClient().Get().AbsPath("/apis", fleet.GroupVersion.String(), resource, name).
			SetHeader("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").DoRaw(ctx)
		if err == nil {
			err = json.Unmarshal(data, &table)
		}
		if err != nil {
			return false, err
		}
		line := fmt.Sprintln(table.Rows[0].Cells...)
		return strings.Contains(line, want), fmt.Errorf("it shows %s", line)
	})
}

func wantGPUNode(t *testing.T, name, want string) {
	t.Helper()
	wantPrinted(t, "gpunodes", name, want)
}

func setFleet(t *testing.T, spec string) {
	t.Helper()
	kubectl(t, "patch gpufleet/default --type=merge -p", "spec: "+spec)
}

// TestTheOperator starts from nodes without the driver, and installs and uninstalls the chart with Helm.
func TestTheOperator(t *testing.T) {
	slow(t)
	needs(t, taintsGate, extendedGate, partitionsGate)
	helm, err := theCluster.HelmProgram(t.Context())
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kubectl(t, "get gpufleets,gpunodes -o yaml"), kubectl(t, "logs deployment/apportion-operator --tail=30"))
		}
		must(t, theCluster.Helm(context.Background(), helm, "uninstall", "--ignore-not-found"))
		kubectl(t, "wait --for=delete --timeout=3m pods --selector", "app.kubernetes.io/component in (kubelet-plugin,exporter,operator)")
		if left := kubectl(t, "get gpufleets,gpunodes,daemonsets -o name"); left != "" {
			t.Errorf("helm uninstall has left %s", left)
		}
		kubectl(t, "label nodes --all", fleet.LabelMigrate+"-", fleet.LabelDevicePlugin+"-")
		kubectl(t, "annotate nodes --all", fleet.AnnotationMigration+"-", fleet.AnnotationFence+"-")
		must(t, theCluster.InstallDriver(context.Background(), nil))
	})
	kubectl(t, "delete daemonsets --all --cascade=foreground")
	kubectl(t, "delete gpunodes --all")
	// The kubelet plugin has told a device plugin to stay away from these nodes.
	kubectl(t, "label nodes --all", fleet.LabelDevicePlugin+"-")
	kubectl(t, "annotate nodes --all", fleet.AnnotationFence+"-")
	_ = t.Run("moves nodes from the device plugin and back", func(t *testing.T) { migrateAndReturn(t, helm) }) &&
		t.Run("says that a plugin is dead", deadPlugin) &&
		t.Run("gives a node its profile", profileByLabel) &&
		t.Run("upgrades the NVIDIA driver node by node", upgradeNodeByNode)
}

// runDevicePlugins has a DaemonSet offer the first GPU of each node.
func (s *space) runDevicePlugins() {
	for _, n := range theCluster.Nodes() {
		_, machine := node(s.t, n.Name)
		first := summary(s.t, machine).GPUs[0]
		pod, labels := s.devicePluginOn(n, offer(gpuResource, first.UUID, first)), map[string]string{"node": n.Name}
		pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{
				{Key: fleet.LabelDevicePlugin, Operator: corev1.NodeSelectorOpNotIn, Values: []string{"false"}},
			}}},
		}}}
		_, err := client.AppsV1().DaemonSets(s.name).Create(s.t.Context(), &appsv1.DaemonSet{
			Name: "nvidia-device-plugin-" + n.Name,
			Spec: appsv1.DaemonSetSpec{
				Selector: &metav1.LabelSelector{MatchLabels: labels},
				Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod.Spec},
			},
		}, metav1.CreateOptions{})
		must(s.t, err)
	}
	for _, n := range theCluster.Nodes() {
		wantAllocatable(s.t, n, 1)
	}
}

// logGPUNodes logs "kubectl get gpunodes -w" at the end of the test.
func logGPUNodes(t *testing.T) {
	var output bytes.Buffer
	watch := exec.CommandContext(t.Context(), theCluster.Kubectl(), "get", "gpunodes", "-w")
	watch.Stdout = &output
	must(t, watch.Start())
	t.Cleanup(func() {
		_ = watch.Wait() // It was killed.
		t.Log("kubectl get gpunodes -w\n" + output.String())
	})
}

func migrateAndReturn(t *testing.T, helm string) {
	a, b := theCluster.Node("node-a"), theCluster.Node("node-b")
	s := newSpace(t)
	s.neverInTwoPods()
	s.runDevicePlugins()
	s.run(on(a, usesResource("old-a", gpuResource)), on(b, usesResource("old-b", gpuResource)))
	must(t, theCluster.Helm(t.Context(), helm, "install", "--set=operator.enabled=true"))
	wantGPUNode(t, a.Name, a.Name+" 8 ")
	wantGPUNode(t, a.Name, "NVIDIA H100 80GB HBM3 580.95.05 Ready 8 Fenced")
	wantGPUNode(t, b.Name, "Ready 2 Fenced")
	logGPUNodes(t)
	s.start(on(a, usesResource("new-a", gpuResource)), on(b, usesResource("new-b", gpuResource)))

	// The device plugins hide all GPUs but one, which preflight rightly reports.
	setFleet(t, "{migration: {mode: Replace, maxParallel: 1, preflight: {ignore: [fewer-pods]}}}")
	wantGPUNode(t, a.Name, "Draining "+s.name+"/old-a")
	s.running("new-a")
	s.running("old-a")
	wantGPUNode(t, b.Name, "Fenced")
	s.pending("new-b")
	s.deletePods("old-a")
	wantGPUNode(t, a.Name, "Migrated")

	// A pod for the device plugin's strategy "mixed" runs unchanged too.
	converted, err := (&convert.Converter{DriverName: driverName, MIGProfiles: []string{"1g.10gb"}}).YAML()
	must(t, err)
	must(t, theCluster.Apply(t.Context(), []byte(converted[strings.LastIndex(converted, "---"):])))
	s.run(usesResource("mig", "nvidia.com/mig-1g.10gb"))
	if sees := s.exec("mig", work, "nvidia-smi -L"); !strings.Contains(sees, "1g.10gb") {
		t.Errorf("the pod for a partition sees %s", sees)
	}
	kubectl(t, "delete deviceclass/mig-1g.10gb."+driverName)
	err = theCluster.Helm(t.Context(), helm, "uninstall")
	if err == nil || !strings.Contains(err.Error(), s.name+"/new-a") {
		t.Errorf("helm uninstall did not refuse, naming the pods: %v", err)
	}

	wantGPUNode(t, b.Name, "Draining "+s.name+"/old-b")
	s.running("new-b")
	s.running("old-b")
	s.deletePods("old-b")
	wantGPUNode(t, b.Name, "Migrated")

	kubectl(t, "label node", b.Name, fleet.LabelMigrate+"=false")
	wantGPUNode(t, b.Name, "Returning "+s.name+"/new-b")
	wantNothingOffered(t, b)
	s.start(on(b, usesResource("back", gpuResource)))
	s.pending("back")
	s.deletePods("new-b")
	wantGPUNode(t, b.Name, "Fenced")
	if s.running("back").Status.ExtendedResourceClaimStatus != nil {
		t.Error("after the way back a pod has its GPU by a claim")
	}
	wantNodeEvent(t, b, string(fleet.ReturnFinished), "")
}

func deadPlugin(t *testing.T) {
	n, _ := node(t, "node-a")
	kubectl(t, "set image", "pod/"+pluginPod(t, n).Name, "plugin=apportion.dev/missing:dev")
	began := time.Now()
	wantGPUNode(t, n.Name, "Unknown 8 Migrated PluginStopped")
	t.Logf("Unknown after %s", time.Since(began).Round(100*time.Millisecond))
	wantPrinted(t, "gpufleets", fleet.FleetName, "node-a: PluginStopped")
	kubectl(t, "delete pod", pluginPod(t, n).Name)
	wantGPUNode(t, n.Name, "Ready 8 Migrated")
	if said, err := inPlugin(t, n.Name, "doctor", "--local"); err != nil || !strings.Contains(said, "Ready") {
		t.Errorf("the doctor on the node says %s%v", said, err)
	}
}

func profileByLabel(t *testing.T) {
	setFleet(t, "{profiles: [{name: halves, nodeSelector: {kubernetes.io/hostname: node-a}, config: {partitions: {profiles: [3g.40gb]}, health: {effects: {lost: NoExecute}, ignoreXIDs: [48]}}}]}")
	waitPublished(t, "node-a", "each GPU and its two halves", func(all []resourceapi.Device) error {
		if len(all) != 8*3 {
			return fmt.Errorf("%d devices", len(all))
		}
		return nil
	})
	kubectl(t, `wait --timeout=3m gpufleet/default --for=condition=Progressing=False`)
	kubectl(t, "rollout status daemonsets")
}

// installWhenAsked does what an administrator's installer would.
func installWhenAsked(t *testing.T, n *cluster.Node, version string) {
	t.Helper()
	kubectl(t, "wait --timeout=3m node", n.Name, `--for=jsonpath={.metadata.labels.apportion\.dev/install-driver}=`+version)
	waitFor(t, "the driver can be unloaded", func(context.Context) (bool, error) {
		err := unload(t, n)
		return err == nil, err
	})
	fake(t, n.Name, "driver-version", version)
	wantNodeEvent(t, n, string(fleet.UpgradeFinished), version)
	wantGPUNode(t, n.Name, version+" Ready")
}

func upgradeNodeByNode(t *testing.T) {
	const version = "590.44.01"
	a, b := theCluster.Node("node-a"), theCluster.Node("node-b")
	wantCordoned := func(want string) {
		t.Helper()
		if got := kubectl(t, "get nodes --field-selector=spec.unschedulable=true -o=jsonpath={..metadata.name}"); got != want {
			t.Errorf("cordoned are %q, want %q", got, want)
		}
	}
	// It was given back, and its device plugin has gone with the test's namespace.
	kubectl(t, "label node", b.Name, fleet.LabelMigrate+"-")
	wantGPUNode(t, b.Name, "Migrated")
	s := newSpace(t)
	s.template("gpu", asks(request("gpu", wholeOf(""))))
	s.run(on(a, usesTemplate("forever", "gpu")), on(b, usesTemplate("job", "gpu")))
	logGPUNodes(t)
	setFleet(t, "{driver: {version: "+version+"}, upgrade: {maxUnavailable: 1, deadline: 5s}}")
	wantPrinted(t, "gpufleets", fleet.FleetName, "node-a is past its deadline and waits for "+s.name+"/forever")
	t.Log(kubectl(t, "get gpufleet"))
	wantCordoned(a.Name)
	s.running("forever")
	s.deletePods("forever")
	installWhenAsked(t, a, version)
	wantGPUNode(t, b.Name, s.name+"/job")
	wantCordoned(b.Name)
	setFleet(t, "{upgrade: {evict: true}}")
	installWhenAsked(t, b, version)
	s.gone("job")

	setFleet(t, "{driver: {version: "+fakegpu.DefaultDriverVersion+"}, upgrade: {maxUnavailable: 2}}")
	installWhenAsked(t, a, fakegpu.DefaultDriverVersion)
	installWhenAsked(t, b, fakegpu.DefaultDriverVersion)
	wantCordoned("")
}
