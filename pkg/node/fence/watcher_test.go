package fence

import (
	stdcmp "cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podresources "k8s.io/kubelet/pkg/apis/podresources/v1"
)

// kubelet has one pod with devices, team/listed unless it has another name. As on a real node, other
// pods and containers come before and after the one with devices.
type kubelet struct {
	podresources.UnimplementedPodResourcesListerServer
	offered, given []*podresources.ContainerDevices
	claimed        []*podresources.ClaimResource
	name           string
}

func (k *kubelet) GetAllocatableResources(context.Context, *podresources.AllocatableResourcesRequest) (*podresources.AllocatableResourcesResponse, error) {
	return &podresources.AllocatableResourcesResponse{Devices: k.offered}, nil
}

func (k *kubelet) List(context.Context, *podresources.ListPodResourcesRequest) (*podresources.ListPodResourcesResponse, error) {
	return &podresources.ListPodResourcesResponse{PodResources: []*podresources.PodResources{
		{Namespace: "kube-system", Name: "proxy"},
		{Namespace: "team", Name: stdcmp.Or(k.name, "listed"), Containers: []*podresources.ContainerResources{
			{Name: "mesh"},
			{Name: "gpus", Devices: k.given, DynamicResources: []*podresources.DynamicResource{{}, {ClaimResources: k.claimed}, {}}},
			{Name: "logs"},
		}},
		{Namespace: "kube-system", Name: "dns"},
	}}, nil
}

func devices(resource string, ids ...string) []*podresources.ContainerDevices {
	return []*podresources.ContainerDevices{{ResourceName: resource, DeviceIds: ids}}
}

func claimed(driver, device string) *kubelet {
	return &kubelet{claimed: []*podresources.ClaimResource{{DriverName: driver, DeviceName: device}}}
}

func pod(name, uid string, phase corev1.PodPhase, hostPaths ...string) *corev1.Pod {
	p := &corev1.Pod{Namespace: "team", Name: name, UID: types.UID(uid), Status: corev1.PodStatus{Phase: phase}}
	for _, path := range hostPaths {
		p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{HostPath: &corev1.HostPathVolumeSource{Path: path}})
	}
	return p
}

func pods(pods ...*corev1.Pod) Cluster { return Cluster{Pods: pods} }

const checkpoint = `{"Data":{"PodDeviceEntries":[
 {"PodUID":"uid-1","ContainerName":"init","ResourceName":"nvidia.com/gpu.shared","DeviceIDs":{"-1":["` + gpuA + `::1"]},"AllocResp":""}
],"RegisteredDevices":{}},"Checksum":1}`

