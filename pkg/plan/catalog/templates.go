package catalog

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	gpufacts "apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// DefaultDriverName is the name of the DRA driver if a [Policy] gives none.
const DefaultDriverName = "gpu.apportion.dev"

// Policy is what an administrator knows and decides about the nodes that will be created.
type Policy struct {
	// DriverName is the DRA driver's name, DefaultDriverName if empty.
	DriverName string
	// DriverVersion and CUDADriverVersion are the versions that the nodes' image has, as
	// nvidia-smi shows them ("580.95.05", "13.0"). Devices of templates lack the
	// attribute where one is empty.
	DriverVersion, CUDADriverVersion string
	// HostDevices are the names of the [inventory.HostDevices] that the nodes' image has.
	HostDevices []string
	// MIGMode says that GPUs which need a reset to change their MIG mode (Ampere) are in MIG mode.
	// They are then offered in partitions, and otherwise only whole. GPUs of later architectures are
	// offered both ways.
	MIGMode bool
	// Devices is the policy of the node driver. Its taint domain is the driver's name. Nodes have
	// cgroup v2, and so limit the memory of shares where NVIDIA's driver can, unless MemoryEnforcement
	// says otherwise.
	Devices devicemodel.Policy
	// Labels are the node driver's options for the labels of its node.
	Labels nodelabels.Options
}

// Templates returns what the node driver will publish on a node of the type, in one template for
// the driver's pool, which has the node's name, and one more for the channels of ComputeDomains.
// An error means that the policy is invalid.
func Templates(t InstanceType, policy Policy) ([]allocator.Template, error) {
	node, err := predict(t, policy)
	return node.templates, err
}

// prediction is what the node driver will publish and write on a node.
type prediction struct {
	templates []allocator.Template
	labels    map[string]string
}

func predict(t InstanceType, policy Policy) (prediction, error) {
	driver := policy.DriverName
	if driver == "" {
		driver = DefaultDriverName
	}
	if reasons := validation.IsDNS1123Subdomain(driver); len(reasons) > 0 {
		return prediction{}, fmt.Errorf("driver name %q: %s", driver, strings.Join(reasons, "; "))
	}
	if err := policy.Devices.Validate(); err != nil {
		return prediction{}, oneLine(err)
	}
	node, err := policy.node(t)
	if err != nil {
		return prediction{}, err
	}
	devices := policy.Devices.ForDriver(driver)
	if devices.MemoryEnforcement == "" {
		devices.MemoryEnforcement = devicemodel.MemoryEnforcementNVML
	}
	model := devicemodel.Build(node, devices)
	template := allocator.Template{Driver: driver, Bindings: bindings(t, driver, model)}
	for _, s := range model.Slices(nil) {
		slice := allocator.TemplateSlice{SharedCounters: s.SharedCounters}
		for _, d := range s.Devices {
			slice.Devices = append(slice.Devices, knownBefore(d, t.Product))
		}
		template.Slices = append(template.Slices, slice)
	}
	templates := []allocator.Template{template}
	// Other nodes offer channels too, but a job would have no NVLink between them.
	if devices.ComputeDomains && computedomain.SpansNodes(t.Product.ProductName) {
		templates = append(templates, allocator.Template{Driver: computedomain.Driver, Slices: []allocator.TemplateSlice{{Devices: []resourceapi.Device{computedomain.Device()}}}})
	}
	return prediction{templates, nodelabels.Planned(node, model, policy.Labels)}, nil
}

// node is the node of an instance type under the policy.
func (p Policy) node(t InstanceType) (inventory.Node, error) {
	node := Node(t)
	var err error
	if node.DriverVersion, err = version("driver version", p.DriverVersion); err != nil {
		return inventory.Node{}, err
	}
	if node.CUDADriverVersion, err = version("CUDA version of the driver", p.CUDADriverVersion); err != nil {
		return inventory.Node{}, err
	}
	for _, name := range p.HostDevices {
		kind := inventory.HostDevice(name)
		if err := kind.Validate(); err != nil {
			return inventory.Node{}, err
		}
		node.HostDevices = append(node.HostDevices, kind)
	}
	branch, _, _ := strings.Cut(p.DriverVersion, ".")
	number, err := strconv.Atoi(branch)
	limits := err == nil && number >= gpufacts.MemoryLimitsSince
	for i := range node.GPUs {
		gpu := &node.GPUs[i]
		gpu.MemoryLimits = &limits
		if id := t.Product.PCI.DeviceID; p.Devices.Passthrough {
			node.PCI = append(node.PCI, inventory.PCIDevice{PCIBusID: gpu.PCIBusID, VendorID: fmt.Sprintf("0x%04x", id&0xffff), DeviceID: fmt.Sprintf("0x%04x", id>>16)})
		}
		// For other products it depends on the node's kernel.
		if t.Product.Coherent && (err != nil || number >= gpufacts.AddressingModeSince) {
			gpu.AddressingMode = "ATS"
		}
		if t.Product.MIG != nil && t.Product.MIG.ModeNeedsReset {
			enabled, pending := p.MIGMode, p.MIGMode
			gpu.MIG.Enabled, gpu.MIG.Pending = &enabled, &pending
		}
		if err == nil && number < inventory.ProfilesWithoutModeSince && gpu.MIG.Enabled != nil && !*gpu.MIG.Enabled {
			gpu.MIG.Profiles = nil
		}
	}
	return node, nil
}

func version(what, raw string) (inventory.Version, error) {
	if raw == "" {
		return inventory.Version{}, nil
	}
	v := inventory.ParseVersion(raw)
	if v.Semver == "" {
		return inventory.Version{}, fmt.Errorf("%s %q is not a version; write it as nvidia-smi shows it, such as 580.95.05 or 13.0", what, raw)
	}
	return v, nil
}

