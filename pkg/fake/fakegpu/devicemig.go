package fakegpu

import (
	"fmt"
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/uuid"

	"apportion.dev/apportion/pkg/fake/chassis"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/fake/migrules"
	"apportion.dev/apportion/pkg/gpu/products"
)

// migDevices are the MIG devices of a GPU: one for each compute instance, by
// where they lie.
func (v gpuView) migDevices() []migView {
	instances := slices.SortedFunc(slices.Values(v.Instances), func(a, b migrules.Instance) int {
		return a.Placement.Start - b.Placement.Start
	})
	var devices []migView
	for _, gi := range instances {
		profile, ok := v.product.ProfileByID(gi.Profile)
		if !ok {
			continue
		}
		compute := slices.SortedFunc(slices.Values(gi.Compute), func(a, b migrules.ComputeInstance) int {
			return a.Placement.Start - b.Placement.Start
		})
		for _, ci := range compute {
			c, ok := instanceView{profile: profile, product: v.product}.findCompute(ci.Profile)
			if !ok {
				continue
			}
			devices = append(devices, migView{
				gpuView: v, gi: gi, ci: ci, profile: profile, compute: c, uuid: migUUID(v.uuid, gi, ci), index: len(devices),
			})
		}
	}
	return devices
}

func (v gpuView) GetMigMode() (current, pending int, ret nvml.Return) {
	if v.product.MIG == nil {
		return 0, 0, nvml.ERROR_NOT_SUPPORTED
	}
	return migMode(v.MIGEnabled), migMode(v.MIGPending), nvml.SUCCESS
}

func migMode(enabled bool) int {
	if enabled {
		return nvml.DEVICE_MIG_ENABLE
	}
	return nvml.DEVICE_MIG_DISABLE
}

// SetMigMode changes the mode. The first result is the activation status: on a product that
// must be reset for the change, processes on the GPU leave the new mode pending and the status
// is ERROR_IN_USE. Other products refuse while they are in use, and all refuse to leave the
// mode while instances exist.
func (d device) SetMigMode(mode int) (activation, ret nvml.Return) {
	if mode != nvml.DEVICE_MIG_ENABLE && mode != nvml.DEVICE_MIG_DISABLE {
		return nvml.ERROR_UNKNOWN, nvml.ERROR_INVALID_ARGUMENT
	}
	activation = nvml.SUCCESS
	ret = d.change("SetMigMode", func(v gpuView) nvml.Return {
		if v.guest() {
			return nvml.ERROR_NOT_SUPPORTED
		}
		var ret nvml.Return
		activation, ret = v.setMIGMode(mode == nvml.DEVICE_MIG_ENABLE)
		return ret
	})
	return activation, ret
}

func (v gpuView) setMIGMode(enable bool) (activation, ret nvml.Return) {
	inUse := v.busy() || v.blocked
	switch {
	case v.product.MIG == nil:
		return nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_NOT_SUPPORTED
	case !enable && len(v.Instances) > 0:
		return nvml.ERROR_IN_USE, nvml.ERROR_IN_USE
	case inUse && !v.product.MIG.ModeNeedsReset && enable != v.MIGEnabled:
		return nvml.ERROR_IN_USE, nvml.ERROR_IN_USE
	}
	v.MIGPending = enable
	if v.MIGEnabled == enable {
		return nvml.SUCCESS, nvml.SUCCESS
	}
	if inUse {
		return nvml.ERROR_IN_USE, nvml.SUCCESS
	}
	v.MIGEnabled = enable
	v.Resets++
	v.state.addMIGEvent(v.uuid)
	return nvml.SUCCESS, nvml.SUCCESS
}

// errReturn carries a code out of a change of the machine.
type errReturn struct{ code nvml.Return }

func (e errReturn) Error() string { return e.code.Error() }

// change makes a call that changes the GPU. The change is dropped unless the
// function returns SUCCESS.
func (d device) change(call string, f func(gpuView) nvml.Return) nvml.Return {
	if _, ret := d.read(call); ret != nvml.SUCCESS {
		return ret
	}
	err := d.lib.machine.update(func(st *state) error {
		v, ok := st.byUUID(d.uuid)
		if !ok {
			return errReturn{nvml.ERROR_GPU_IS_LOST}
		}
		if ret := v.failure(call); ret != nvml.SUCCESS {
			return errReturn{ret}
		}
		var err error
		if v.blocked, err = d.lib.blocked(st, 1); err != nil {
			return err
		}
		if ret := f(v); ret != nvml.SUCCESS {
			return errReturn{ret}
		}
		return nil
	})
	return returnOf(err)
}

