package fakegpu

import (
	"errors"
	"fmt"
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/migrules"
	"apportion.dev/apportion/pkg/fake/notsupported"
	"apportion.dev/apportion/pkg/gpu/products"
)

// gpuInstanceHandle is the handle of a GPU instance.
type gpuInstanceHandle struct {
	notsupported.GPUInstance
	device device
	id     int
	// profile and placement are as they were when the handle was opened.
	profile   int
	placement migrules.Placement
}

func (d device) gpuInstance(gi migrules.Instance) gpuInstanceHandle {
	return gpuInstanceHandle{device: d, id: gi.ID, profile: gi.Profile, placement: gi.Placement}
}

// computeInstanceHandle is the handle of a compute instance.
type computeInstanceHandle struct {
	notsupported.ComputeInstance
	gi gpuInstanceHandle
	id int
}

func (h gpuInstanceHandle) computeInstance(id int) computeInstanceHandle {
	return computeInstanceHandle{gi: h, id: id}
}

// returnOf is the code that stands for the error of a change.
func returnOf(err error) nvml.Return {
	var code errReturn
	switch {
	case err == nil:
		return nvml.SUCCESS
	case errors.As(err, &code):
		return code.code
	}
	return nvml.ERROR_UNKNOWN
}

// instanceView is a GPU instance of a state, with its profile.
type instanceView struct {
	*migrules.Instance
	profile *products.Profile
	product *Product
}

// findCompute is the compute instance profile with a constant.
func (v instanceView) findCompute(id int) (migrules.ComputeProfile, bool) {
	for _, c := range migrules.ComputeProfilesOn(v.product.MIG, v.profile) {
		if c.ID == id {
			return c, true
		}
	}
	return migrules.ComputeProfile{}, false
}

// read gives the instance as it is now.
func (h gpuInstanceHandle) read(call string) (instanceView, nvml.Return) {
	return h.readAs("nvmlGpuInstance", call)
}

func (h gpuInstanceHandle) readAs(prefix, call string) (instanceView, nvml.Return) {
	v, ret := h.device.readAs(prefix, call)
	if ret != nvml.SUCCESS {
		return instanceView{}, ret
	}
	return v.instanceView(h.id)
}

func (v gpuView) instanceView(id int) (instanceView, nvml.Return) {
	gi, ok := v.instance(id)
	if !ok {
		return instanceView{}, nvml.ERROR_NO_PERMISSION // NVML misses its capability in /proc.
	}
	p, ok := v.product.ProfileByID(gi.Profile)
	if !ok {
		return instanceView{}, nvml.ERROR_UNKNOWN
	}
	return instanceView{gi, p, v.product}, nvml.SUCCESS
}

// GetInfo answers from the handle, even if the instance or its GPU is gone.
func (h gpuInstanceHandle) GetInfo() (nvml.GpuInstanceInfo, nvml.Return) {
	st, ret := h.device.lib.readFor(h.device.uuid, "nvmlGpuInstanceGetInfo")
	if ret != nvml.SUCCESS {
		return nvml.GpuInstanceInfo{}, ret
	}

	place := h.placement
	if v, ok := st.byUUID(h.device.uuid); ok && v.backedByMIG() {
		place = emptyPlace
	}
	return nvml.GpuInstanceInfo{
		Device: h.device, Id: uint32(h.id), ProfileId: uint32(h.profile),
		Placement: nvml.GpuInstancePlacement{Start: uint32(place.Start), Size: uint32(place.Size)},
	}, ret
}

// Destroy removes the instance. It returns ERROR_IN_USE while it has compute
// instances.
func (h gpuInstanceHandle) Destroy() nvml.Return {
	return h.device.change("DestroyGpuInstance", func(v gpuView) nvml.Return {
		if v.guest() {
			return nvml.ERROR_NOT_SUPPORTED
		}
		return v.removeInstance(h.id)
	})
}

func (v gpuView) removeInstance(id int) nvml.Return {
	gi, ok := v.instance(id)
	switch {
	case !ok:
		return nvml.ERROR_NOT_FOUND
	case len(gi.Compute) > 0, v.blocked:
		return nvml.ERROR_IN_USE
	}
	v.Instances = slices.DeleteFunc(v.Instances, func(gi migrules.Instance) bool { return gi.ID == id })
	v.state.addMIGEvent(v.uuid)
	return nvml.SUCCESS
}

