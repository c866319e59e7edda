package chart

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"

	"apportion.dev/apportion/api/resource"
)

func container(t *testing.T, values, name string) corev1.Container {
	t.Helper()
	containers := ofPlugin[*appsv1.DaemonSet](t, values).Spec.Template.Spec.Containers
	at := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == name })
	if at < 0 {
		t.Fatalf("values %q: no container %s", values, name)
	}
	return containers[at]
}

// TestPolicyReachesThePlugin: what is offered goes to the plugin by the variables of
// its flags.
func TestPolicyReachesThePlugin(t *testing.T) {
	flags, err := os.ReadFile("../../cmd/apportion-kubelet-plugin/testdata/flags.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		values string
		want   map[string]string
	}{
		{"", map[string]string{}},
		{"partitions: {enabled: false}", map[string]string{"NO_PARTITIONS": "true"}},
		{"partitions: {profiles: [1g.10gb, 3g.*], publishUnavailable: true}", map[string]string{"PARTITION_PROFILES": "1g.10gb,3g.*", "PUBLISH_UNAVAILABLE_PARTITIONS": "true"}},
		{"partitions: {wholeGPUsFirst: true}", map[string]string{"WHOLE_GPUS_FIRST": "true"}},
		{"partitions: {wholeGPUsFirst: null}", map[string]string{}},
		{"sharing: {enabled: false}", map[string]string{"NO_SHARES": "true"}},
		{"sharing: {maxShares: 4, minMemory: 2Gi, reservedMemory: 512Mi}", map[string]string{
			"SHARING_MAX_SHARES": "4", "SHARING_MIN_MEMORY": "2Gi", "SHARING_RESERVED_MEMORY": "512Mi",
		}},
		{`sharing: {products: [{product: "NVIDIA L4*", maxShares: 1000000, minMemory: 4Gi}, {product: T4, disabled: true}]}`, map[string]string{
			"SHARING_PRODUCTS": `[{"maxShares":1000000,"minMemory":"4Gi","product":"NVIDIA L4*"},{"disabled":true,"product":"T4"}]`,
		}},
		{withExtendedClasses + "sharing: {replicas: 4, strategy: mps, rename: true}", map[string]string{"SHARING_REPLICAS": "4", "SHARING_STRATEGY": "mps", "SHARING_RENAME": "true"}},
		{withExtendedClasses + "partitions: {strategy: single, replicas: [{profile: 1g.10gb, replicas: 2, rename: true}]}", map[string]string{
			"PARTITION_STRATEGY": "single", "PARTITION_REPLICAS": `[{"profile":"1g.10gb","rename":true,"replicas":2}]`,
		}},
		{"requests: {counts: all, spread: true}", map[string]string{"SHARING_SPREAD": "true"}},
		{"ignoreXIDs: [94, 95]", map[string]string{"IGNORE_XIDS": "94,95"}},
		{"healthEffects: {lost: NoExecute, degraded: NoSchedule}", map[string]string{"HEALTH_EFFECTS": "degraded=NoSchedule,lost=NoExecute"}},
		{"nodeCondition: true", map[string]string{"NODE_CONDITION": "true"}},
	} {
		got := map[string]string{}
		for _, variable := range container(t, test.values, "plugin").Env {
			if slices.Contains([]string{"NODE_NAME", "POD_UID", "UPDATE_ROLE", "UPDATE_TRIAL", "GOMAXPROCS", "MPS_DEPLOYED"}, variable.Name) {
				continue
			}
			got[variable.Name] = variable.Value
			flag := "`--" + strings.ToLower(strings.ReplaceAll(variable.Name, "_", "-")) + "`"
			if !strings.Contains(string(flags), "| "+flag+" |") {
				t.Errorf("%s sets the flag %s, which the plugin does not have", variable.Name, flag)
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("values %q (-want +got):\n%s", test.values, diff)
		}
	}
}

// TestMPSFolderIsWhereThePluginLooks: the supervisor's folder is at its path on the
// host, and what is mounted in it reaches the host.
func TestMPSFolderIsWhereThePluginLooks(t *testing.T) {
	bidirectional := corev1.MountPropagationBidirectional
	for _, test := range []struct{ values, folder string }{
		{"", "/var/lib/kubelet/plugins/gpu.apportion.dev/mps"},
		{"{driverName: gpu.example.com, kubeletRootDir: /data/kubelet/, fake: {enabled: true}}", "/data/kubelet/plugins/gpu.example.com/mps"},
	} {
		want := corev1.VolumeMount{Name: "mps", MountPath: test.folder, MountPropagation: &bidirectional}
		spec := ofPlugin[*appsv1.DaemonSet](t, test.values).Spec.Template.Spec
		at := slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == "mps" })
		if at < 0 || spec.Volumes[at].HostPath.Path != test.folder {
			t.Fatalf("values %q: the folder of MPS is not a volume: %+v", test.values, spec.Volumes)
		}
		mps := container(t, test.values, "mps")
		if diff := cmp.Diff(want, mps.VolumeMounts[0]); diff != "" {
			t.Errorf("values %q (-want +got):\n%s", test.values, diff)
		}
		plugin := container(t, test.values, "plugin")
		for _, prefix := range []string{"--driver-name=", "--kubelet-plugins-directory-path="} {
			of := func(c corev1.Container) string {
				i := slices.IndexFunc(c.Args, func(arg string) bool { return strings.HasPrefix(arg, prefix) })
				if i < 0 {
					return ""
				}
				return c.Args[i]
			}
			if of(mps) == "" || of(mps) != of(plugin) {
				t.Errorf("values %q: container mps has %q, the plugin %q", test.values, of(mps), of(plugin))
			}
		}
	}
}

