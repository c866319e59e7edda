package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fleet/doctor"
	"apportion.dev/apportion/pkg/node/gpunode"
)

const extendedGPU = "resources: {limits: {nvidia.com/gpu: 1}}, "

// stuckRig breaks pods on nodes a and d. The controls run on nodes b and c.
type stuckRig struct {
	shell.Rig
	gpus []fakegpu.GPUSummary
	// want has, for each pod that must be named, a pattern for the rest of its line.
	want    map[string]string
	repairs []func() error
}

func TestDoctorNamesPodsThatCannotStartOrEnd(t *testing.T) {
	r := &stuckRig{want: map[string]string{}, Rig: shell.Start(t, "stuck",
		cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:8", DefaultTimers: true},
		cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:4", DefaultTimers: true},
		cluster.NodeSpec{Name: "c", FakeGPUs: "h100-sxm5-80gb:1", DefaultTimers: true},
		cluster.NodeSpec{Name: "d", FakeGPUs: "h100-sxm5-80gb:2", DefaultTimers: true})}
	r.Install("webhook: {replicas: 1, nodeSelector: {kubernetes.io/hostname: b}}")
	machine, err := r.Machine("a").Summary()
	r.Must(err)
	r.gpus = machine.GPUs
	for _, namespace := range []string{"team-a", "team-b", "controls"} {
		r.Do("kubectl create namespace " + namespace)
		r.Await("default", "kubectl get serviceaccounts -n "+namespace)
	}

	r.startControls()
	r.keepPodsFromStarting()
	r.failAJob()
	if result := r.awaitLines(); !result.Report().Ready || !regexp.MustCompile(`\na .* Ready,PodsStuck`).MatchString(result.Text()) {
		t.Errorf("with only warnings, the report is:\n%s", result.Text())
	}

	plugin, err := r.Cluster.Node("a").PluginPod(t.Context(), r.Client)
	r.Must(err)
	r.Await("team-a +holder +holder", "kubectl exec -n apportion-system "+plugin.Name+" -c plugin -- apportion owners --socket "+cluster.PluginDir+"/ownership/ownership.sock")

	r.keepPodsFromEnding()
	if result := r.awaitLines(); result.Report().Ready || len(result.Problems) != 4 || !strings.Contains(result.Text(), "\na\n  Problem: Pod team-b/") {
		t.Errorf("with four pods that cannot end, the report is:\n%s", result.Text())
	}
	r.Await("unable to end.*UnprepareFailed", "apportion explain team-b/finished")
	r.Await("^$", "kubectl get gpunodes -o jsonpath={..stuckPods}")

	r.Must(r.Cluster.Node("c").StopKubelet(t.Context()))
	r.Do("kubectl delete pod -n controls not-ready --wait=false")
	r.Await("NotReady", "kubectl get node c")
	t.Log(r.awaitLines().Text())

	r.Must(r.Cluster.Node("c").StartKubelet(t.Context()))
	for _, repair := range r.repairs {
		r.Must(repair())
	}
	r.Do("kubectl delete pods -n team-a holder host-users extended-host-users bad-config --wait=false")
	r.Do("kubectl delete job -n team-a hook-fails-job --cascade=foreground")
	r.Do("kubectl delete pod -n team-b predecessor --wait=false")
	clear(r.want)
	r.Patience = 5 * time.Minute // The kubelet plugin releases a deleted claim within minutes.
	r.awaitLines()
	r.Do("kubectl wait -n team-b --for=condition=Ready --timeout=6m pod/victim pod/lock-file pod/nvml-error pod/hook-fails pod/successor")
	r.Await("^NAME[^,]*$", "apportion doctor a")
}