func (v gpuView) GetMaxMigDeviceCount() int {
	if !v.MIGEnabled {
		return 0
	}
	return v.product.MIG.MaxDevices
}

func (d device) GetMigDeviceHandleByIndex(index int) (nvml.Device, nvml.Return) {
	v, ret := d.read("GetMigDeviceHandleByIndex")
	switch {
	case ret != nvml.SUCCESS:
		return nil, ret
	case !v.MIGEnabled:
		return nil, nvml.ERROR_NOT_FOUND
	case index < 0:
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}

	if indexes := d.lib.list(v); index < len(indexes) {
		if m, ok := v.migDevice(indexes[index].uuid); ok {
			return d.lib.migDevice(m), ret
		}
	}
	return nil, nvml.ERROR_NOT_FOUND
}

// GetGpuInstanceProfileInfo takes an NVML_GPU_INSTANCE_PROFILE_* constant.
func (v gpuView) GetGpuInstanceProfileInfo(index int) (nvml.GpuInstanceProfileInfo, nvml.Return) {
	p, ret := v.profile(index)
	if ret != nvml.SUCCESS {
		return nvml.GpuInstanceProfileInfo{}, ret
	}
	return nvml.GpuInstanceProfileInfo{
		Id: uint32(p.ID), SliceCount: uint32(p.Slices), InstanceCount: uint32(p.MaxInstances),
		MultiprocessorCount: uint32(p.Multiprocessors), CopyEngineCount: uint32(p.Engines.Copy),
		DecoderCount: uint32(p.Engines.Decoder), EncoderCount: uint32(p.Engines.Encoder),
		JpegCount: uint32(p.Engines.JPEG), OfaCount: uint32(p.Engines.OFA), MemorySizeMB: p.MemoryMiB,
	}, nvml.SUCCESS
}

func (v gpuView) profile(index int) (*products.Profile, nvml.Return) {
	if index < 0 || index >= nvml.GPU_INSTANCE_PROFILE_COUNT {
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}
	p, ok := v.product.Profile(func(p *products.Profile) bool { return p.Index == index })
	if !ok || v.hidesProfiles() || (v.backedByMIG() && p.ID != v.Instances[0].Profile) {
		return nil, nvml.ERROR_NOT_SUPPORTED
	}
	return p, nvml.SUCCESS
}

// hidesProfiles says whether profiles are refused because the MIG mode is off. The
// nvml.h of CUDA 12.2 (driver 535) says so, and that of 12.4 (driver 550) no longer does.
func (v gpuView) hidesProfiles() bool {
	return !v.MIGEnabled && fakeroot.Branch(v.state.DriverVersion) < 550
}

// GpuInstanceProfileName is the profile's name in later versions of its structure.
func (v gpuView) GpuInstanceProfileName(index int) (string, nvml.Return) {
	p, ret := v.profile(index)
	if ret != nvml.SUCCESS {
		return "", ret
	}
	return "MIG " + p.Name, ret
}

// namedProfile is the profile that the caller's structure names.
func (v gpuView) namedProfile(info *nvml.GpuInstanceProfileInfo) (*products.Profile, nvml.Return) {
	if info == nil {
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}
	p, ok := v.product.ProfileByID(int(info.Id))
	if !ok {
		return nil, nvml.ERROR_NOT_SUPPORTED
	}
	return p, nvml.SUCCESS
}

func (v gpuView) GetGpuInstancePossiblePlacements(info *nvml.GpuInstanceProfileInfo) ([]nvml.GpuInstancePlacement, nvml.Return) {
	p, ret := v.namedProfile(info)
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	if v.backedByMIG() {
		return []nvml.GpuInstancePlacement{{Start: uint32(emptyPlace.Start)}}, ret
	}
	var places []nvml.GpuInstancePlacement
	for _, start := range p.Placements.Starts {
		places = append(places, nvml.GpuInstancePlacement{Start: uint32(start), Size: uint32(p.Placements.Size)})
	}
	return places, ret
}

func (v gpuView) GetGpuInstanceRemainingCapacity(info *nvml.GpuInstanceProfileInfo) (int, nvml.Return) {
	p, ret := v.namedProfile(info)
	if ret != nvml.SUCCESS {
		return 0, ret
	}
	return migrules.Remaining(v.product, v.Instances, p), ret
}