// TestClassConfigIsOneThatTheDriverReads: the parameters of a class are handed on as
// they are, for this driver.
func TestClassConfigIsOneThatTheDriverReads(t *testing.T) {
	const values = `
driverName: gpu.example.com
deviceClasses:
  gpu: {config: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, sharing: {mps: {activeThreadPercentage: 30}}, memory: {softLimit: 8Gi}}}
`
	classes := map[string]string{}
	for _, class := range every[*resourcev1.DeviceClass](decode(t, mustRender(t, release, values))) {
		for _, config := range class.Spec.Config {
			if config.Opaque.Driver != "gpu.example.com" {
				t.Errorf("the config of class %s is for driver %q", class.Name, config.Opaque.Driver)
			}
			read, err := resource.DecodeFor(config.Opaque.Driver, config.Opaque.Parameters.Raw)
			if err != nil {
				t.Fatalf("class %s: %v", class.Name, err)
			}
			text, err := json.Marshal(read)
			if err != nil {
				t.Fatal(err)
			}
			classes[class.Name] += string(text)
		}
	}
	want := map[string]string{
		"gpu.example.com": `{"kind":"GPUConfig","apiVersion":"resource.apportion.dev/v1alpha1","sharing":{"mps":{"activeThreadPercentage":30}},"memory":{"softLimit":"8Gi"}}`,
	}
	if diff := cmp.Diff(want, classes); diff != "" {
		t.Errorf("configs of the classes (-want +got):\n%s", diff)
	}
}

// A driver container mounts its root anew at each start. In a container that had the root
// itself as a volume, the old driver would stay.
func TestANewDriverContainerIsSeen(t *testing.T) {
	for _, test := range []struct{ values, volume, flag string }{
		{"", "/", "/driver-root"},
		{"nvidiaDriverRoot: /", "/", "/driver-root"},
		{"nvidiaDriverRoot: /run/nvidia/driver", "/run/nvidia", "/driver-root/driver"},
		{"nvidiaDriverRoot: /run/nvidia/driver/", "/run/nvidia", "/driver-root/driver"},
	} {
		for _, set := range every[*appsv1.DaemonSet](decode(t, mustRender(t, release, test.values))) {
			volumes := set.Spec.Template.Spec.Volumes
			at := slices.IndexFunc(volumes, func(v corev1.Volume) bool { return v.Name == "driver-root" })
			if got := volumes[at].HostPath.Path; got != test.volume {
				t.Errorf("%q: %s has the volume %s, want %s", test.values, set.Name, got, test.volume)
			}
			for _, c := range set.Spec.Template.Spec.Containers {
				mount := slices.IndexFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == "driver-root" })
				propagation := c.VolumeMounts[mount].MountPropagation
				if !slices.Contains(c.Args, "--container-driver-root="+test.flag) || c.VolumeMounts[mount].MountPath != "/driver-root" ||
					propagation == nil || *propagation != corev1.MountPropagationHostToContainer {
					t.Errorf("%q: container %s has the arguments %q and the mount %+v", test.values, c.Name, c.Args, c.VolumeMounts[mount])
				}
			}
		}
	}
}

// Server-side apply refuses a variable that a container has twice.
func TestThePluginUsesTwoProcessorsUnlessToldOtherwise(t *testing.T) {
	for values, want := range map[string]string{"": "2", `extraEnv: [{name: GOMAXPROCS, value: "8"}]`: "8"} {
		var got []string
		for _, variable := range container(t, values, "plugin").Env {
			if variable.Name == "GOMAXPROCS" {
				got = append(got, variable.Value)
			}
		}
		if len(got) != 1 || got[0] != want {
			t.Errorf("with values %q GOMAXPROCS is %q, want only %s", values, got, want)
		}
	}
}