// awaitLines waits until doctor would name exactly the wanted pods, if it ran six minutes later.
func (r *stuckRig) awaitLines() (result *doctor.Result) {
	r.Helper()
	config, err := r.Cluster.RESTConfig()
	r.Must(err)
	gpuNodes, err := gpunode.NewClient(config)
	r.Must(err)

	r.Must(cluster.Within(r.Context(), r.Patience, fmt.Sprint("doctor names ", slices.Sorted(maps.Keys(r.want))), func(ctx context.Context) (bool, error) {
		found, err := doctor.Run(ctx, doctor.Options{Client: r.Client, GPUNodes: gpuNodes, Now: time.Now().Add(6 * time.Minute)})
		result = &found
		lines := regexp.MustCompile(`Pod (\S+) (has .*)`).FindAllStringSubmatch(result.Text(), -1)
		unexpected := slices.ContainsFunc(lines, func(line []string) bool {
			return r.want[line[1]] == "" || !regexp.MustCompile(r.want[line[1]]).MatchString(line[2])
		})
		return err == nil && !unexpected && len(lines) == len(r.want), errors.Join(err, errors.New(result.Text()))
	}))
	return result
}

// pod creates NAMESPACE/NAME, by default with a share. container and spec are further fields in YAML, each with a comma.
func (r *stuckRig) pod(name, node, container, spec string) {
	namespace, name, _ := strings.Cut(name, "/")
	for field, value := range map[string]string{"image": cluster.BusyboxImage, "command": "[sleep, 1d]", "resources": "{limits: {apportion.dev/gpu-memory: 4Gi}}"} {
		if !strings.Contains(container, field+":") {
			container += field + ": " + value + ", "
		}
	}
	if !strings.Contains(spec, "terminationGracePeriodSeconds") {
		spec += "terminationGracePeriodSeconds: 1, "
	}
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: %s}, spec: {%s nodeSelector: {kubernetes.io/hostname: %s}, containers: [{%s name: main}]}}`,
		namespace, name, spec, node, container)
}

// claim creates NAMESPACE/NAME for a device of a class.
func (r *stuckRig) claim(name, class, selector, config string) {
	namespace, name, _ := strings.Cut(name, "/")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: %s, name: %s}, spec: {devices: {config: [%s],
		requests: [{name: gpu, exactly: {deviceClassName: %s, selectors: [{cel: {expression: %q}}]}}]}}}`, namespace, name, config, class, selector)
}

// withClaim creates a pod with a claim of its namespace.
func (r *stuckRig) withClaim(name, node, claim, container, spec string) {
	r.pod(name, node, container+"resources: {claims: [{name: gpu}]}, ", spec+"resourceClaims: [{name: gpu, resourceClaimName: "+path.Base(claim)+"}], ")
}

// onGPU creates a pod with one of node a's GPUs, or with a partition of it.
func (r *stuckRig) onGPU(name string, gpu int, class, container string) {
	selector := fmt.Sprintf(`device.attributes["resource.kubernetes.io"].pciBusID == %q`, r.gpus[gpu].PCIBusID)
	r.claim(name, class+".apportion.dev", selector, "")
	r.withClaim(name, "a", name, container, "")
}

func (r *stuckRig) awaitReady(name string) {
	r.Do("kubectl wait --for=condition=Ready --timeout=3m -n " + strings.Replace(name, "/", " pod/", 1))
}

func (r *stuckRig) deleteClaimInUse(name string) {
	claim := "-n " + strings.Replace(name, "/", " resourceclaim ", 1)
	r.Do(`kubectl patch --type=merge -p {"metadata":{"finalizers":null}} ` + claim)
	r.Do("kubectl delete " + claim)
}

// block puts a directory in the place of a file, so that the kubelet plugin can neither write nor remove the file.
func (r *stuckRig) block(node, file string) {
	file = r.Cluster.Node(node).BackingPath(file)
	r.Must(errors.Join(os.RemoveAll(file), os.MkdirAll(filepath.Join(file, "x"), 0o700)))
	r.repairs = append(r.repairs, func() error { return os.RemoveAll(file) })
}

func (r *stuckRig) blockSpec(node, claim string) {
	uid := r.Do("kubectl get -o jsonpath={.metadata.uid} -n " + strings.Replace(claim, "/", " resourceclaim ", 1))
	r.block(node, "/run/cdi/gpu.apportion.dev-claim_"+uid+".json")
}

func (r *stuckRig) failCall(gpu int, call, code string) {
	r.Must(r.Machine("a").Fail(fmt.Sprint(gpu), call, code))
	r.repairs = append(r.repairs, func() error { return r.Machine("a").Heal(fmt.Sprint(gpu), call) })
}

