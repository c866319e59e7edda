// Package newnodes compares the nodes that the CLI plans with nodes that exist.
package newnodes

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

var gpuName = regexp.MustCompile(`gpu-[0-9a-f]{8}`)

// offered describes each device, without what only a running node knows.
func offered(r shell.Rig, published []resourceapi.ResourceSlice) []string {
	var devices []string
	for _, slice := range published {
		for _, device := range slice.Spec.Devices {
			for _, name := range onlyOnANode {
				delete(device.Attributes, name)
			}
			text, err := json.MarshalIndent(device, "", " ")
			r.Must(err)
			devices = append(devices, gpuName.ReplaceAllString(string(text), "gpu"))
		}
	}
	slices.Sort(devices)
	return devices
}

var onlyOnANode = []resourceapi.QualifiedName{
	"uuid", "parentUUID", "driverVersion", "cudaDriverVersion",
	"resource.kubernetes.io/pciBusID", "resource.kubernetes.io/pcieRoot", "resource.kubernetes.io/numaNode",
}

// planned uses only the settings that the chart has published.
func planned(r shell.Rig) []string {
	class, err := r.Client.ResourceV1().DeviceClasses().Get(r.Context(), "gpu.apportion.dev", metav1.GetOptions{})
	r.Must(err)
	var settings struct{ Arguments []string }
	r.Must(json.Unmarshal([]byte(class.Annotations["apportion.dev/new-nodes"]), &settings))

	program, err := cluster.Program(r.Context(), "apportion")
	r.Must(err)
	templates := exec.CommandContext(r.Context(), program, append([]string{"templates", "--instance-types=p5.4xlarge", "--output=json"}, settings.Arguments...)...)
	templates.Stderr = r.Output()
	text, err := templates.Output()
	r.Must(err)

	var list resourceapi.ResourceSliceList
	r.Must(json.Unmarshal(text, &list))
	return offered(r, list.Items)
}

func TestAPlannedNodeHasTheDevicesOfARealOne(t *testing.T) {
	r := shell.Start(t, "newnodes", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:1"})
	const extended = "deviceClasses: {extended: {enabled: true}}, "

	var before []string
	for _, values := range []string{
		"",
		"sharing: {maxShares: 2, minMemory: 2Gi, reservedMemory: 1Gi}, partitions: {profiles: [1g.10gb, 3g.40gb]}",
		"sharing: {enabled: false}, partitions: {wholeGPUsFirst: true}",
		"sharing: {replicas: 4}, requests: {counts: all, spread: true}, partitions: {enabled: false}",
		extended + "sharing: {replicas: 3, strategy: mps, rename: true}, mps: {enabled: true}",
		"sharing: {products: [{product: 'NVIDIA H100*', replicas: 5}]}",
		extended + "partitions: {strategy: single, profiles: [2g.20gb]}",
		"partitions: {replicas: [{profile: 2g.20gb, replicas: 2}]}",
		"passthrough: {enabled: true}",
		"excludeDevices: ['NVIDIA H100 80GB HBM3']",
	} {
		r.Step(values, func(r shell.Rig) {
			r.Install("{" + values + "}")
			r.Must(r.Machine("a").SetExtras("iommu")) // Passthrough needs this hardware.
			want := planned(r)
			if slices.Equal(want, before) {
				r.Error("the values change no planned device")
			}
			before = want

			r.Must(cluster.Within(r.Context(), r.Patience, "the node has the planned devices", func(ctx context.Context) (bool, error) {
				list, err := r.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{})
				if err != nil {
					return false, err
				}
				difference := cmp.Diff(strings.Join(want, "\n"), strings.Join(offered(r, list.Items), "\n"))
				return difference == "", fmt.Errorf("(-planned +real):\n%.2000s", difference)
			}))

			said, err := r.Try("apportion simulate --cluster --instance-types=p5.4xlarge")
			if !strings.Contains(said, "with the installation's settings") || strings.Contains(said, "is unknown") {
				r.Errorf("simulate says %s, %v", said, err)
			}
		})
	}
}
