package devicemodel

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
)

// Extended resources of NVIDIA's device plugin, and values of [AttributeExtendedResource].
const (
	ResourceGPU       = "nvidia.com/gpu"
	ResourceSharedGPU = ResourceGPU + SharedSuffix
	// ResourceNone is for a whole GPU whose partitions serve [ResourceGPU] in its place.
	ResourceNone = "none"
	// SharedSuffix ends the name of a resource whose replicas are renamed.
	SharedSuffix = ".shared"
)

// SharingStrategy is how the replicas of a device share it.
type SharingStrategy string

// Values of [SharingStrategy].
const (
	// StrategyTimeSlicing gives a replica no memory and no compute of its own, and no limit.
	StrategyTimeSlicing SharingStrategy = "time-slicing"
	// StrategyMPS gives each replica an equal part of the memory and of the compute.
	StrategyMPS SharingStrategy = "mps"
)

// MIGStrategy says which extended resource partitions serve, in the device plugin's words.
type MIGStrategy string

// Values of [MIGStrategy].
const (
	// MIGStrategyMixed has a resource for each profile, such as nvidia.com/mig-1g.10gb.
	MIGStrategyMixed MIGStrategy = "mixed"
	// MIGStrategySingle has partitions serve [ResourceGPU].
	MIGStrategySingle MIGStrategy = "single"
)

// PartitionReplicas is the time-slicing of the partitions of one profile.
type PartitionReplicas struct {
	// Profile is a MIG profile as nvidia-smi shows it ("1g.10gb") or a pattern of path.Match ("1g.*").
	Profile string
	// Replicas is how many claims that name no amounts share one partition.
	Replicas int
	// Rename is true where the name of their extended resource ends in [SharedSuffix].
	Rename bool
}

// maxMPSReplicas is how many clients an MPS server takes, and the device plugin's limit too.
const maxMPSReplicas = 48

// service is what a device is to pods that were written for the device plugin.
type service struct {
	resource string
	// replicas is 0, and strategy empty, for a device that such a pod gets all of.
	replicas int
	strategy SharingStrategy
}

// serve returns the service of a device under a resource's name, with the policy's replicas.
func (s SharingPolicy) serve(resource string) service {
	if s.Disabled || s.Replicas < 2 || s.validateReplicas() != nil {
		return service{resource: resource}
	}
	if s.Rename {
		resource += SharedSuffix
	}
	return service{resource: resource, replicas: s.Replicas, strategy: cmp.Or(s.Strategy, StrategyTimeSlicing)}
}

// wholeService is that of a whole GPU, which offers these partitions.
func (p Policy) wholeService(sharing SharingPolicy, partitions []partition) service {
	if slices.ContainsFunc(partitions, p.isSingle) {
		return service{resource: ResourceNone}
	}
	return sharing.serve(ResourceGPU)
}

// partitionService is that of a partition of a GPU with a sharing policy.
func (p Policy) partitionService(sharing SharingPolicy, part partition) service {
	if p.isSingle(part) {
		if sharing.Strategy == StrategyMPS {
			// The device plugin has no MPS on partitions, and they have no computePercent to divide.
			return service{resource: ResourceGPU}
		}
		return sharing.serve(ResourceGPU)
	}
	profile := part.usable().Name
	own := SharingPolicy{Disabled: sharing.Disabled}
	if i := slices.IndexFunc(p.PartitionReplicas, func(r PartitionReplicas) bool { return isProfile(profile, r.Profile) }); i >= 0 {
		own.Replicas, own.Rename = p.PartitionReplicas[i].Replicas, p.PartitionReplicas[i].Rename
	}
	return own.serve(partitionResource(profile))
}

// partitionResource is the extended resource of a profile under [MIGStrategyMixed].
func partitionResource(profile string) string {
	return "nvidia.com/mig-" + strings.ReplaceAll(profile, "+", ".")
}

// isSingle says whether a partition serves [ResourceGPU]. One that is made on demand does only where
// the policy leaves no choice of its size.
func (p Policy) isSingle(part partition) bool {
	return p.MIGStrategy == MIGStrategySingle && (part.uuid != "" || !p.NoPartitions && slices.Equal(p.Profiles, []string{part.profile.Name}))
}

// keepsWhole says whether a GPU that can be used whole offers no partitions on demand. One of them
// would take the place of all its replicas, so it takes an administrator who names the profiles.
func (p Policy) keepsWhole(sharing SharingPolicy) bool {
	return len(p.Profiles) == 0 && sharing.serve(ResourceGPU).replicas > 0
}

func isProfile(profile, pattern string) bool {
	matched, err := path.Match(pattern, profile)
	return err == nil && matched
}

// setService sets a device's service, and its attributes for it.
func (d *Device) setService(s service, a attributes) {
	d.ExtendedResource, d.Replicas, d.Strategy = s.resource, s.replicas, s.strategy
	a.text(AttributeExtendedResource, s.resource)
	a[AttributeReplicas] = resourceapi.DeviceAttribute{IntValue: new(int64(s.replicas))}
}

func (s SharingPolicy) validateReplicas() error {
	switch {
	case s.Strategy != "" && s.Strategy != StrategyTimeSlicing && s.Strategy != StrategyMPS:
		return fmt.Errorf("the strategy %q is unknown; valid values: %s, %s", s.Strategy, StrategyTimeSlicing, StrategyMPS)
	case s.Replicas < 0:
		return fmt.Errorf("the number of replicas %d is negative; specify 0 for none", s.Replicas)
	case s.Strategy == StrategyMPS && s.Replicas > maxMPSReplicas:
		return fmt.Errorf("%d replicas are more than the %d clients of an MPS server; specify fewer, or the strategy %s", s.Replicas, maxMPSReplicas, StrategyTimeSlicing)
	case s.MaxShares > 0 && s.Replicas > s.MaxShares:
		return fmt.Errorf("%d replicas do not fit in at most %d shares; set maxShares to 0, as replicas are a limit too", s.Replicas, s.MaxShares)
	}
	return nil
}

func (p Policy) validatePartitionReplicas() error {
	var errs []error
	if p.MIGStrategy != "" && p.MIGStrategy != MIGStrategyMixed && p.MIGStrategy != MIGStrategySingle {
		errs = append(errs, fmt.Errorf("MIG strategy %q is unknown; valid values: %s, %s", p.MIGStrategy, MIGStrategyMixed, MIGStrategySingle))
	}
	for i, r := range p.PartitionReplicas {
		err := validateProfile(r.Profile)
		switch {
		case err != nil:
		case slices.ContainsFunc(p.PartitionReplicas[:i], func(earlier PartitionReplicas) bool { return earlier.Profile == r.Profile }):
			err = errors.New("the profile appears twice; keep one entry")
		case r.Replicas < 1:
			err = fmt.Errorf("the number of replicas is %d; specify at least 1", r.Replicas)
		default:
			err = SharingPolicy{Replicas: r.Replicas, MaxShares: p.Sharing.MaxShares}.validateReplicas()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("replicas of partitions %q: %w", r.Profile, err))
		}
	}
	return errors.Join(errs...)
}

// NeedsExtendedClasses says whether some device may serve another resource than its type suggests,
// which the class with the driver's name cannot tell.
func (p Policy) NeedsExtendedClasses() bool {
	renames := func(s SharingPolicy) bool { return !p.NoShares && s.serve(ResourceGPU).resource != ResourceGPU }
	return p.MIGStrategy == MIGStrategySingle || renames(p.Sharing) ||
		slices.ContainsFunc(p.Products, func(product ProductPolicy) bool { return renames(product.SharingPolicy) })
}
