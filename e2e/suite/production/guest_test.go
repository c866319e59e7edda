// Package production tests a node as users have it, in QEMU, with the chart's real mounts.
package production

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

type rig struct {
	shell.Rig
	guest *cluster.Guest
}

var runtimes = []string{"runc", "crun"}

func TestAProductionNode(t *testing.T) {
	r := start(t)
	step := func(name string, run func(rig)) { r.Step(name, func(s shell.Rig) { run(rig{s, r.guest}) }) }

	r.Must(r.guest.Boot(t.Context(), cluster.LimitingDriver, "apparmor"))
	r.Await("^Ready$", "kubectl get gpunode guest -o jsonpath={.status.stage}")
	r.Do("kubectl rollout status daemonsets -n apportion-system --timeout=15m")
	for _, runtime := range runtimes {
		step("check with "+runtime, func(r rig) { r.check(runtime) })
		step("a share on 615 with "+runtime, func(r rig) { r.limitedShare(runtime) })
	}
	step("devices survive a reload", rig.reload)
	step("a missing controller is enabled", func(r rig) {
		r.want("--- PASS", r.run(`cd /sys/fs/cgroup; echo +rdma >cgroup.subtree_control; mkdir test
			APPORTION_TEST_CGROUP=$PWD/test memlimit.test -test.v -test.run=CrunLeftOut`))
	})

	r.run("sync")
	r.Must(r.guest.Boot(t.Context(), "580.95.05", "selinux"))
	for _, runtime := range runtimes {
		step("the share returns on 580 with "+runtime, func(r rig) {
			r.Await("MemoryOverrun", "kubectl events --for=pod/"+runtime)
			r.Await("^False$", r.enforced(runtime))
			r.Await(`apportion_share_memory_used_bytes\{.*[{,]pod="`+runtime+`".* 1.2884901888e\+10`, r.metrics())
		})
	}
	step("MPS with SELinux and crun", rig.mps)
	step("the memory library with SELinux and crun", rig.library)
	step("a policy that lets nobody set a label", rig.strictPolicy)
}

func start(t *testing.T) rig {
	r := rig{Rig: shell.Start(t, "prod", cluster.NodeSpec{Name: "native"}, cluster.NodeSpec{Name: "guest", FakeGPUs: "h100-sxm5-80gb:4"})}
	r.Patience = 15 * time.Minute
	r.Must(r.Cluster.LoadDriver(t.Context()))

	tests := filepath.Join(t.TempDir(), "memlimit.test")
	output, err := exec.CommandContext(t.Context(), "go", "test", "-C", "../../..", "-vet=off", "-c", "-o", tests, "./pkg/node/memlimit").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}

	locker := filepath.Join(t.TempDir(), "lockshare")
	output, err = exec.CommandContext(t.Context(), "gcc", "-o", locker, "testdata/lockshare.c").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}

	r.guest, err = r.Cluster.Node("guest").BecomeGuest(t.Context(), tests, locker)
	r.Must(err)

	var values map[string]any
	r.Must(yaml.Unmarshal([]byte(`{nodeSelector: {gpus: fake}, webhook: {replicas: 1, nodeSelector: {kubernetes.io/hostname: native}}}`), &values))
	r.Must(r.Cluster.ApplyChart(t.Context(), values))
	r.mountMachine("kubelet-plugin", "plugin", "mps")
	r.mountMachine("exporter", "exporter")
	r.Do("kubectl label node guest gpus=fake")
	return r
}

const (
	machineVolume = `volumes: [{name: machine, hostPath: {path: ` + cluster.MachineDir + `}}]`
	machineMount  = `volumeMounts: [{name: machine, mountPath: ` + cluster.MachineDir + `}]`
)

// mountMachine gives the fake NVML its hardware. The init container tells apportion check of that.
func (r rig) mountMachine(daemonSet string, containers ...string) {
	for _, name := range containers {
		patch := fmt.Sprintf(`spec: {template: {spec: {%s, containers: [{name: %s, %s, livenessProbe: null}],
			initContainers: [{name: fake-machine, image: %q, command: ["true"], args: [--machine=%s]}]}}}`, machineVolume, name, machineMount, cluster.BusyboxImage, cluster.MachineDir)
		_, err := r.Cluster.RunKubectl(r.Context(), nil, "patch", "-n", cluster.DriverNamespace, "daemonset/apportion-"+daemonSet, "-p", patch)
		r.Must(err)
	}
}

