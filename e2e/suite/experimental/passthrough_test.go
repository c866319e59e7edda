package experimental

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

const template = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {namespace: default, name: %s}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %s}}], config: [%s]}}}`

// passthrough has the node's only GPU serve a share, a VM and a partition, each of which waits for the last.
func passthrough(r rig) {
	machine := r.Machine("vm")
	r.Await("intel_iommu=on", "apportion doctor vm")
	r.Must(machine.SetExtras("iommu"))
	address := inventory.PCIDevices(machine.SysFS())[0].PCIBusID
	r.Await("-vfio", "kubectl get resourceslices --field-selector=spec.nodeName=vm -o jsonpath={..devices[*].name}")
	r.Apply(template, "share", "gpu.apportion.dev, capacity: {requests: {memory: 10Gi}}", "")
	r.Apply(template, "vm", "vfio.gpu.apportion.dev",
		"{opaque: {driver: gpu.apportion.dev, parameters: {apiVersion: resource.nvidia.com/v1beta1, kind: VfioDeviceConfig, iommu: {backendPolicy: PreferIommuFD}}}}")
	r.Apply(template, "partition", "mig.apportion.dev", "")
	after := func(last, next string) {
		r.pod("default", next, "vm", next, "")
		r.Await("FailedScheduling.*cannot allocate", "kubectl events --for=pod/"+next)
		r.Do("kubectl delete pod " + last)
	}

	r.pod("default", "share", "vm", "share", "")
	uuid := r.Await(`GPU-[-\w]+`, "kubectl exec share -- nvidia-smi -L")
	r.wantCharged("share", uuid, 10240.0/81559, func() {})
	after("share", "vm")
	r.Await(`^/dev/vfio/\w+\n/dev/vfio/\w+\n$`, "kubectl exec vm -- find /dev -type c ( -path *vfio* -o -path *nvidia* )")
	if got, driver := r.addressForKubeVirt(), inventory.KernelDriver(machine.SysFS(), address); got != address || driver != "vfio-pci" {
		r.Errorf("KubeVirt would take %s, and %s has the driver %s", got, address, driver)
	}
	r.wantCharged("vm", uuid, 1, func() { r.Must(r.Cluster.Node("vm").KillPlugin(r.Context(), r.Client)) })
	r.Log(r.Await(`(?s).*vfio.*`, "apportion owners --pod vm"), r.Await(`(?s).*Ready +1 .*`, "apportion doctor vm"))
	after("vm", "partition")
	r.Await("MIG 1g.10gb", "kubectl exec partition -- nvidia-smi -L")
	r.wantCharged("partition", uuid, 1.0/8, func() {})
	if events := r.Do("kubectl get events -A --field-selector=involvedObject.name=vm"); strings.Contains(strings.ToLower(events), "lost") {
		r.Errorf("the GPU was called lost:\n%s", events)
	}
}

// wantCharged checks that the exporter charges a pod a part of the GPU for the time that passes.
func (r rig) wantCharged(pod, uuid string, part float64, meanwhile func()) {
	r.Helper()
	exporter := r.Await(`pod/(\S+)`, "kubectl get pods -n apportion-system -o name -l app.kubernetes.io/component=exporter --field-selector=spec.nodeName=vm")
	read := func() float64 {
		seconds, err := strconv.ParseFloat(r.Await(`apportion_allocated_gpu_seconds_total\{.*`+uuid+`.*[{,]pod="`+pod+`".*\} (\S+)`,
			"scrape "+exporter+" 9400"), 64)
		r.Must(err)
		return seconds
	}
	// The counter moves in steps. Two readings enclose the time of a step, however slow the machine is.
	next := func() (seconds float64, earliest, latest time.Time) {
		earliest = time.Now()
		before := read()
		r.Must(cluster.Eventually(r.Context(), pod+" is charged", func(context.Context) (bool, error) {
			began := time.Now()
			if seconds = read(); seconds == before {
				earliest = began
			}
			return seconds != before, nil
		}))
		return seconds, earliest, time.Now()
	}
	first, earliestFrom, latestFrom := next()
	meanwhile()
	last, earliestTo, latestTo := next()
	const sampling = 3 // seconds between the time of a sample and its publication, at most
	charged, least, most := (last-first)/part, earliestTo.Sub(latestFrom).Seconds(), latestTo.Sub(earliestFrom).Seconds()
	r.Logf("pod %s was charged for %.1f s in %.1f to %.1f s", pod, charged, least, most)
	if charged <= max(0, least-sampling) || charged > most+sampling {
		r.Fail()
	}
}

// addressForKubeVirt reads the request's metadata by the rules of KubeVirt 1.9: the object of version
// v1alpha1 must have one device, with a PCI address.
func (r rig) addressForKubeVirt() string {
	stream := json.NewDecoder(strings.NewReader(r.Do("kubectl exec vm -- cat /var/run/kubernetes.io/dra-device-attributes/resourceclaimtemplates/it/gpu/gpu.apportion.dev-metadata.json")))
	for {
		var metadata struct {
			APIVersion string
			Requests   []struct {
				Devices []struct {
					Attributes map[string]resourceapi.DeviceAttribute
				}
			}
		}
		r.Must(stream.Decode(&metadata))
		if strings.HasSuffix(metadata.APIVersion, "/v1alpha1") && len(metadata.Requests[0].Devices) == 1 {
			return *metadata.Requests[0].Devices[0].Attributes["resource.kubernetes.io/pciBusID"].StringValue
		}
	}
}
