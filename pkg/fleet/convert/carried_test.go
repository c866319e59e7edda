package convert

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestALayoutBesideReplicasReturnsAfterAReboot(t *testing.T) {
	profiles := resultOf(t, "{flags: {migStrategy: mixed}, sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: 4}]}}}",
		`{kind: Node, metadata: {labels: {nvidia.com/mig.config: half}}, status: {capacity: {nvidia.com/gpu: "4", nvidia.com/mig-1g.10gb: "7"}}}`).Fleet.Spec.Profiles
	if first := profiles[0]; first.NodeSelector["nvidia.com/mig.config"] != "half" || !slices.Equal(first.Config.Partitions.Profiles, []string{"1g.10gb"}) || *first.Config.Sharing.Replicas != 4 {
		t.Errorf("the profiles are %+v", profiles)
	}
}

func TestTheTolerationsOfTwoPluginsStayAsWritten(t *testing.T) {
	got := resultOf(t, "{migStrategy: none, tolerations: [{key: notebooks, value: 'yes'}]}", "{migStrategy: none, tolerations: [{key: training, operator: Exists}]}").Fleet.Spec.Tolerations
	if want := []corev1.Toleration{{Key: "notebooks", Value: "yes"}, {Key: "training", Operator: "Exists"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheHostDevicesOfAVersionsDefaults(t *testing.T) {
	for values, want := range map[string]string{
		"{migStrategy: none, image: {tag: v0.19.2}}":     "[GDRCopy GDS]",
		"{gdsEnabled: false, image: {tag: v0.19.0}}":     "[GDRCopy]",
		"{driver: {}, devicePlugin: {version: v0.19.1}}": "[GDRCopy GDS]",
		"{migStrategy: none, image: {tag: v0.19.3}}":     "",
	} {
		result := resultOf(t, values)
		got := ""
		if config := result.Values.DeviceClasses.GPU.Config; config != nil {
			got = fmt.Sprint(config.HostDevices.Use)
		}
		if noted := strings.Contains(fmt.Sprint(result.Notes), "RDMA"); got != want || noted != (want != "") {
			t.Errorf("%s: got %s, and the notes %q", values, got, result.Notes)
		}
	}
}

func TestAnUnusedConfigWithOneReplicaIsNoError(t *testing.T) {
	const config = "{version: v1, sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: %d}]}}}"
	profiles := resultOf(t, fmt.Sprintf("{kind: ConfigMap, data: {default: '"+config+"', whole: '"+config+"'}}", 4, 1)).Fleet.Spec.Profiles
	if len(profiles) != 2 || profiles[0].Config.Sharing.Replicas != nil || *profiles[1].Config.Sharing.Replicas != 4 {
		t.Errorf("the profiles are %+v", profiles)
	}
}
