package operator

import (
	"fmt"
	"strings"
	"testing"
)

const (
	offLabels = `nodes {..labels.nvidia\.com/gpu\.deploy\.device-plugin}`
	passed    = `gpufleet/default {.status.conditions[?(@.type=="PreflightPassed")].reason}`
	migrating = `gpufleet/default {.status.conditions[?(@.type=="Migrating")].message}`
	pods      = "pods {.items[*].metadata.name}"
	arguments = "daemonset/apportion-kubelet-plugin {..containers[0].args}"
)

// nvidiaKind is a definition of one of the GPU Operator's kinds that takes any spec.
const nvidiaKind = `---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]s.nvidia.com},
 spec: {group: nvidia.com, scope: Cluster, names: {plural: %[1]s, kind: %[2]s},
  versions: [{name: %[3]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
`

func (r *rig) run(command string, more ...string) {
	r.Helper()
	r.kubectl("", append(strings.Fields(command), more...)...)
}

// addClaimant makes the pod n0-NAME, which has no controller, and its allocated claim.
func (r *rig) addClaimant(name string, adminAccess bool) {
	r.addPod("n0", "user", name)
	uid := r.kubectl("", "get", "pod/n0-"+name, "-o=jsonpath={.metadata.uid}")
	r.kubectl("---\n"+strings.Replace(claim, "name: c", "name: "+name, 1), "create", "-f", "-")
	r.run("patch resourceclaim/"+name+" --subresource=status --type=merge -p", fmt.Sprintf(
		"status: {allocation: {devices: {results: [{request: gpu, driver: gpu.apportion.dev, pool: n0, device: gpu-0, adminAccess: %t}]}}, reservedFor: [{resource: pods, name: n0-%s, uid: %s}]}",
		adminAccess, name, uid))
}

// The test plays NVIDIA's GPU Operator, by its objects and its labels.
func TestAMigrationBesideTheGPUOperator(t *testing.T) {
	if testing.Short() {
		t.Skip("waits half a minute for the operator to read the ClusterPolicy again; make e2e-long runs it")
	}
	const companions = `node/n0 {..labels.nvidia\.com/gpu\.deploy\.mig-manager},{..labels.nvidia\.com/gpu-driver-upgrade\.skip}`
	r := newRig(t, 1)
	r.kubectl(fmt.Sprintf(nvidiaKind, "clusterpolicies", "ClusterPolicy", "v1")+fmt.Sprintf(nvidiaKind, "nvidiadrivers", "NVIDIADriver", "v1alpha1"), "create", "-f", "-")
	r.run("wait --for=condition=Established crd --all")
	r.kubectl(`---
{apiVersion: nvidia.com/v1, kind: ClusterPolicy, metadata: {name: p}, spec: {}}
---
{apiVersion: nvidia.com/v1alpha1, kind: NVIDIADriver, metadata: {name: forceful}, spec: {upgradePolicy: {podDeletion: {force: true}}}}`, "create", "-f", "-")
	r.run("label node/n0 nvidia.com/gpu.deploy.device-plugin=true nvidia.com/gpu.deploy.mig-manager=true nvidia.com/gpu-driver-upgrade-state=upgrade-done")
	r.run("patch node/n0 --subresource=status -p", "status: {capacity: {nvidia.com/gpu: 8}, allocatable: {nvidia.com/gpu: 8}}")
	r.report("n0", "Fenced")
	ignore := func(checks string) {
		r.run("patch gpufleet/default --type=merge -p", "spec: {migration: {mode: Replace, preflight: {ignore: ["+checks+"]}}}")
	}

	// This is what an API server without DRAExtendedResource makes of the class.
	r.run("patch deviceclass/gpu.apportion.dev --type=merge -p", "spec: {extendedResourceName: null}")
	ignore("host-device-plugin")
	r.want(passed, "PreflightBlocked")
	r.want(degraded, "no node is moved: apportion preflight finds extended-resource (...")
	r.run("patch deviceclass/gpu.apportion.dev --type=merge -p", "spec: {extendedResourceName: nvidia.com/gpu}")
	ignore("misspelt")
	r.want(degraded, `no node is moved: ..."misspelt" is not the name of a check...`)
	ignore("")
	r.want(degraded, "no node is moved: apportion preflight finds host-device-plugin (...")
	r.want(offLabels, "true")

	ignore("host-device-plugin")
	r.want(offLabels, "false")
	r.want(arguments, "...--fence-until-label=nvidia.com/gpu.deploy.device-plugin=false...")
	r.want(companions, "false,true")
	ignore("")
	r.want(passed, "MigrationBegun")
	r.report("n0", "Migrated")
	r.want(migrating, "all nodes have moved: set devicePlugin.enabled=false...")
	r.run("patch clusterpolicy/p --type=merge -p", "spec: {devicePlugin: {enabled: false}}")
	r.want(companions, "false,")
	r.want(migrating, "")

	r.run("label namespace/default resource.kubernetes.io/admin-access=true")
	r.addClaimant("job", false)
	r.addClaimant("monitor", true)
	r.run("label node/n0 --overwrite nvidia.com/gpu-driver-upgrade-state=pod-deletion-required")
	r.run("label node/n0 --overwrite nvidia.com/gpu-driver-upgrade-state=pod-restart-required")
	r.want(degraded, "n0 cannot get the GPU Operator's new driver: pod default/n0-job holds a GPU and has no controller...")
	r.run("label node/n0 nvidia.com/gpu-operator.driver.owner=forceful")
	r.want(pods, "n0-exporter n0-monitor n0-plugin")
	r.want(degraded, "")

	r.run("patch gpufleet/default --type=merge -p", "spec: {migration: {mode: Fence}}")
	r.want(passed, "")
}
