package fence

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	podresources "k8s.io/kubelet/pkg/apis/podresources/v1"
)

// kubelet has one pod, team/listed, with devices.
type kubelet struct {
	podresources.UnimplementedPodResourcesListerServer
	offered, given []*podresources.ContainerDevices
}

func (k *kubelet) GetAllocatableResources(context.Context, *podresources.AllocatableResourcesRequest) (*podresources.AllocatableResourcesResponse, error) {
	return &podresources.AllocatableResourcesResponse{Devices: k.offered}, nil
}

func (k *kubelet) List(context.Context, *podresources.ListPodResourcesRequest) (*podresources.ListPodResourcesResponse, error) {
	return &podresources.ListPodResourcesResponse{PodResources: []*podresources.PodResources{
		{Namespace: "team", Name: "listed", Containers: []*podresources.ContainerResources{{Devices: k.given}}},
	}}, nil
}

func devices(resource string, ids ...string) []*podresources.ContainerDevices {
	return []*podresources.ContainerDevices{{ResourceName: resource, DeviceIds: ids}}
}

func pod(name, uid string, phase corev1.PodPhase, hostPaths ...string) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: name, UID: types.UID(uid)}, Status: corev1.PodStatus{Phase: phase}}
	for _, path := range hostPaths {
		p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: path}}})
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
	annotated := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{"apportion.dev/fence": "true"}}}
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