// machine is what a test has on a node. Without a kubelet nobody answers.
type machine struct {
	kubelet             *kubelet
	cluster             Cluster
	checkpoint, saved   string
	listens, leftSocket string
	// cgroup is the cgroup of a process on gpuB.
	cgroup string
	// options has those that are not paths or functions.
	options Options
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T, path string) *net.UnixListener {
	t.Helper()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	must(t, err)
	listener.SetUnlinkOnClose(false)
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// observe returns a Watcher that has looked at the machine once.
func (m machine) observe(t *testing.T) *Watcher {
	t.Helper()
	dir, err := os.MkdirTemp("", "fence") // A socket's path must be short.
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	for name, content := range map[string]string{checkpointFile: m.checkpoint, "fence.json": m.saved} {
		if content != "" {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		}
	}
	if m.kubelet != nil {
		server, listener := grpc.NewServer(), listen(t, filepath.Join(dir, "kubelet.sock"))
		podresources.RegisterPodResourcesListerServer(server, m.kubelet)
		var serving sync.WaitGroup
		serving.Go(func() { _ = server.Serve(listener) })
		t.Cleanup(func() { server.Stop(); serving.Wait() })
	}
	if m.listens != "" {
		listen(t, filepath.Join(dir, m.listens))
	}
	if m.leftSocket != "" {
		must(t, listen(t, filepath.Join(dir, m.leftSocket)).Close())
	}
	w := NewWatcher(t.Context(), Options{
		DevicePluginsDir: dir, PodResourcesSocket: filepath.Join(dir, "kubelet.sock"), File: filepath.Join(dir, "fence.json"),
		RegistrarDir: dir, CDIDir: dir, DriverName: m.options.DriverName, DevicePluginPod: m.options.DevicePluginPod, UntilLabel: m.options.UntilLabel,
		Cluster: func() Cluster { return m.cluster }, Changed: func(_, _ State) {},
		Processes: func() map[string][]int { return map[string][]int{gpuB: {41, 42}} },
		Proc:      fstest.MapFS{"42/cgroup": {Data: []byte(m.cgroup)}},
	})
	w.running = w.readProcesses()
	w.update(t.Context(), true)
	return w
}

func TestWhatIsSeenOnANode(t *testing.T) {
	const (
		uid       = "0a1b2c3d-0000-4000-8000-00000000000f"
		migrated  = `{"phase":"Migrated"}`
		plugin    = "nvidia-device-plugin-daemonset-x7k2p"
		pluginDir = "/var/lib/kubelet/device-plugins"
	)
	annotated := &corev1.Node{Annotations: map[string]string{"apportion.dev/fence": "true"}}
	for name, test := range map[string]struct {
		machine machine
		phase   Phase
		holders Holders
	}{
		"nothing":                         {machine{}, Migrated, nil},
		"a plugin offers partitions":      {machine{kubelet: &kubelet{offered: devices("nvidia.com/mig-1g.10gb", migOfB)}}, Fenced, nil},
		"GPUs under another name":         {machine{kubelet: &kubelet{offered: devices("example.com/vgpu", gpuA+"-3")}}, Fenced, nil},
		"network adapters":                {machine{kubelet: &kubelet{offered: devices("nvidia.com/hostdev", "0000:3b:00.2")}, listens: "nvidia.com_hostdev.sock"}, Migrated, nil},
		"all devices are unhealthy":       {machine{kubelet: &kubelet{}, listens: "nvidia-gpu.sock"}, Fenced, nil},
		"a killed plugin left its socket": {machine{kubelet: &kubelet{}, leftSocket: "nvidia-gpu.sock"}, Migrated, nil},
		"a plugin has yet to start":       {machine{cluster: pods(pod(plugin, "p", corev1.PodPending, pluginDir))}, Fenced, nil},
		"a user's pod has its name":       {machine{cluster: pods(pod(plugin, "p", corev1.PodRunning))}, Migrated, nil},
		"an administrator closes it":      {machine{cluster: Cluster{Node: annotated}, saved: migrated}, Fenced, nil},
		"a pod outlives the plugin":       {machine{kubelet: &kubelet{given: devices("nvidia.com/gpu", gpuB, gpuA)}}, Draining, Holders{"team/listed": {gpuA, gpuB}}},
		"the kubelet lists each GPU on its own": {
			machine{kubelet: &kubelet{given: append(devices("nvidia.com/gpu", gpuB), devices("nvidia.com/gpu", gpuA)...)}}, Draining, Holders{"team/listed": {gpuA, gpuB}},
		},
		"an init container": {
			machine{kubelet: &kubelet{}, checkpoint: checkpoint, cluster: pods(pod("job", "uid-1", corev1.PodPending))}, Draining, Holders{"team/job": {gpuA + "::1"}},
		},
		"the checkpoint has a pod that has ended": {
			machine{kubelet: &kubelet{}, checkpoint: checkpoint, cluster: pods(pod("job", "uid-1", corev1.PodSucceeded))}, Migrated, nil,
		},
		"only the checkpoint answers": {machine{checkpoint: checkpoint, saved: migrated}, Draining, Holders{"uid-1": {gpuA + "::1"}}},
		"a damaged checkpoint":        {machine{kubelet: &kubelet{}, checkpoint: "{"}, Unknown, nil},
		"a damaged state":             {machine{saved: "{"}, Fenced, nil},
		"a process under systemd": {
			machine{cgroup: "0::/kubepods.slice/kubepods-pod0a1b2c3d_0000_4000_8000_00000000000f.slice/crio-1.scope\n", cluster: pods(pod("by-hand", uid, corev1.PodRunning))},
			Draining, Holders{"team/by-hand": {gpuB}},
		},
		"a process of a pod that was deleted by force": {machine{cgroup: "4:memory:/kubepods/besteffort/pod" + uid + "/1\n"}, Draining, Holders{uid: {gpuB}}},
		"a process of the host":                        {machine{cgroup: "0::/system.slice/gdm.service\n"}, Migrated, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := test.machine.observe(t)
			for when, got := range map[string]State{"now": w.State(), "after a restart": NewWatcher(t.Context(), w.o).State()} {
				if got.Phase != test.phase || len(got.Holders)+len(test.holders) > 0 && !cmp.Equal(got.Holders, test.holders) {
					t.Errorf("%s it is %+v, want %q with %v", when, got, test.phase, test.holders)
				}
			}
		})
	}
}