// GetComputeInstanceProfileInfo takes an NVML_COMPUTE_INSTANCE_PROFILE_*
// constant. Engines are those of the GPU instance, which its compute instances
// share.
func (v instanceView) GetComputeInstanceProfileInfo(index, engine int) (nvml.ComputeInstanceProfileInfo, nvml.Return) {
	switch {
	case index < 0 || index >= nvml.COMPUTE_INSTANCE_PROFILE_COUNT:
		return nvml.ComputeInstanceProfileInfo{}, nvml.ERROR_INVALID_ARGUMENT
	case engine != nvml.COMPUTE_INSTANCE_ENGINE_PROFILE_SHARED:
		return nvml.ComputeInstanceProfileInfo{}, nvml.ERROR_NOT_SUPPORTED
	}
	c, ok := v.findCompute(index)
	if !ok {
		return nvml.ComputeInstanceProfileInfo{}, nvml.ERROR_NOT_SUPPORTED
	}
	engines := v.profile.Engines
	return nvml.ComputeInstanceProfileInfo{
		Id: uint32(c.ID), SliceCount: uint32(c.Slices), InstanceCount: uint32(len(c.Starts)),
		MultiprocessorCount: uint32(c.Multiprocessors), SharedCopyEngineCount: uint32(engines.Copy),
		SharedDecoderCount: uint32(engines.Decoder), SharedEncoderCount: uint32(engines.Encoder),
		SharedJpegCount: uint32(engines.JPEG), SharedOfaCount: uint32(engines.OFA),
	}, nvml.SUCCESS
}

// ComputeInstanceProfileName is the profile's name in later versions of its structure.
func (v instanceView) ComputeInstanceProfileName(index int) (string, nvml.Return) {
	c, ok := v.findCompute(index)
	if !ok {
		return "", nvml.ERROR_NOT_SUPPORTED
	}
	return "MIG " + computeName(v.profile, c), nvml.SUCCESS
}

// computeName is the GPU instance profile's name; a compute instance that is a part of
// its GPU instance has its own slices in front, as in "1c.3g.40gb".
func computeName(p *products.Profile, c migrules.ComputeProfile) string {
	if c.Slices == p.Slices {
		return p.Name
	}
	return fmt.Sprintf("%dc.%s", c.Slices, p.Name)
}

// computeProfile is the profile that the caller's structure names.
func (v instanceView) computeProfile(info *nvml.ComputeInstanceProfileInfo) (migrules.ComputeProfile, nvml.Return) {
	if info == nil {
		return migrules.ComputeProfile{}, nvml.ERROR_INVALID_ARGUMENT
	}
	c, ok := v.findCompute(int(info.Id))
	if !ok {
		return migrules.ComputeProfile{}, nvml.ERROR_NOT_SUPPORTED
	}
	return c, nvml.SUCCESS
}

func (v instanceView) GetComputeInstancePossiblePlacements(info *nvml.ComputeInstanceProfileInfo) ([]nvml.ComputeInstancePlacement, nvml.Return) {
	c, ret := v.computeProfile(info)
	var places []nvml.ComputeInstancePlacement
	for _, start := range c.Starts {
		places = append(places, nvml.ComputeInstancePlacement{Start: uint32(start), Size: uint32(c.Slices)})
	}
	return places, ret
}

func (v instanceView) GetComputeInstanceRemainingCapacity(info *nvml.ComputeInstanceProfileInfo) (int, nvml.Return) {
	c, ret := v.computeProfile(info)
	return len(c.FreePlacements(v.Compute)), ret
}

// CreateComputeInstance makes an instance at the first place where one fits.
func (h gpuInstanceHandle) CreateComputeInstance(info *nvml.ComputeInstanceProfileInfo) (nvml.ComputeInstance, nvml.Return) {
	return h.createCompute("CreateComputeInstance", info, nil)
}

// CreateComputeInstanceWithPlacement makes an instance at a place, or returns
// ERROR_INSUFFICIENT_RESOURCES where it does not fit.
func (h gpuInstanceHandle) CreateComputeInstanceWithPlacement(info *nvml.ComputeInstanceProfileInfo, place *nvml.ComputeInstancePlacement) (nvml.ComputeInstance, nvml.Return) {
	if place == nil {
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}
	return h.createCompute("CreateComputeInstanceWithPlacement", info, &migrules.Placement{Start: int(place.Start), Size: int(place.Size)})
}