func (r rig) run(script string) string {
	r.Helper()
	output, err := r.guest.Run(r.Context(), script)
	r.Must(err)
	return output
}

func (r rig) want(part, output string) {
	r.Helper()
	if !strings.Contains(output, part) {
		r.Errorf("want %q in:\n%s", part, output)
	}
}

func (r rig) check(runtime string) {
	r.run(`sed -i "s/default_runtime_name.*/default_runtime_name = '` + runtime + `'/" /etc/kubernetes/containerd.toml; systemctl restart containerd`)
	output := r.Do("apportion check guest --timeout 15m")
	r.Log(output)
	r.want("6 passed", output)
}

// limitedShare leaves a pod with 10Gi, which takes 12Gi if it can, and else 4Gi.
func (r rig) limitedShare(runtime string) {
	const take = "apportion fake allocate --machine " + cluster.MachineDir + " --gpu visible --sm-percent 40 --hold"
	r.Apply(`{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: %s}, handler: %[1]s}`, runtime)
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: {runtimeClassName: %[1]s, %s, containers: [{name: work, %s,
		image: "apportion.dev/apportion:dev", command: [sh, -c, "cat /proc/self/attr/current; %s 12Gi || %[4]s 4Gi"],
		resources: {limits: {apportion.dev/gpu-memory: 10Gi}}}]}}`, runtime, machineVolume, machineMount, take)

	r.Do("kubectl wait --for=condition=Ready --timeout=15m pod/" + runtime)
	r.Await(`(?s)apparmor.d \(enforce\).*limit`, "kubectl logs "+runtime)
	r.Await("^True$", r.enforced(runtime))
	r.Await(`apportion_share_memory_used_bytes\{.*[{,]pod="`+runtime+`".* 4.294967296e\+09`, r.metrics())
	r.Await(`apportion_share_sm_utilization_ratio\{.*[{,]pod="`+runtime+`".* 0.4\n`, r.metrics())
}

// enforced is the command that prints whether a pod's memory is limited.
func (r rig) enforced(pod string) string { return r.condition(pod, "MemoryEnforced", ".status") }

// condition is the command that prints a condition of a pod's claim, or a field of it.
func (r rig) condition(pod, name, field string) string {
	claim := r.Do("kubectl get pod " + pod + " -o jsonpath={..resourceClaimName}")
	return "kubectl get resourceclaim " + claim + ` -o jsonpath={..conditions[?(@.type=="` + name + `")]` + field + "}"
}

// metrics is the command that scrapes the exporter.
func (r rig) metrics() string {
	pod := r.Do("kubectl get pods -A -l app.kubernetes.io/component=exporter -o jsonpath={.items[0].metadata.name}")
	return "scrape " + pod + " 9400"
}

// A cgroup answers EPERM for a device that it denies. One that it allows has no module here.
func (r rig) reload() {
	r.run(`systemctl daemon-reload
		for scope in /sys/fs/cgroup/kubepods.slice/*besteffort*/*/*.scope; do systemctl set-property --runtime "${scope##*/}" CPUWeight=7; done`)

	for _, pod := range runtimes {
		output, err := r.Cluster.RunKubectl(r.Context(), nil, "exec", pod, "--", "sh", "-c", "cd "+cluster.MachineDir+"/root/dev; ! cat nvidia[0-3] nvidiactl nvidia-uvm 2>&1")
		r.Must(err)
		if said := string(output); strings.Count(said, "No such device") != 3 || strings.Count(said, "not permitted") != 3 {
			r.Errorf("%s should open one GPU of four, and both common devices:\n%s", pod, said)
		}
	}
}

// A container with two claims under MPS is refused, for which crun shows only the status.
func (r rig) mps() {
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: mps, namespace: default}, spec: {spec: {devices: {requests: [
		{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 1Gi, computePercent: "25"}}}}]}}}}`)
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: mps, namespace: default}, spec: {runtimeClassName: crun, restartPolicy: Never,
		resourceClaims: [{name: a, resourceClaimTemplateName: mps}, {name: b, resourceClaimTemplateName: mps}], containers: [
		{name: one, image: %q, command: [sleep, 1d], resources: {claims: [{name: a}]}},
		{name: two, image: %[1]q, command: [sleep, 1d], resources: {claims: [{name: a}, {name: b}]}}]}}`, cluster.BusyboxImage)
	r.Await(`apportion-mps-hook.*exit code: 3`, "kubectl events --for=pod/mps")

	for _, directory := range []string{"pipe", "shm"} {
		r.want("container_file_t", r.run("stat -c %C "+cluster.PluginDir+"/mps/GPU-*/"+directory))
	}
}