func TestWhoClosesTheFence(t *testing.T) {
	const (
		nvidia   = "gpu.nvidia.com-reg.sock"
		draining = `{"phase":"Draining","holders":{"team/old":["gpu-1"]}}`
	)
	labelled := func(key, value string) Cluster {
		return Cluster{Node: &corev1.Node{Labels: map[string]string{key: value}}}
	}
	renamed, until := pods(pod("accel-plugin-x7k2p", "p", corev1.PodRunning, "/var/lib/kubelet/device-plugins")), Options{UntilLabel: "example.com/plugin=off"}
	old := Holders{"team/old": {"gpu-1"}}
	sameName := Options{DriverName: "gpu.nvidia.com"}
	const registry = "/var/lib/kubelet/plugins_registry/"
	draPlugin := func(container string, phase corev1.PodPhase, hostPath string) Cluster {
		p := pod("dra-driver-nvidia-gpu-kubelet-plugin-x7k2p", "p", phase, hostPath)
		p.Spec.Containers = []corev1.Container{{Name: container}}
		return pods(p)
	}
	for name, test := range map[string]struct {
		machine machine
		phase   Phase
		by      string
		holders Holders
	}{
		"NVIDIA's DRA driver":             {machine{listens: nvidia}, Fenced, "DRADriver", nil},
		"while it is updated":             {machine{listens: "gpu.nvidia.com-0a1b2c3d-reg.sock"}, Fenced, "DRADriver", nil},
		"beside a device plugin":          {machine{listens: nvidia, kubelet: &kubelet{offered: devices("nvidia.com/gpu", gpuA)}}, Fenced, "DRADriver", nil},
		"it was killed":                   {machine{leftSocket: nvidia}, Migrated, "", nil},
		"its driver for compute domains":  {machine{listens: "compute-domain.nvidia.com-reg.sock", kubelet: claimed("compute-domain.nvidia.com", "channel-0")}, Migrated, "", nil},
		"this driver has its name":        {machine{listens: nvidia, kubelet: claimed("gpu.nvidia.com", "gpu-12345678"), options: sameName}, Migrated, "", nil},
		"our partition under its name":    {machine{kubelet: claimed("gpu.nvidia.com", "gpu-00000001-1g10gb-0"), options: sameName}, Migrated, "", nil},
		"its GPU under its name":          {machine{kubelet: claimed("gpu.nvidia.com", "gpu-1"), options: sameName}, Draining, "", Holders{"team/listed": {"gpu-1"}}},
		"its partition under its name":    {machine{kubelet: claimed("gpu.nvidia.com", "gpu-1-mig-1g10gb-19-0"), options: sameName}, Draining, "", Holders{"team/listed": {"gpu-1-mig-1g10gb-19-0"}}},
		"its pod starts":                  {machine{cluster: draPlugin("gpus", corev1.PodPending, registry), options: sameName}, Fenced, "DRADriver", nil},
		"its pod has ended":               {machine{cluster: draPlugin("gpus", corev1.PodFailed, registry)}, Migrated, "", nil},
		"its pod for compute domains":     {machine{cluster: draPlugin("compute-domains", corev1.PodRunning, registry)}, Migrated, "", nil},
		"a user's pod imitates it":        {machine{cluster: draPlugin("gpus", corev1.PodRunning, "/data")}, Migrated, "", nil},
		"its spec, and no kubelet":        {machine{leftSocket: "k8s.gpu.nvidia.com-claim_1.yaml", options: sameName}, Unknown, "", nil},
		"a pod outlives it":               {machine{kubelet: claimed("gpu.nvidia.com", "gpu-1")}, Draining, "", Holders{"team/listed": {"gpu-1"}}},
		"a virtual machine outlives it":   {machine{kubelet: claimed("gpu.nvidia.com", "gpu-vfio-0")}, Migrated, "", nil},
		"a claim of this driver":          {machine{kubelet: claimed("gpu.apportion.dev", "gpu-1")}, Migrated, "", nil},
		"the kubelet is away":             {machine{saved: draining, cluster: pods(pod("other", "o", corev1.PodRunning))}, Draining, "", old},
		"the kubelet omits a pod":         {machine{saved: draining, kubelet: &kubelet{}}, Draining, "", old},
		"which the API server has":        {machine{saved: draining, kubelet: &kubelet{}, cluster: pods(pod("old", "o", corev1.PodRunning))}, Draining, "", old},
		"which has ended":                 {machine{saved: draining, kubelet: &kubelet{}, cluster: pods(pod("old", "o", corev1.PodFailed))}, Migrated, "", nil},
		"a plugin's pod of another name":  {machine{cluster: renamed}, Migrated, "", nil},
		"whose name is given":             {machine{cluster: renamed, options: Options{DevicePluginPod: "accel-plugin"}}, Fenced, "DevicePlugin", nil},
		"a name without volumes":          {machine{kubelet: &kubelet{name: "nvidia-device-plugin-x7k2p"}, saved: `{"phase":"Migrated"}`}, Migrated, "", nil},
		"the label has another value":     {machine{cluster: labelled("example.com/plugin", "on"), options: until}, Fenced, "MissingLabel", nil},
		"the label keeps the plugin away": {machine{cluster: labelled("example.com/plugin", "off"), options: until}, Migrated, "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			got := test.machine.observe(t).State()
			if got.Phase != test.phase || got.By != test.by || len(got.Holders)+len(test.holders) > 0 && !cmp.Equal(got.Holders, test.holders) {
				t.Errorf("it is %+v, want %q by %q with %v", got, test.phase, test.by, test.holders)
			}
		})
	}
}

