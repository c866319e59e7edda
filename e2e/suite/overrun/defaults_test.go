package overrun

import (
	"strings"
	"testing"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// allocates creates a pod that takes memory of its GPU, without the memory library. spec and resources are
// fields in YAML.
func allocates(r shell.Rig, name, memory, spec, resources string) {
	r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default, annotations: {apportion.dev/memory-library: "false"}},
		spec: {terminationGracePeriodSeconds: 1, %s
		volumes: [{name: machine, hostPath: {path: %s}}],
		containers: [{name: main, image: %q, imagePullPolicy: Never, volumeMounts: [{name: machine, mountPath: %[3]s}], resources: {%[5]s},
		command: [apportion, fake, allocate, --machine=%[3]s, --gpu=visible, --hold, %[6]s]}]}}`, name, spec, cluster.MachineDir, image.DriverName, resources, memory)
}

func TestWithDefaultValues(t *testing.T) {
	r := shell.Start(t, "shares", cluster.NodeSpec{Name: nodeName, FakeGPUs: "h100-sxm5-80gb:2"})
	r.Install("{fake: {driverVersion: 580.95.05}}")
	pod := func(component string) string {
		return strings.TrimPrefix(strings.TrimSpace(r.Do("kubectl get pods -n apportion-system -o name -l app.kubernetes.io/component="+component)), "pod/")
	}

	r.Step("the check sees a process killed", func(r shell.Rig) {
		r.Await(`overrun +pass`, "apportion check --timeout 3m")
		r.Await(`apportion_overrun_kills_total\{result="success"\} 1\n`, "scrape "+pod("kubelet-plugin")+" 8080")
	})

	r.Step("the plugin's log says what was killed and why", func(r shell.Rig) {
		const share = "limits: {apportion.dev/gpu-memory: 19Gi}"
		// With the second GPU in use, both shares are on one.
		allocates(r, "whole", "1Gi", "", "limits: {nvidia.com/gpu: 1}")
		allocates(r, "server", "72Gi", "restartPolicy: Never,", share)
		r.Await("pod/server", "kubectl get events --field-selector reason=MemoryOverrun")
		allocates(r, "neighbor", "1Gi", "", share)
		r.Await("^137$", "kubectl get pod server -o jsonpath={.status.containerStatuses[0].state.terminated.exitCode}")
		r.Await(`Process \d+ \("apportion"\), which used 73728Mi, was killed`, "kubectl events --for=pod/server")

		logs := "kubectl logs -n apportion-system --all-containers " + pod("kubelet-plugin")
		r.Await(`Process killed .*pod="default/server" container="main" pid=[1-9]\d* program="apportion" .*processBytes=77309411328 .*allowedBytes=20401094656 deviceReservedBytes=40802189312 deviceUsedBytes=[1-9]`, logs)
		if strings.Contains(r.Do(logs), "--gpu=visible") {
			r.Error("the log has the arguments of the killed process")
		}
		r.Do("kubectl delete pod whole server neighbor")
	})

	r.Step("a pod that waits for a volume is billed", func(r shell.Rig) {
		r.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: waits, namespace: default}, spec: {volumes: [{name: missing, configMap: {name: missing}}],
			containers: [{name: main, image: %q, volumeMounts: [{name: missing, mountPath: /missing}], resources: {limits: {nvidia.com/gpu: 1}}}]}}`, cluster.BusyboxImage)
		r.Await(`apportion_allocated_gpu_seconds_total\{.*[{,]pod="waits".*\} [1-9]`, "scrape "+pod("exporter")+" 9400")
		r.Do("kubectl delete pod waits")
	})

	r.Step("a GPU whose memory is held without a claim comes last", func(r shell.Rig) {
		const gpus = `kubectl get resourceslices -o jsonpath={.items[*].spec.devices[?(@.attributes.type.string=="gpu")].attributes.uuid.string}`
		uuids := strings.Fields(r.Do(gpus))
		r.Do("kubectl exec -n apportion-system " + pod("kubelet-plugin") + " -- apportion fake --machine " + cluster.MachineDir + " set --gpu " + uuids[0] + " --process pid=1,memory=70Gi,name=python --memory-used 70Gi")

		r.Await(`FreeMemory: MemoryWithoutClaim.*gpu-`+uuids[0][4:12], "apportion doctor")
		r.Await("71680 MiB", "kubectl get events --field-selector reason=MemoryWithoutClaim")
		r.Await("^"+uuids[1]+" "+uuids[0]+"$", gpus)
		allocates(r, "job", "40Gi", "", "limits: {nvidia.com/gpu: 1}")
		r.Await(uuids[1], "apportion owners --pod job -n default -o wide")
	})

	r.Step("explain and doctor name a pod on a lost GPU", func(r shell.Rig) {
		r.Do("kubectl wait --for=condition=Ready --timeout=3m pod/job")
		r.Await(`^Nothing is known(?s:.*)Running on node`, "apportion explain job")
		machine, err := r.Machine(nodeName).Summary()
		r.Must(err)
		for _, gpu := range machine.GPUs {
			r.Must(r.Machine(nodeName).LoseGPU(gpu.UUID))
		}
		r.Await("default/job has had a fault of its GPU", "apportion explain job")
		r.Await(`broken GPU gpu-\w+, or a part of it: default/job`, "apportion doctor")
	})

	r.Step("explain and doctor say that the webhook cannot be reached", func(r shell.Rig) {
		r.Do(`kubectl patch service -n apportion-system apportion-webhook --type json -p [{"op":"replace","path":"/spec/ports/0/targetPort","value":8444}]`)
		r.Do("kubectl rollout restart -n apportion-system deployment/apportion-webhook")
		r.Await("API server cannot reach the webhook", "apportion doctor")
		r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: ocr, namespace: default}, spec: {selector: {matchLabels: {app: ocr}},
			template: {metadata: {labels: {app: ocr}}, spec: {containers: [{name: main, image: none, resources: {limits: {apportion.dev/gpu-memory: 1Gi}}}]}}}}`)
		r.Await(`cannot create a pod(?s:.*)failed\s+calling\s+webhook`, "apportion explain deploy/ocr")
	})
}

func TestPodsWithOneShareMustFitTogetherUnderNVMLsLimit(t *testing.T) {
	r := shell.Start(t, "together", cluster.NodeSpec{Name: nodeName, FakeGPUs: "h100-sxm5-80gb:1"})
	r.Install("{fake: {driverVersion: " + cluster.LimitingDriver + "}}")
	r.Apply(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: team, namespace: default},
		spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: 19Gi}}}}]}}}`)
	for _, name := range []string{"a", "b", "c", "d"} {
		allocates(r, name, "18Gi", "restartPolicy: Never, resourceClaims: [{name: gpu, resourceClaimName: team}],", "claims: [{name: gpu}]")
	}
	r.Do("kubectl wait --for=condition=Ready --timeout=3m pods --all")
	r.Await("resourceclaim/team", "kubectl get events --field-selector reason=MemoryOverrun")
	r.Await("LimitedByNVML", "kubectl get resourceclaim team -o yaml")

	allocates(r, "neighbor", "15Gi", "", "limits: {apportion.dev/gpu-memory: 19Gi}")
	r.Await("OverrunKilled", "kubectl get events --field-selector reason=OverrunKilled")
	r.Await(`neighbor`, "kubectl get pods -o jsonpath={.items[?(@.status.containerStatuses[0].ready==true)].metadata.name}")
	r.Await(`^pod/[a-d]\n$`, "kubectl get pods --field-selector status.phase=Failed -o name")

	killed := strings.TrimSpace(r.Do("kubectl get pods --field-selector status.phase=Failed -o name"))
	r.Await("lost a process", "apportion explain "+killed)
	r.Await("OverrunKilled: pod default/"+strings.TrimPrefix(killed, "pod/"), "apportion doctor")
}
