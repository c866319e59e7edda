package bill

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/metrics/exporter"
	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/journal"
	ownershipnode "apportion.dev/apportion/pkg/ownership/node"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/util/uptime"
)

const driver, nodeName = "gpu.apportion.dev", "node-a"

var (
	podResource   = corev1.SchemeGroupVersion.WithResource("pods")
	claimResource = resourceapi.SchemeGroupVersion.WithResource("resourceclaims")
)

// node plays a history.
type node struct {
	t      *testing.T
	h      *history
	ctx    context.Context
	start  time.Time
	api    *fake.Clientset
	gpus   []inventory.GPU
	models [gpus]*devicemodel.Model
	// excludedModels are the models while all GPUs are excluded.
	excludedModels [gpus]*devicemodel.Model
	socket         string

	mu        sync.Mutex
	held      map[*claim]ownership.Owner
	plugin    *ownershipnode.Owners
	endPlugin func()
	running   map[*exporterLife]*process
}

// process is an exporter. It is the exporter's NVML and its client of the ownership service.
type process struct {
	*node
	exporter *exporter.Exporter
	end      func()
	news     chan struct{}
	heard    ownership.Snapshot
	last     []gpumetrics.Device
}

func (n *node) now() time.Duration { return time.Since(n.start) }

type event struct {
	at time.Duration
	do func()
}

// play runs a history, with the events that more returns.
func play(t *testing.T, h *history, more func(*node) []event) {
	instance, err := catalog.Lookup("p5.48xlarge")
	must(t, err)
	hardware := catalog.Node(instance)
	hardware.GPUs = hardware.GPUs[:gpus]

	// A listener would stop the virtual clock, so a file takes the socket's place.
	socket := filepath.Join(t.TempDir(), "socket")
	must(t, os.WriteFile(socket, nil, 0o600))

	synctest.Test(t, func(t *testing.T) {
		n := &node{
			t: t, h: h, ctx: klog.NewContext(t.Context(), logr.Discard()), start: time.Now(), api: fake.NewSimpleClientset(),
			gpus: hardware.GPUs, socket: socket, held: map[*claim]ownership.Owner{}, running: map[*exporterLife]*process{},
		}
		for gpu := range gpus {
			policy := devicemodel.Policy{}
			if gpu == replicatedGPU {
				policy.Sharing.Replicas = 4
			}
			n.models[gpu] = devicemodel.Build(hardware, policy.ForDriver(driver))
			policy.Exclude = []string{hardware.GPUs[gpu].UUID}
			n.excludedModels[gpu] = devicemodel.Build(hardware, policy.ForDriver(driver))
		}

		events := append(n.events(), more(n)...)
		slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
		for _, e := range events {
			if e.at > h.end() {
				break
			}
			time.Sleep(e.at - n.now())
			synctest.Wait()
			e.do()
		}

		for _, p := range n.running {
			p.end()
		}
		n.stopPlugin()
	})
}

func (n *node) events() []event {
	all := []event{{0, n.startPlugin}}
	for _, p := range slices.Concat(n.h.pluginDown, n.h.handovers, n.h.off) {
		all = append(all, event{p.from, n.stopPlugin}, event{p.to, n.startPlugin})
	}

	for at, step := range n.h.clockSteps {
		all = append(all, event{at, func() { n.stepClock(step) }})
	}

	for i := range n.h.exporters {
		life := &n.h.exporters[i]
		all = append(all, event{life.from, func() { n.startExporter(life) }}, event{life.to, func() {
			n.running[life].end()
			n.mu.Lock()
			defer n.mu.Unlock()
			delete(n.running, life)
		}})
	}

	for _, c := range n.h.claims {
		all = append(all, event{c.from - 300*time.Millisecond, func() {
			must(n.t, n.api.Tracker().Create(claimResource, n.claimObject(c), c.namespace))
			must(n.t, n.api.Tracker().Create(podResource, podObject(c, false), c.namespace))
		}}, event{c.from + c.waits, func() { n.prepare(c) }}, event{c.from + c.waits + 2*second, func() {
			must(n.t, n.api.Tracker().Update(podResource, podObject(c, true), c.namespace))
		}}, event{c.to, func() { n.unprepare(c) }})
	}
	return all
}

