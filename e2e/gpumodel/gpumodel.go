// Package gpumodel is a model of what GPUs can hold at once, by which the driver and the
// scheduler are checked.
//
// It shares no code with them: it knows how MIG instances lie on a GPU, which is the same for
// A100 and H100 (NVIDIA's MIG User Guide, "Supported MIG profiles"), and from a device's
// name and attributes which part of which GPU is meant.
package gpumodel

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
)

// The slices of a GPU that can be partitioned.
const (
	memorySlices  = 8
	computeSlices = 7
)

// GPU is one GPU and what it holds.
type GPU struct {
	uuid   string
	memory int64
	// whole is the claim that has all of it; shares are the bytes that claims have
	// of its memory.
	whole  string
	shares map[string]int64
	// slices are its memory slices with the claims that have them. compute counts the
	// compute slices of its instances, media those with its only set of media engines.
	slices         [memorySlices]string
	compute, media int
}

// New returns a GPU of so many bytes of memory that holds nothing.
func New(uuid string, memory int64) *GPU {
	return &GPU{uuid: uuid, memory: memory, shares: map[string]int64{}}
}

// HoldMemory gives a claim bytes of the GPU's memory: all of it is the whole GPU,
// less is a share.
func (g *GPU) HoldMemory(claim string, bytes int64) error {
	for _, holder := range g.slices {
		if holder != "" {
			return fmt.Errorf("%s has memory of GPU %s, on which %s has a partition", claim, g.uuid, holder)
		}
	}
	if g.whole != "" {
		return fmt.Errorf("%s has memory of GPU %s, which %s has whole", claim, g.uuid, g.whole)
	}
	if bytes <= 0 {
		return fmt.Errorf("%s has nothing of GPU %s", claim, g.uuid)
	}
	sum := bytes
	for _, share := range g.shares {
		sum += share
	}
	if sum > g.memory {
		return fmt.Errorf("with %s, claims have %d of the %d bytes of GPU %s: %v", claim, sum, g.memory, g.uuid, g.shares)
	}
	if bytes == g.memory {
		g.whole = claim
	}
	g.shares[claim] += bytes
	return nil
}

// profileName is a MIG profile: compute slices, memory in units of 10^9 bytes, and
// whether it has the media engines.
var profileName = regexp.MustCompile(`^(\d)g\.(\d+)gb(\+me)?$`)

// HoldPartition gives a claim an instance of a profile that starts at a memory slice.
func (g *GPU) HoldPartition(claim, profile string, start int) error {
	parts := profileName.FindStringSubmatch(profile)
	if parts == nil {
		return fmt.Errorf("%s has a partition of GPU %s with the profile %q, which is none", claim, g.uuid, profile)
	}
	compute, _ := strconv.Atoi(parts[1])
	memory, _ := strconv.Atoi(parts[2])
	// The names count the memory that the product's name has: 80 GB, of which NVML
	// reports a little less.
	const gib = 1 << 30
	size := memory * memorySlices / int((g.memory+gib-1)/gib)
	if size == 0 || start%size != 0 || start+compute > computeSlices || start+size > memorySlices {
		return fmt.Errorf("%s has a %s at %d of GPU %s, where it cannot lie", claim, profile, start, g.uuid)
	}
	if len(g.shares) > 0 {
		return fmt.Errorf("%s has a %s of GPU %s, of whose memory others have %v", claim, profile, g.uuid, g.shares)
	}
	for i := start; i < start+size; i++ {
		if g.slices[i] != "" {
			return fmt.Errorf("%s and %s both have memory slice %d of GPU %s", g.slices[i], claim, i, g.uuid)
		}
		g.slices[i] = fmt.Sprintf("%s (%s)", claim, profile)
	}
	g.compute += compute
	if parts[3] != "" {
		g.media++
	}
	if g.compute > computeSlices || g.media > 1 {
		return fmt.Errorf("with %s, GPU %s has instances with %d compute slices and %d sets of media engines; it has %d and 1", claim, g.uuid, g.compute, g.media, computeSlices)
	}
	return nil
}

// Published are the devices that nodes have published, by pool and name.
type Published map[string]resourceapi.Device

// Add adds the devices of slices, in place of those of the same names.
func (p Published) Add(slices []resourceapi.ResourceSlice) {
	for _, slice := range slices {
		for _, d := range slice.Spec.Devices {
			p[slice.Spec.Pool.Name+"/"+d.Name] = d
		}
	}
}

// Of is the device of a result.
func (p Published) Of(result resourceapi.DeviceRequestAllocationResult) resourceapi.Device {
	return p[result.Pool+"/"+result.Device]
}

// Check reports where the claims together exceed what the GPUs, by UUID, can hold. The GPUs
// must hold nothing yet.
func (p Published) Check(gpus map[string]*GPU, claims []resourceapi.ResourceClaim) []error {
	var errs []error
	// Several claims may have shares of one partition, which is there once.
	shared := map[string]int64{}
	for _, claim := range claims {
		if claim.Status.Allocation == nil {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			key, device := result.Pool+"/"+result.Device, p.Of(result)
			gpu := gpus[GPUOf(device)]
			memory := result.ConsumedCapacity["memory"]
			if gpu == nil {
				errs = append(errs, fmt.Errorf("%s has %s of GPU %q, which no machine has", claim.Name, key, GPUOf(device)))
				continue
			}
			if !IsPartition(device) {
				if err := gpu.HoldMemory(claim.Name, memory.Value()); err != nil {
					errs = append(errs, err)
				}
				continue
			}
			capacity := device.Capacity["memory"].Value
			_, again := shared[key]
			if shared[key] += memory.Value(); shared[key] > capacity.Value() {
				errs = append(errs, fmt.Errorf("with %s, claims have %d of the %d bytes of %s", claim.Name, shared[key], capacity.Value(), key))
			}
			if again {
				continue
			}
			if err := gpu.HoldPartition(claim.Name, text(device, "profile"), StartOf(device)); err != nil {
				errs = append(errs, err)
			}
		}
	}
	return errs
}

// Places are the partitions that a claim has, as [Place] names them.
func (p Published) Places(claim resourceapi.ResourceClaim) []string {
	var places []string
	for _, result := range claim.Status.Allocation.Devices.Results {
		if d := p.Of(result); IsPartition(d) {
			places = append(places, Place(result.Pool, GPUOf(d), text(d, "profile"), StartOf(d)))
		}
	}
	return places
}

// Place names a partition on a node's machine.
func Place(node, gpu, profile string, start int) string {
	return fmt.Sprintf("a %s at %d of %s on %s", profile, start, gpu, node)
}

// IsPartition says whether the device is a partition, or a share of one.
func IsPartition(d resourceapi.Device) bool { return text(d, "type") == "mig" }

// GPUOf is the UUID of the GPU that a device is or lies on.
func GPUOf(d resourceapi.Device) string {
	if IsPartition(d) {
		return text(d, "parentUUID")
	}
	return text(d, "uuid")
}

// IsLimited says whether the memory of the device's shares is kept within its limits.
func IsLimited(d resourceapi.Device) bool { return text(d, "memoryEnforcement") == "nvml" }

// StartOf is the first memory slice of a partition, which ends its name.
func StartOf(d resourceapi.Device) int {
	start, err := strconv.Atoi(d.Name[strings.LastIndexByte(d.Name, '-')+1:])
	if err != nil {
		return -1
	}
	return start
}

// text is a device's attribute, empty if it has none of that name.
func text(d resourceapi.Device, attribute resourceapi.QualifiedName) string {
	if value := d.Attributes[attribute].StringValue; value != nil {
		return *value
	}
	return ""
}