// startControls creates pods that do not start or end either, for reasons that have nothing to do with GPUs.
func (r *stuckRig) startControls() {
	r.pod("controls/missing-image", "b", "image: 127.0.0.1:1/missing:1, ", "")
	r.pod("controls/crash-loop", "b", `command: ["false"], `, "")
	r.pod("controls/wrong-command", "b", "command: [/no/such/program], ", "")
	r.pod("controls/wrong-hook-command", "b", "command: [nvidia-cdi-hook], ", "")
	r.pod("controls/missing-secret", "b", "volumeMounts: [{name: s, mountPath: /s}], ", "volumes: [{name: s, secret: {secretName: absent}}], ")
	r.pod("controls/missing-key", "b", "env: [{name: X, valueFrom: {configMapKeyRef: {name: kube-root-ca.crt, key: absent}}}], ", "")
	r.pod("controls/bad-sysctl", "b", "", "securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: nonsense}]}, ")
	r.pod("controls/long-init", "b", "", "initContainers: [{name: init, image: "+cluster.BusyboxImage+", command: [sleep, 1d]}], ")
	r.pod("controls/long-grace", "b", "", "terminationGracePeriodSeconds: 7200, ")
	r.pod("controls/finalizer", "b", "", "")
	r.pod("controls/not-ready", "c", "", "")

	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: nic}, spec: {selectors: [{cel: {expression: 'device.driver == "nic.example.com"'}}]}}`)
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: nics}, spec: {driver: nic.example.com, allNodes: true,
		pool: {name: nics, generation: 1, resourceSliceCount: 1}, devices: [{name: nic}]}}`)
	r.claim("controls/nic", "nic", "true", "")
	r.pod("controls/absent-driver", "b", "", "resourceClaims: [{name: nic, resourceClaimName: nic}], ")

	for _, name := range []string{"long-grace", "finalizer", "not-ready"} {
		r.awaitReady("controls/" + name)
	}
	r.Do(`kubectl patch -n controls pod finalizer --type=merge -p {"metadata":{"finalizers":["example.com/hold"]}}`)
	r.Do("kubectl delete pods -n controls long-grace finalizer --wait=false")
	for name, reason := range map[string]string{
		"missing-image": "ErrImagePull", "wrong-command": "exec: ", "missing-secret": "FailedMount", "missing-key": "find key",
		"bad-sysctl": "FailedCreatePodSandBox", "absent-driver": "nic.example.com",
	} {
		r.Await(reason, "kubectl events -n controls --for=pod/"+name)
	}
}