func TestAFenceStaysClosedForAPluginThatIsExpectedBack(t *testing.T) {
	paused := func(label, value string) Cluster {
		return Cluster{Node: &corev1.Node{Labels: map[string]string{"nvidia.com/gpu.deploy." + label: value}}}
	}
	for name, test := range map[string]struct {
		machine machine
		want    Phase
	}{
		"it has left":                      {machine{}, Migrated},
		"it crashes, and pods are unknown": {machine{kubelet: &kubelet{name: "nvidia-device-plugin-x7k2p"}}, Fenced},
		"the DRA driver does so":           {machine{kubelet: &kubelet{name: "nvidia-kubelet-plugin-x7k2p"}}, Fenced},
		"a label of its own is paused":     {machine{cluster: paused("device-plugin", "custom_paused-for-driver-upgrade")}, Fenced},
		"the DRA driver is paused":         {machine{cluster: paused("dra-driver", "paused-for-driver-upgrade")}, Fenced},
	} {
		test.machine.saved = `{"phase":"Fenced"}`
		w := test.machine.observe(t)
		if got := Step(w.State(), w.observe(t.Context()), time.Now().Add(time.Hour)); got.Phase != test.want {
			t.Errorf("%s: an hour later it is %+v, want %q", name, got, test.want)
		}
	}
}

func TestTheFenceStaysClosedBesideHAMi(t *testing.T) {
	waiting := func(name string) machine {
		return machine{kubelet: &kubelet{}, saved: `{"phase":"Fenced"}`, cluster: pods(pod(name, "p", corev1.PodPending, "/var/lib/kubelet/device-plugins"))}
	}
	for name, test := range map[string]struct {
		machine machine
		want    Phase
	}{
		"its pod waits after a reboot":     {waiting("hami-device-plugin-x7k2p"), Fenced},
		"its release is named hami-prod":   {waiting("hami-prod-device-plugin-x7k2p"), Fenced},
		"its release is named gpus":        {waiting("gpus-hami-device-plugin-x7k2p"), Fenced},
		"only its mock plugin is left":     {waiting("hami-mock-device-plugin-x7k2p"), Migrated},
		"it crashes, and pods are unknown": {machine{kubelet: &kubelet{name: "hami-device-plugin-x7k2p"}, saved: `{"phase":"Fenced"}`}, Fenced},
		"all renamed GPUs are unhealthy":   {machine{kubelet: &kubelet{}, listens: "nvidia-vgpu.sock"}, Fenced},
	} {
		w := test.machine.observe(t)
		if got := Step(w.State(), w.observe(t.Context()), time.Now().Add(time.Hour)); got.Phase != test.want {
			t.Errorf("%s: an hour later it is %+v, want %q", name, got, test.want)
		}
	}

	restarting := machine{kubelet: &kubelet{}, checkpoint: `{"Data":{"RegisteredDevices":{"nvidia.com/vgpu":[]}}}`}
	if got := restarting.observe(t).State(); got.Phase != Fenced {
		t.Errorf("while the kubelet remembers the renamed resource, the fence is %+v", got)
	}
}
