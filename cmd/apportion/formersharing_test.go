package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func TestFilesForOtherWaysOfSharingGetTrueAnswers(t *testing.T) {
	release := func(chart, values string) string {
		return "kind: HelmRelease\nmetadata: {name: " + chart + "}\nspec: {chart: {spec: {chart: " + chart + "}}, values: " + values + "}"
	}
	pod := func(limits string) []string {
		return []string{"apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: c, image: x, resources: {limits: {" + limits + "}}}]}"}
	}
	const (
		fifths   = "sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: 5}]}}"
		convert  = "convert -R -o values"
		simulate = "simulate --instance-types g6.12xlarge --translate hami"
	)
	operator := release("gpu-operator", "{devicePlugin: {config: {name: slices, default: fifths}}}")

	for name, test := range map[string]struct {
		command string
		files   []string
		status  int
		want    []string
	}{
		"a generated ConfigMap": {convert, []string{operator, fifths}, 0, []string{"\nsharing:\n  replicas: 5", "b.yaml: supplied settings"}},
		"a missing default":     {convert, []string{operator, "kind: ConfigMap\nmetadata: {name: slices}\ndata: {other: '" + fifths + "'}"}, exitUsage, []string{"fifths is missing"}},
		"two clusters": {convert, []string{
			release("nvidia-device-plugin", "{nodeSelector: {gpu: 'yes'}}"), release("nvidia-device-plugin", "{config: {map: {default: '"+fifths+"'}}}"),
		}, 0, []string{"a.yaml", "b.yaml", "one cluster at a time"}},
		"HAMi's quota":     {convert, []string{"kind: ResourceQuota\nspec: {hard: {limits.nvidia.com/gpumem: 24000}}"}, 0, []string{"will limit nothing", "limits.apportion.dev/gpu-memory"}},
		"all of HAMi's":    {simulate, pod("nvidia.com/gpu: 3, nvidia.com/gpumem-percentage: 100, nvidia.com/gpucores: 100"), 0, []string{"3 x NVIDIA L4"}},
		"all memory":       {simulate, pod("nvidia.com/gpu: 3, nvidia.com/gpumem-percentage: 100"), 0, []string{"3 x NVIDIA L4"}},
		"half the memory":  {simulate, pod("nvidia.com/gpumem-percentage: 50, nvidia.com/gpucores: 100"), exitUsage, []string{"percentage of memory"}},
		"HAMi's priority":  {simulate, pod("nvidia.com/gpu: 1, nvidia.com/priority: 1"), exitNotPlaced, []string{"remove it"}},
		"renamed replicas": {simulate + " --sharing-replicas 3 --sharing-rename", pod("nvidia.com/gpu: 1"), exitNotPlaced, []string{"Request nvidia.com/gpu.shared"}},
	} {
		dir := t.TempDir()
		for i, text := range test.files {
			if err := os.WriteFile(filepath.Join(dir, string(rune('a'+i))+".yaml"), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		status, stdout, stderr := call(t, append(strings.Fields(test.command), "-f", dir)...)
		for _, want := range test.want {
			if status != test.status || !strings.Contains(stdout+stderr, want) {
				t.Errorf("%s: want status %d and %q, got %d:\n%s%s", name, test.status, want, status, stdout, stderr)
			}
		}
	}
}

func TestOwnersSaysThatPodsWithoutAClaimUseGPUs(t *testing.T) {
	held := resourceapi.Device{Name: "gpu-4f3a1b2c", Taints: []resourceapi.DeviceTaint{{Key: testDriver + "/device-plugin", Value: "held"}}}
	slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: testDriver, Pool: resourceapi.ResourcePool{Name: "a"}, Devices: []resourceapi.Device{held}}}

	_, stderr := printed(t, around(fakeCluster(t, slice, classOfType(testDriver, testDriver, "gpu"))))
	if want := "Pods without a claim use GPUs of a; `apportion doctor` names them\nThere are no claims to show\n"; stderr != want {
		t.Errorf("got %q, want %q", stderr, want)
	}
}