func (r *stuckRig) keepPodsFromStarting() {
	const (
		prepare       = "unable to start .* FailedPrepareDynamicResources says: .*"
		runtime       = "can be in the pod or on the node. The container runtime refused container main: .*"
		untilSignaled = `command: [sh, -c, "until [ -e /end ]; do sleep 1; done; exit 1"], `
	)
	r.onGPU("team-a/holder", 0, "gpu", "")
	r.onGPU("team-b/spec-gone", 1, "gpu", untilSignaled)
	r.claim("team-b/same-name", "gpu.apportion.dev", "true", "")
	r.withClaim("team-b/predecessor", "b", "same-name", "", "")
	for _, name := range []string{"team-a/holder", "team-b/spec-gone", "team-b/predecessor"} {
		r.awaitReady(name)
	}

	r.deleteClaimInUse("team-a/holder")
	r.onGPU("team-b/victim", 0, "gpu", "")
	r.want["team-b/victim"] = prepare + "a claim of another namespace"

	r.block("a", cluster.PluginDir+"/locks/"+r.gpus[2].UUID+".lock")
	r.onGPU("team-b/lock-file", 2, "gpu", "")
	r.want["team-b/lock-file"] = prepare + "is a directory"

	r.failCall(3, "mig-devices", "no-permission")
	r.onGPU("team-b/nvml-error", 3, "mig", "")
	r.want["team-b/nvml-error"] = prepare + "MIG device"

	r.deleteClaimInUse("team-b/same-name")
	r.claim("team-b/same-name", "gpu.apportion.dev", "true", "")
	r.withClaim("team-b/successor", "b", "same-name", "", "")
	r.want["team-b/successor"] = prepare + "old ResourceClaim with same name"

	r.blockSpec("a", "team-b/spec-gone")
	r.Do("kubectl exec -n team-b spec-gone -- touch /end")
	r.want["team-b/spec-gone"] = runtime + "unresolvable CDI devices"
	r.repairs = append(r.repairs, func() error { _, err := r.Try("kubectl delete pod -n team-b spec-gone --wait=false"); return err })

	hook := r.Cluster.Node("a").BackingPath(cluster.PluginDir + "/nvidia-cdi-hook")
	script := `#!/bin/sh
		IFS= read -r state
		case "$state" in *hook-fails*) echo nobody foresaw this >&2; exit 1;; esac
		echo "$state" | ` + cluster.PluginDir + `/nvidia-cdi-hook.real "$@"`
	r.Must(errors.Join(os.Rename(hook, hook+".real"), os.WriteFile(hook, []byte(script), 0o755)))
	r.repairs = append(r.repairs, func() error { return os.Rename(hook+".real", hook) })
	r.onGPU("team-b/hook-fails", 4, "gpu", "")
	r.want["team-b/hook-fails"] = runtime + "nobody foresaw this"

	r.pod("team-a/host-users", "b", "", "hostUsers: false, ")
	r.want["team-a/host-users"] = prepare + "hostUsers: false"

	r.pod("team-a/extended-host-users", "d", extendedGPU, "hostUsers: false, ")
	r.want["team-a/extended-host-users"] = prepare + "hostUsers: false"

	r.claim("team-a/bad-config", "mig.apportion.dev", "true", `{opaque: {driver: gpu.apportion.dev, parameters: {apiVersion: resource.apportion.dev/v1alpha1,
		kind: MIGConfig, memory: {enforcement: Required}, sharing: {mps: {enforcement: Required}}}}}`)
	r.withClaim("team-a/bad-config", "b", "bad-config", "", "")
	r.want["team-a/bad-config"] = prepare + "requires MPS"
}

// failAJob needs the failing hook. Its pods are not stuck, so doctor does not wait five minutes to name them.
func (r *stuckRig) failAJob() {
	r.Apply(`{apiVersion: batch/v1, kind: Job, metadata: {namespace: team-a, name: hook-fails-job}, spec: {backoffLimit: 1, template: {spec: {restartPolicy: Never,
		nodeSelector: {kubernetes.io/hostname: a}, containers: [{%s name: main, image: %q, command: ["true"]}]}}}}`, extendedGPU, cluster.BusyboxImage)
	r.Await(`\n  2 pods of Job team-a/hook-fails-job failed at their start .* refused container main: "error running .*nobody foresaw this`, "apportion doctor a")
}

func (r *stuckRig) keepPodsFromEnding() {
	r.pod("team-b/extended-stays", "d", extendedGPU, "")
	r.onGPU("team-b/spec-stays", 5, "gpu", "")
	r.onGPU("team-b/partition-stays", 6, "mig", "")
	r.claim("team-b/finished", "gpu.apportion.dev", "true", "")
	r.withClaim("team-b/finished", "a", "finished", `command: [sh, -c, "until [ -e /end ]; do sleep 1; done"], `, "restartPolicy: Never, ")
	for _, name := range []string{"team-b/spec-stays", "team-b/partition-stays", "team-b/finished", "team-b/extended-stays"} {
		r.awaitReady(name)
		r.want[name] = "unable to end .* UnprepareFailed says: .*undo"
	}

	r.blockSpec("a", "team-b/spec-stays")
	r.blockSpec("a", "team-b/finished")
	r.blockSpec("d", "team-b/"+r.Do("kubectl get pod -n team-b extended-stays -o jsonpath={.status.extendedResourceClaimStatus.resourceClaimName}"))
	r.failCall(6, "mig-destroy", "unknown")
	r.Do("kubectl delete pods -n team-b spec-stays partition-stays extended-stays --wait=false")
	r.Do("kubectl exec -n team-b finished -- touch /end")
}