// library restarts a container that is not root's and has a read-only root. Each run takes 3 of its 4 GiB.
func (r rig) library() {
	r.run("cp /usr/local/bin/lockshare " + cluster.MachineDir + "; chmod -R a+rwX " + cluster.MachineDir)

	handler := "new-crun"
	if os.Getenv("E2E_CRUN") == "" {
		handler = "crun"
		r.Log("The root is writable: a read-only root needs crun 1.26, whose path goes into E2E_CRUN.")
	}
	r.Apply(`{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: library}, handler: %s}`, handler)
	r.limitedByLibrary("library", handler != "crun")

	// A host's policy lets confined containers read, lock and execute the files of this type.
	for _, file := range []string{"libapportion-share.so", "ld.so.preload", "shares/*"} {
		r.want("container_file_t", r.run("stat -c %C "+cluster.PluginDir+"/"+file))
	}
}

func (r rig) limitedByLibrary(pod string, readOnly bool) {
	const script = cluster.MachineDir + "/lockshare /etc/apportion-share/shares/*/* && apportion check-pod --allocate=3221225472 --allocate=2147483648"
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: {runtimeClassName: library, %s, containers: [{name: work, %s,
		image: "apportion.dev/apportion:dev", command: [sh, -c, %q],
		env: [{name: APPORTION_FAKE_MACHINE, value: %s}], securityContext: {runAsUser: 1000, readOnlyRootFilesystem: %t},
		resources: {limits: {apportion.dev/gpu-memory: 4Gi}}}]}}`, pod, machineVolume, machineMount, script, cluster.MachineDir, readOnly)

	r.Await("^[1-9]", "kubectl get pod "+pod+" -o jsonpath={..restartCount}")
	r.Await("ioctl is in /etc/apportion-share/libapportion-share.so\nlocked a share of 4294967296\n", "kubectl logs "+pod)
	r.Await(`"totalBytes":4294967296.*\{"bytes":3221225472\}.*OUT_OF_MEMORY`, "kubectl logs "+pod)
}

// strictPolicy cannot be undone without a reboot. Like Bottlerocket's, it refuses every new label.
func (r rig) strictPolicy() {
	// A daemon keeps the label that it got before. The next share's file is new, and gets none.
	r.Do("kubectl delete pod mps library --timeout=15m")
	r.run(`cd /run; secilc --policyvers=33 -o policy /etc/strict.cil; dd if=policy of=/sys/fs/selinux/load bs=1M; echo 1 >/sys/fs/selinux/enforce`)

	for pod, privileged := range map[string]bool{"confined": false, "privileged": true} {
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: {resourceClaims: [{name: a, resourceClaimTemplateName: mps}],
			containers: [{name: work, image: %q, command: [sleep, 1d], securityContext: {privileged: %t}, resources: {claims: [{name: a}]}}]}}`, pod, cluster.BusyboxImage, privileged)
	}
	r.Do("kubectl wait --for=condition=Ready --timeout=15m pod/confined pod/privileged")
	r.Await(`"message":"[^"]*SELinux.*"status":"False"`, r.condition("confined", "MPS", ""))
	r.Await("^True$", r.condition("privileged", "MPS", ".status"))

	r.limitedByLibrary("strict-library", false)
}