// Attributes whose values are not known until the node runs.
const (
	pciBusID = deviceattribute.StandardDeviceAttributePCIBusID
	pcieRoot = deviceattribute.StandardDeviceAttributePCIeRoot
)

// knownBefore is a device without the attributes that only the running node knows. It has a PCIe
// root and a NUMA node only if its type has a topology.
func knownBefore(d resourceapi.Device, product products.Product) resourceapi.Device {
	d.Attributes = maps.Clone(d.Attributes)
	for _, name := range []resourceapi.QualifiedName{
		pciBusID, devicemodel.AttributeUUID, devicemodel.AttributeParentUUID,
	} {
		delete(d.Attributes, name)
	}
	if linkedDirectly(product) {
		delete(d.Attributes, devicemodel.AttributeNVLinkDomain)
	}
	return d
}

// linkedDirectly says whether GPUs of the product are linked to each other and not through
// NVSwitches. An NVLink domain is then named after the PCI address of one of its GPUs; NVSwitch
// domains have the same name on every node.
func linkedDirectly(p products.Product) bool { return p.NVLink.Topology != products.TopologySwitch }

// bindings returns what is known about unknown values: the devices of one GPU share its PCI address
// and its PCIe root, shares of a GPU share its UUID, and its partitions share their parent's UUID;
// GPUs share a PCIe root where the type says so; and GPUs linked by NVLink share a domain.
//
// There is none for NUMA nodes: virtual machines often report none.
func bindings(t InstanceType, driver string, model *devicemodel.Model) []allocator.Binding {
	var result []allocator.Binding
	bind := func(attribute string, devices []string) {
		// A binding of a single device says that the device will have the attribute.
		if len(devices) > 0 {
			result = append(result, allocator.Binding{Attribute: resourceapi.FullyQualifiedName(attribute), Devices: devices})
		}
	}
	all := slices.Concat(model.Devices, model.VFIO)
	names := func(gpu int, only func(devicemodel.Device) bool) []string {
		var names []string
		uuid := placeholderUUID(gpu)
		for i := range all {
			if d := &all[i]; d.GPUUUID == uuid && only(*d) {
				names = append(names, d.API.Name)
			}
		}
		return names
	}
	for i := range t.GPUs {
		bind(string(pciBusID), names(i, anyDevice))
		bind(driver+"/"+devicemodel.AttributeUUID, names(i, func(d devicemodel.Device) bool { return d.Partition == nil }))
		bind(driver+"/"+devicemodel.AttributeParentUUID, names(i, func(d devicemodel.Device) bool { return d.Partition != nil }))
	}
	for _, group := range rootGroups(t) {
		if t.Topology != nil {
			break // The values are known.
		}
		var devices []string
		for _, i := range group {
			devices = append(devices, names(i, anyDevice)...)
		}
		bind(string(pcieRoot), devices)
	}
	if linkedDirectly(t.Product) {
		for _, devices := range linked(model) {
			bind(driver+"/"+devicemodel.AttributeNVLinkDomain, devices)
		}
	}
	return result
}

// linked returns the devices of each NVLink domain, ordered by each domain's first device.
func linked(model *devicemodel.Model) [][]string {
	var groups [][]string
	index := map[string]int{}
	for _, d := range model.Devices {
		domain := d.API.Attributes[devicemodel.AttributeNVLinkDomain].StringValue
		if domain == nil {
			continue
		}
		i, known := index[*domain]
		if !known {
			i = len(groups)
			index[*domain] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], d.API.Name)
	}
	return groups
}

func anyDevice(devicemodel.Device) bool { return true }

// rootGroups are the groups of GPUs that share a PCIe root, in order of their first
// GPU. A GPU of which nothing is known is a group of its own.
func rootGroups(t InstanceType) [][]int {
	var groups [][]int
	grouped := map[int]bool{}
	for i := range t.GPUs {
		if grouped[i] {
			continue
		}
		group := []int{i}
		for _, g := range t.PCIeRoots {
			if slices.Contains(g, i) {
				group = slices.Sorted(slices.Values(g))
			}
		}
		for _, member := range group {
			grouped[member] = true
		}
		groups = append(groups, group)
	}
	return groups
}

// Builder makes instance types for the allocator. Those with the same GPUs share their templates,
// which are built when they are first asked for. It is for one goroutine.
type Builder struct {
	// Policy must not change after the first call.
	Policy Policy
	built  []built
}

type built struct {
	like InstanceType
	node prediction
}

func (b *Builder) predict(t InstanceType) (prediction, error) {
	like := InstanceType{Product: t.Product, GPUs: t.GPUs, PCIeRoots: t.PCIeRoots, Topology: t.Topology}
	for _, known := range b.built {
		if reflect.DeepEqual(&known.like, &like) {
			return known.node, nil
		}
	}
	node, err := predict(t, b.Policy)
	if err == nil {
		b.built = append(b.built, built{like, node})
	}
	return node, err
}

// InstanceType returns the type in the allocator's form: with its templates, the zones in which its
// nodes are available, and the price of a node in any unit, 0 if unknown. If zones is empty, the
// result says nothing about zones. Of labels it has only name, architecture and zones; see
// [Builder.Labels].
func (b *Builder) InstanceType(t InstanceType, zones []string, price float64) (*allocator.InstanceType, error) {
	node, err := b.predict(t)
	if err != nil {
		return nil, err
	}
	labels := map[string][]string{corev1.LabelInstanceTypeStable: {t.Name}, corev1.LabelArchStable: {t.Arch}}
	if len(zones) > 0 {
		labels[corev1.LabelTopologyZone] = slices.Clone(zones)
	}
	return &allocator.InstanceType{Name: t.Name, Labels: labels, Templates: node.templates, Price: price}, nil
}