// stepClock moves the times that were noted earlier, because the virtual clock cannot be set.
func (n *node) stepClock(step time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c, o := range n.held {
		o.Since = o.Since.Add(-step)
		n.held[c] = o
	}
	n.plugin.Changed()
}

// journal is that of the present boot.
func (n *node) journal() *journal.Journal {
	booted := time.Duration(0)
	for _, off := range n.h.off {
		if off.to <= n.now() {
			booted = off.to
		}
	}
	return &journal.Journal{Socket: n.socket, Clock: uptime.Clock{Boot: booted.String(), Booted: n.start.Add(booted)}}
}

// background runs f until the result is called.
func (n *node) background(f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(n.ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	return func() { cancel(); wg.Wait() }
}

func (n *node) startPlugin() {
	n.stopPlugin()
	allocated := func(claims []*resourceapi.ResourceClaim) (owners []ownership.Owner) {
		for _, c := range n.h.claims {
			if i := slices.IndexFunc(claims, func(o *resourceapi.ResourceClaim) bool { return o.Name == c.name }); i >= 0 {
				owners = append(owners, ownership.NewPublished(driver, nil).HeldOnNode(nodeName, n.modelOf(c), claims[i:i+1])...)
			}
		}
		return owners
	}

	// A new process describes the recorded devices anew.
	n.mu.Lock()
	for c, before := range n.held {
		before.Device = n.owner(c).Device
		n.held[c] = before
	}
	n.mu.Unlock()

	// Release 0.17.0 leaves the journal and the bookmark alone.
	socket, mode := n.socket, os.FileMode(journal.SocketMode)
	if n.h.rolledBack.have(n.now()) {
		socket, mode = filepath.Join(n.socket, "nowhere"), 0o600
	}

	o := ownershipnode.New(ownershipnode.Options{NodeName: nodeName, Client: n.api, Socket: socket, Clock: n.journal().Clock, Allocated: allocated, Held: func() ([]ownership.Owner, error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, p := range n.running {
			select {
			case p.news <- struct{}{}:
			default:
			}
		}
		owners := slices.Collect(maps.Values(n.held))
		ownership.Sort(owners)
		return owners, nil
	}})
	n.mu.Lock()
	n.plugin = o
	n.endPlugin = n.background(o.Run)
	n.mu.Unlock()

	synctest.Wait()
	must(n.t, os.Chmod(n.socket, mode))
}

func (n *node) stopPlugin() {
	if n.plugin != nil {
		n.endPlugin()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.plugin = nil
}

func podObject(c *claim, started bool) *corev1.Pod {
	p := c.pod
	o := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: p.name, UID: types.UID(p.uid)}}
	owner := metav1.OwnerReference{APIVersion: "apps/v1", Kind: p.kind, Name: p.workload.name, Controller: new(true)}
	if p.kind == "Deployment" {
		owner.Kind = "ReplicaSet"
		owner.Name = owner.Name + "-6f7d9c"
		o.Labels = map[string]string{"pod-template-hash": "6f7d9c"}
	}
	if p.kind != "" {
		o.OwnerReferences = []metav1.OwnerReference{owner}
	}

	o.Spec = corev1.PodSpec{
		NodeName: nodeName, ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &c.name}},
		Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "gpu"}}}}},
	}
	// Every sum must hold across the label priority_class.
	if p.kind == "Job" {
		o.Spec.PriorityClassName = "borrowed"
	}
	o.Status.Phase = corev1.PodPending
	if started {
		o.Status = corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{{
			Name: "main", ContainerID: "containerd://" + strconv.Itoa(p.pid), State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
		}}}
	}
	return o
}