// CreateGpuInstance makes an instance at the last place where one fits.
func (d device) CreateGpuInstance(info *nvml.GpuInstanceProfileInfo) (nvml.GpuInstance, nvml.Return) {
	return d.createGPUInstance("CreateGpuInstance", info, nil)
}

// CreateGpuInstanceWithPlacement makes an instance at a place, or returns
// ERROR_INSUFFICIENT_RESOURCES where it does not fit.
func (d device) CreateGpuInstanceWithPlacement(info *nvml.GpuInstanceProfileInfo, place *nvml.GpuInstancePlacement) (nvml.GpuInstance, nvml.Return) {
	if place == nil {
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}
	return d.createGPUInstance("CreateGpuInstanceWithPlacement", info, &migrules.Placement{Start: int(place.Start), Size: int(place.Size)})
}

func (d device) createGPUInstance(call string, info *nvml.GpuInstanceProfileInfo, place *migrules.Placement) (nvml.GpuInstance, nvml.Return) {
	var made migrules.Instance
	ret := d.change(call, func(v gpuView) nvml.Return {
		p, ret := v.namedProfile(info)
		if ret != nvml.SUCCESS {
			return ret
		}
		if v.guest() {
			return nvml.ERROR_NOT_SUPPORTED
		}
		// The open kernel modules check this for the first instance (580, kmigmgr_ga100.c).
		if v.MIGEnabled && len(v.Instances) == 0 && v.busy() {
			return nvml.ERROR_IN_USE
		}
		id, ret := v.addInstance(p, place)
		if gi, ok := v.instance(id); ok {
			made = *gi
		}
		return ret
	})
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	return d.gpuInstance(made), ret
}

// addInstance makes a GPU instance, at the last free place if none is given.
func (v gpuView) addInstance(p *products.Profile, place *migrules.Placement) (int, nvml.Return) {
	if !v.MIGEnabled {
		return 0, nvml.ERROR_NOT_SUPPORTED
	}
	if place == nil {
		free := migrules.FreePlacements(v.product, v.Instances, p)
		if len(free) == 0 {
			return 0, nvml.ERROR_INSUFFICIENT_RESOURCES
		}
		place = &free[len(free)-1]
	}
	if !migrules.Allows(p, *place) {
		return 0, nvml.ERROR_INVALID_ARGUMENT
	}
	if !migrules.Fits(v.product, v.Instances, p, *place) {
		return 0, nvml.ERROR_INSUFFICIENT_RESOURCES
	}
	gi := migrules.Instance{ID: migrules.InstanceID(v.product.MIG, *place), Profile: p.ID, Placement: *place}
	v.Instances = append(v.Instances, gi)
	slices.SortFunc(v.Instances, func(a, b migrules.Instance) int { return a.Placement.Start - b.Placement.Start })
	v.state.addMIGEvent(v.uuid)
	return gi.ID, nvml.SUCCESS
}

func (d device) GetGpuInstances(info *nvml.GpuInstanceProfileInfo) ([]nvml.GpuInstance, nvml.Return) {
	v, ret := d.read("GetGpuInstances")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	p, ret := v.namedProfile(info)
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	instances := []nvml.GpuInstance{}
	for _, gi := range v.Instances {
		if gi.Profile == p.ID {
			instances = append(instances, d.gpuInstance(gi))
		}
	}
	return instances, ret
}

func (d device) GetGpuInstanceById(id int) (nvml.GpuInstance, nvml.Return) {
	v, ret := d.read("GetGpuInstanceById")
	switch {
	case ret != nvml.SUCCESS:
		return nil, ret
	case !v.MIGEnabled:
		return nil, nvml.ERROR_NOT_SUPPORTED
	}
	gi, ok := v.instance(id)
	if !ok {
		return nil, nvml.ERROR_NOT_FOUND
	}
	return d.gpuInstance(*gi), ret
}

// migUUID is the UUID of the MIG device of a compute instance. As with the real
// driver, the same partition made again has the same UUID.
func migUUID(gpu string, gi migrules.Instance, ci migrules.ComputeInstance) string {
	name := fmt.Appendf(nil, "mig/%s/%d/%d/%d/%d/%d", gpu, gi.ID, gi.Profile, gi.Placement.Start, ci.ID, ci.Profile)
	return "MIG-" + uuid.NewSHA1(chassis.Identities, name).String()
}