func (h gpuInstanceHandle) createCompute(call string, info *nvml.ComputeInstanceProfileInfo, place *migrules.Placement) (nvml.ComputeInstance, nvml.Return) {
	var id int
	ret := h.device.change(call, func(v gpuView) nvml.Return {
		gi, ret := v.instanceView(h.id)
		if ret != nvml.SUCCESS {
			return ret
		}
		c, ret := gi.computeProfile(info)
		if ret != nvml.SUCCESS {
			return ret
		}
		id, ret = v.addCompute(gi.Instance, c, place)
		return ret
	})
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	return h.computeInstance(id), ret
}

// addCompute makes a compute instance, at the first free place if none is given.
func (v gpuView) addCompute(gi *migrules.Instance, c migrules.ComputeProfile, place *migrules.Placement) (int, nvml.Return) {
	free := c.FreePlacements(gi.Compute)
	switch {
	case place == nil && len(free) == 0:
		return 0, nvml.ERROR_INSUFFICIENT_RESOURCES
	case place == nil:
		place = &free[0]
	case place.Size != c.Slices || !slices.Contains(c.Starts, place.Start):
		return 0, nvml.ERROR_INVALID_ARGUMENT
	case !slices.Contains(free, *place):
		return 0, nvml.ERROR_INSUFFICIENT_RESOURCES
	}
	id := 0
	for {
		if _, taken := gi.ComputeInstance(id); !taken {
			break
		}
		id++
	}
	gi.Compute = append(gi.Compute, migrules.ComputeInstance{ID: id, Profile: c.ID, Placement: *place})
	v.state.addMIGEvent(v.uuid)
	return id, nvml.SUCCESS
}

func (h gpuInstanceHandle) GetComputeInstances(info *nvml.ComputeInstanceProfileInfo) ([]nvml.ComputeInstance, nvml.Return) {
	gi, ret := h.read("GetComputeInstances")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	c, ret := gi.computeProfile(info)
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	instances := []nvml.ComputeInstance{}
	for _, ci := range gi.Compute {
		if ci.Profile == c.ID {
			instances = append(instances, h.computeInstance(ci.ID))
		}
	}
	return instances, ret
}

func (h gpuInstanceHandle) GetComputeInstanceById(id int) (nvml.ComputeInstance, nvml.Return) {
	gi, ret := h.read("GetComputeInstanceById")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	if _, ok := gi.ComputeInstance(id); !ok {
		return nil, nvml.ERROR_NOT_FOUND
	}
	return h.computeInstance(id), ret
}

func (h computeInstanceHandle) GetInfo() (nvml.ComputeInstanceInfo, nvml.Return) {
	gi, ret := h.gi.readAs("nvmlComputeInstance", "GetInfo")
	if ret != nvml.SUCCESS {
		return nvml.ComputeInstanceInfo{}, ret
	}
	ci, ok := gi.ComputeInstance(h.id)
	if !ok {
		return nvml.ComputeInstanceInfo{}, nvml.ERROR_NOT_FOUND
	}
	return nvml.ComputeInstanceInfo{
		Device: h.gi.device, GpuInstance: h.gi, Id: uint32(ci.ID), ProfileId: uint32(ci.Profile),
		Placement: nvml.ComputeInstancePlacement{Start: uint32(ci.Placement.Start), Size: uint32(ci.Placement.Size)},
	}, ret
}

// Destroy removes the instance. It returns ERROR_IN_USE while processes run on
// its MIG device.
func (h computeInstanceHandle) Destroy() nvml.Return {
	return h.gi.device.change("DestroyComputeInstance", func(v gpuView) nvml.Return {
		defer h.gi.device.lib.list(v) // The process knows what it has destroyed.
		return v.removeCompute(h.gi.id, h.id)
	})
}

func (v gpuView) removeCompute(giID, id int) nvml.Return {
	gi, ok := v.instance(giID)
	if !ok {
		return nvml.ERROR_NOT_FOUND
	}
	ci, ok := gi.ComputeInstance(id)
	if !ok {
		return nvml.ERROR_NOT_FOUND
	}
	uuid := migUUID(v.uuid, *gi, *ci)
	if v.blocked || slices.ContainsFunc(v.running(), func(p Process) bool { return p.MIGDevice == uuid }) {
		return nvml.ERROR_IN_USE
	}
	gi.Compute = slices.DeleteFunc(gi.Compute, func(ci migrules.ComputeInstance) bool { return ci.ID == id })
	v.state.addMIGEvent(v.uuid)
	return nvml.SUCCESS
}