// owner describes a claim's device by the real device model, as the plugin does for a record.
func (n *node) owner(c *claim) ownership.Owner {
	gpu := n.gpus[c.gpu].UUID
	devices := n.models[c.gpu].DevicesOf(gpu)
	device := devices[slices.IndexFunc(devices, func(d devicemodel.Device) bool {
		return (d.Partition == nil && c.profile == "") || (d.Partition != nil && d.Partition.Profile == c.profile && d.Partition.Start == c.start)
	})]

	uid := types.UID(fmt.Sprintf("%08x-0000-4000-8000-000000000000", c.id))
	o := ownership.Owner{Claim: ownership.ClaimRef{Namespace: c.namespace, Name: c.name, UID: uid}, Request: "gpu", AdminAccess: c.admin, Since: time.Now().UTC()}
	share := types.UID("")
	switch c.gpu {
	case sharedGPU:
		share = uid
		o.Consumed = map[string]string{"memory": fmt.Sprintf("%dMi", c.mebi)}
	case replicatedGPU:
		share = uid
		o.Consumed = map[string]string{"memory": "0", "shares": "1"}
	}

	published := ownership.NewPublished(driver, nil)
	if known, ok := n.modelOf(c).HeldDevice(device.API.Name); ok {
		published.Learn(nodeName, known)
	}
	o.Device = published.Device(nodeName, device.API.Name, share, o.Consumed)
	if c.profile != "" {
		o.Device.UUID = "MIG-" + string(uid)
		o.Device.ParentUUID = gpu
		o.Device.GPUInstanceID = new(c.start + 1)
	}
	return o
}

func (n *node) modelOf(c *claim) *devicemodel.Model {
	if n.h.excluded.have(n.now()) {
		return n.excludedModels[c.gpu]
	}
	return n.models[c.gpu]
}

// claimObject is the claim as kube-scheduler leaves it.
func (n *node) claimObject(c *claim) *resourceapi.ResourceClaim {
	o := n.owner(c)
	result := resourceapi.DeviceRequestAllocationResult{Request: o.Request, Driver: driver, Pool: nodeName, Device: o.Device.Name, AdminAccess: &c.admin}
	if o.Device.ShareID != "" {
		result.ShareID = &o.Device.ShareID
		result.ConsumedCapacity = map[resourceapi.QualifiedName]resource.Quantity{}
		for name, amount := range o.Consumed {
			result.ConsumedCapacity[resourceapi.QualifiedName(name)] = resource.MustParse(amount)
		}
	}

	object := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: c.name, UID: o.Claim.UID}}
	object.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: c.pod.name, UID: types.UID(c.pod.uid)}}
	object.Status.Allocation = &resourceapi.AllocationResult{AllocationTimestamp: new(metav1.Now())}
	object.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{result}
	return object
}

func (n *node) prepare(c *claim) {
	o := n.owner(c)
	n.plugin.Learn(n.claimObject(c))

	n.mu.Lock()
	n.held[c] = o
	n.mu.Unlock()
	n.plugin.Changed()
}

func (n *node) unprepare(c *claim) {
	n.mu.Lock()
	delete(n.held, c)
	n.mu.Unlock()
	n.plugin.Changed()

	must(n.t, n.api.Tracker().Delete(podResource, c.namespace, c.pod.name))
	must(n.t, n.api.Tracker().Delete(claimResource, c.namespace, c.name))
	n.api.ClearActions()
}

