// Package hostdevices tests which of a node's other devices pods see, on a cluster of one node.
package hostdevices

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

const namespace = metav1.NamespaceDefault

// What a container sees of each host device of the fake machine.
const (
	gdrcopy = "/dev/gdrdrv"
	gds     = "/dev/nvidia-fs0 /dev/nvidia-fs15 /etc/cufile.json /run/udev/data"
	mofed   = "/dev/infiniband/rdma_cm /dev/infiniband/uverbs0 /dev/infiniband/uverbs1"
	channel = "/dev/nvidia-caps-imex-channels/channel"
)

type rig struct {
	*cluster.Cluster
	client kubernetes.Interface
}

var must = shell.Must

// config has the fields of hostDevices.
func config(kind, fields string) resourceapi.DeviceConfiguration {
	return resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: workload.Driver, Parameters: runtime.RawExtension{
		Raw: fmt.Appendf(nil, `{"apiVersion":"resource.apportion.dev/v1alpha1","kind":%q,"hostDevices":{%s}}`, kind, fields),
	}}}
}

// start installs a chart whose class for nvidia.com/gpu uses GDRCopy, and whose class for
// partitions allows IMEX. The class "open" allows all, and "closed" has no config.
func start(t *testing.T) rig {
	s := shell.Start(t, "host", cluster.NodeSpec{Name: "node-a", FakeGPUs: "h100-sxm5-80gb:4"})
	c := s.Cluster
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if t.Failed() {
			for _, command := range []string{"get pods,events", "get resourceclaims -o yaml", "logs -n apportion-system daemonset/apportion --tail=40"} {
				output, err := c.RunKubectl(ctx, nil, strings.Fields(command)...)
				t.Log(string(output), err)
			}
		}
	})
	var values map[string]any
	must(t, json.Unmarshal(fmt.Appendf(nil, `{"deviceClasses":{"gpu":{"config":%s},"mig":{"config":%s}}}`,
		config("GPUConfig", `"use":["GDRCopy"]`).Opaque.Parameters.Raw, config("MIGConfig", `"allowed":["IMEX"]`).Opaque.Parameters.Raw), &values))
	must(t, c.InstallDriver(t.Context(), values))
	for name, configs := range map[string][]resourceapi.DeviceClassConfiguration{
		"open":   {{DeviceConfiguration: config("GPUConfig", `"allowed":["GDRCopy","GDS","MOFED","IMEX"],"imexChannel":7`)}},
		"closed": nil,
	} {
		selector := workload.All(fmt.Sprintf("device.driver == %q", workload.Driver), workload.Is("type", "gpu"))
		_, err := s.Client.ResourceV1().DeviceClasses().Create(t.Context(), &resourceapi.DeviceClass{
			Name: name,
			Spec: resourceapi.DeviceClassSpec{Config: configs, Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: selector}}}},
		}, metav1.CreateOptions{})
		must(t, err)
	}
	return rig{c, s.Client}
}

// share asks for a share of a class, with a config if there are fields.
func share(class, selector, fields string) resourceapi.ResourceClaimSpec {
	spec := workload.Asks(workload.Request("gpu", workload.Wanted(class, selector, "memory", "1Gi")))
	if fields != "" {
		spec.Devices.Config = []resourceapi.DeviceClaimConfiguration{{DeviceConfiguration: config("GPUConfig", fields)}}
	}
	return spec
}

func (r rig) claim(ctx context.Context, name string, spec resourceapi.ResourceClaimSpec, options metav1.CreateOptions) error {
	_, err := r.client.ResourceV1().ResourceClaims(namespace).Create(ctx, &resourceapi.ResourceClaim{Name: name, Spec: spec}, options)
	return err
}

// create makes a pod that asks for all host devices as NVIDIA's container toolkit is asked.
func (r rig) create(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	for i := range pod.Spec.Containers {
		pod.Spec.Containers[i].Env = []corev1.EnvVar{
			{Name: "NVIDIA_VISIBLE_DEVICES", Value: "all"}, {Name: "NVIDIA_IMEX_CHANNELS", Value: "0"},
			{Name: "NVIDIA_GDRCOPY", Value: "enabled"}, {Name: "NVIDIA_GDS", Value: "enabled"}, {Name: "NVIDIA_MOFED", Value: "enabled"},
		}
	}
	_, err := r.client.CoreV1().Pods(namespace).Create(t.Context(), pod, metav1.CreateOptions{})
	must(t, err)
}

func (r rig) createWithClaim(t *testing.T, name string, spec resourceapi.ResourceClaimSpec) {
	t.Helper()
	must(t, r.claim(t.Context(), name, spec, metav1.CreateOptions{}))
	r.create(t, workload.UsesClaim(name, name))
}

func (r rig) createUnchanged(t *testing.T, name string) {
	t.Helper()
	pod := workload.PodWith(name)
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse("1")}
	r.create(t, pod)
}

func (r rig) awaitPod(t *testing.T, name string, state func(*corev1.Pod) bool) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), "pod "+name, func(ctx context.Context) (bool, error) {
		pod, err := r.client.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
		return err == nil && state(pod), err
	}))
}

// await waits until what kubectl prints contains a text.
func (r rig) await(t *testing.T, want string, arguments ...string) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), fmt.Sprintf("kubectl %s prints %q", arguments, want), func(ctx context.Context) (bool, error) {
		output, err := r.RunKubectl(ctx, nil, arguments...)
		return strings.Contains(string(output), want), fmt.Errorf("it prints %q, %w", output, err)
	}))
}