func (n *node) startExporter(life *exporterLife) {
	p := &process{node: n, news: make(chan struct{}, 1)}
	p.news <- struct{}{}

	// The kubelet plugin of this release knows an old exporter by its connection, which is only modelled here.
	kept := n.journal()
	if life.old {
		if !n.h.rolledBack.have(n.now()) {
			must(n.t, kept.DropBookmark())
		}
		kept = nil
	}

	// The options are the chart's, as cmd/apportion-exporter passes them on.
	p.exporter = exporter.New(exporter.Options{
		Hostname: nodeName, Interval: n.h.collectEvery, MaxSampleAge: max(10*n.h.collectEvery, 50*second),
		ContainerOf: func(pid int) (string, bool) { return strconv.Itoa(pid), true }, Journal: kept, Pod: life.address,
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running[life] = p
	p.end = n.background(func(ctx context.Context) { must(n.t, p.exporter.Run(ctx, source{}, p, p)) })
}

type source struct{}

func (source) Snapshot(context.Context) (inventory.Node, error) { return inventory.Node{}, nil }
func (source) Current() bool                                    { return true }
func (source) AwaitResume(context.Context)                      {}
func (source) SetReopenWanted(bool)                             {}
func (source) Watch(ctx context.Context, changed func(inventory.Node)) {
	changed(inventory.Node{})
	<-ctx.Done()
}

// Run passes on what the plugin publishes, a millisecond later.
func (p *process) Run(ctx context.Context, changed func(ownership.Snapshot)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.news:
		}
		time.Sleep(time.Millisecond)
		p.mu.Lock()
		s := p.plugin.Snapshot()
		p.mu.Unlock()
		if s.Generation > 0 && (s.Instance != p.heard.Instance || s.Generation != p.heard.Generation || s.Problem != p.heard.Problem) {
			p.heard = s
			changed(s)
		}
	}
}

func (p *process) Errors() uint64 { return 0 }
func (p *process) Current() (s ownership.Snapshot, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.plugin != nil {
		s.Verified = time.Now()
	}
	return s, nil
}

// Read gives what gpumetrics.Reader would on an H100, without the utilization, which divides only the
// energy of shares and partitions.
func (p *process) Read(ctx context.Context, _ inventory.Node, began time.Time) gpumetrics.Sample {
	if wait := p.h.readingTime(p.now()); wait > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}

	sample := gpumetrics.Sample{Time: began}
	if p.h.released.have(p.now()) {
		sample.Problem = "released"
		for _, d := range p.last {
			sample.Devices = append(sample.Devices, gpumetrics.Device{Kind: d.Kind, UUID: d.UUID, GPU: d.GPU, Lost: true})
		}
		return sample
	}

	for i := range p.gpus {
		sample.Devices = append(sample.Devices, p.readGPU(i)...)
	}
	for i := range sample.Devices {
		sample.Devices[i].EnergyDelay = time.Since(began).Truncate(second)
	}
	p.last = sample.Devices
	return sample
}

// readGPU returns a GPU and its partitions.
func (p *process) readGPU(i int) []gpumetrics.Device {
	now := p.now()
	gpu := p.gpus[i]
	d := gpumetrics.Device{Kind: gpumetrics.GPU, UUID: gpu.UUID, GPU: gpumetrics.GPUIdentity{Index: i, UUID: gpu.UUID, PCIBusID: gpu.PCIBusID, ModelName: gpu.ProductName}}
	switch faulty := i <= sharedGPU; {
	case faulty && p.h.leftOut.have(now):
		return nil
	case faulty && p.h.lost.have(now):
		d.Lost = true
		return []gpumetrics.Device{d}
	}

	// The counter of energy begins anew whenever the NVIDIA driver is loaded.
	loaded := time.Duration(0)
	for _, reload := range slices.Concat(p.h.off, p.h.released) {
		if reload.to <= now {
			loaded = max(loaded, reload.to)
		}
	}
	d.MemoryBytes = memoryMiB << 20
	d.EnergyMillijoules = new(uint64(1000 * p.h.joules(i, period{loaded, now})))

	p.mu.Lock()
	defer p.mu.Unlock()
	var partitions []gpumetrics.Device
	for c, o := range p.held {
		if c.gpu == i && c.profile != "" {
			partitions = append(partitions, gpumetrics.Device{Kind: gpumetrics.Instance, UUID: o.Device.UUID, GPU: d.GPU, Profile: c.profile, GPUInstanceID: o.Device.GPUInstanceID})
		}
	}
	slices.SortFunc(partitions, func(a, b gpumetrics.Device) int { return *a.GPUInstanceID - *b.GPUInstanceID })
	return append([]gpumetrics.Device{d}, partitions...)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