func (r rig) exec(t *testing.T, pod, container, script string) string {
	t.Helper()
	r.awaitPod(t, pod, workload.Runs)
	output, err := r.RunKubectl(t.Context(), nil, "exec", pod, "-c", container, "--", "sh", "-c", script)
	must(t, err)
	return strings.TrimSpace(string(output))
}

// wantSeen checks that a container sees these paths of host devices, and no others.
func (r rig) wantSeen(t *testing.T, pod, container string, paths ...string) {
	t.Helper()
	// With this value the container toolkit's runtime reads none of the other variables.
	want := append(strings.Fields(strings.Join(paths, " ")), "void")
	got := strings.Fields(r.exec(t, pod, container, "ls -d "+gdrcopy+" "+gds+" /dev/infiniband/* "+channel+"* 2>/dev/null; echo $NVIDIA_VISIBLE_DEVICES"))
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("container %s of pod %s sees %q, want %q", container, pod, got, want)
	}
}

func TestAPodSeesAHostDeviceOnlyIfItsClassAllowsItAndItAsks(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster; make e2e-long runs it")
	}
	r := start(t)
	const conditions = `-o=jsonpath={.items[*].status.devices[*].conditions[?(@.type=="HostDevices")].reason}`

	t.Run("on a node without them", func(t *testing.T) {
		r.createUnchanged(t, "early")
		r.createWithClaim(t, "selects", share("open", `device.attributes["gpu.apportion.dev"].?gds.orValue(false)`, `"use":["GDS"]`))
		r.wantSeen(t, "early", workload.Container)
		r.await(t, "NotOnNode", "get", "resourceclaims", conditions)
		r.awaitPod(t, "selects", workload.FitsNowhere)
	})

	machine, _, err := workload.Machine(r.Node("node-a"))
	must(t, err)
	must(t, machine.SetExtras("gdrcopy", "gds", "mofed", "imex", "graphics"))
	r.wantSeen(t, "selects", workload.Container, gds)

	t.Run("by class and claim", func(t *testing.T) {
		partition := workload.Asks(workload.Request("gpu", workload.PartitionOf("1g.10gb", "true")))
		partition.Devices.Config = []resourceapi.DeviceClaimConfiguration{{DeviceConfiguration: config("MIGConfig", `"use":["IMEX"]`)}}
		tests := []struct {
			pod   string
			claim resourceapi.ResourceClaimSpec
			want  string
		}{
			{"gdrcopy", share("open", "", `"use":["GDRCopy"]`), gdrcopy},
			{"mofed", share("open", "", `"use":["MOFED"]`), mofed},
			{"imex", share("open", "", `"use":["IMEX"]`), channel + "7"},
			{"partition", partition, channel + "0"},
			{"does-not-ask", share("open", "", ""), ""},
			{"declines", share(workload.GPUClass, "", `"use":[]`), ""},
		}
		r.createUnchanged(t, "unchanged")
		for _, test := range tests {
			r.createWithClaim(t, test.pod, test.claim)
		}
		for _, test := range tests {
			r.wantSeen(t, test.pod, workload.Container, test.want)
		}
		r.wantSeen(t, "unchanged", workload.Container, gdrcopy)
	})

	t.Run("by request", func(t *testing.T) {
		spec := share("open", "", `"use":["MOFED"]`)
		spec.Devices.Config[0].Requests = []string{"gpu"}
		spec.Devices.Requests = append(spec.Devices.Requests, workload.Request("other", workload.Wanted("closed", "", "memory", "1Gi")))
		must(t, r.claim(t.Context(), "two", spec, metav1.CreateOptions{}))
		pod := workload.UsesClaim("two", "two")
		other := *pod.Spec.Containers[0].DeepCopy()
		other.Name, other.Resources.Claims[0].Request = "other", "other"
		pod.Spec.Containers = append(pod.Spec.Containers, other)
		r.create(t, pod)
		r.wantSeen(t, "two", workload.Container, mofed)
		r.wantSeen(t, "two", "other")
	})

	t.Run("refused", func(t *testing.T) {
		r.createWithClaim(t, "not-allowed", share("closed", "", `"use":["IMEX"]`))
		r.await(t, "the DeviceClass does not allow IMEX", "events", "--for=pod/not-allowed")
		for fields, want := range map[string]string{
			`"use":["IMEX"],"imexChannel":3`:    "parameters.hostDevices.imexChannel: Forbidden",
			`"use":["IMEX"],"allowed":["IMEX"]`: "parameters.hostDevices.allowed: Forbidden",
		} {
			must(t, cluster.Eventually(t.Context(), "the webhook says "+want, func(ctx context.Context) (bool, error) {
				err := r.claim(ctx, "refused", share("open", "", fields), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
				return err != nil && strings.Contains(err.Error(), want), err
			}))
		}
	})

	t.Run("graphics", func(t *testing.T) {
		got := r.exec(t, "unchanged", workload.Container, `ls /dev/dri | wc -l
			for node in /dev/dri/by-path/* /dev/nvidia-modeset; do test -c $node && echo node; done
			cat /etc/vulkan/icd.d/nvidia_icd.json /usr/share/glvnd/egl_vendor.d/10_nvidia.json | grep -o 'lib[A-Z]*_nvidia'`)
		if want := "3\nnode\nnode\nnode\nlibGLX_nvidia\nlibEGL_nvidia"; got != want {
			t.Errorf("the pod prints\n%s\nwant\n%s", got, want)
		}
	})
}
