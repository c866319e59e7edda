package provision

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// Options are an administrator's choices.
type Options struct {
	// InstanceTypes are all that the cloud has, as far as the provisioner knows. For a type without
	// offerings, Karpenter chooses the zone and the capacity type unless a pod needs one.
	InstanceTypes []*simulate.InstanceType
	// ExtendedResources also serves pods without claims that ask for a DeviceClass's resource.
	ExtendedResources bool
	// Consolidate removes nodes whose pods fit elsewhere, once they are ConsolidateAfter old.
	Consolidate      bool
	ConsolidateAfter time.Duration
	// PodTimeLimit is how long the pods that ask for the same may delay a plan; 0 for two seconds.
	PodTimeLimit time.Duration
}

// Validate refuses instance types that say too little to spend money on.
func (o Options) Validate() error {
	if len(o.InstanceTypes) == 0 {
		return errors.New("there are no instance types: list those that may be launched")
	}
	for _, it := range o.InstanceTypes {
		if it.Allocatable.Cpu().IsZero() || it.Allocatable.Memory().IsZero() || it.Allocatable.Pods().IsZero() {
			return fmt.Errorf("instance type %s: give cpu, memory and pods as its allocatable", it.Name)
		}
		if slices.ContainsFunc(it.Offerings, func(o simulate.Offering) bool { return o.Zone == "" }) {
			return fmt.Errorf("instance type %s: give each of its offerings a zone and a capacityType, or give no offerings", it.Name)
		}
	}
	return nil
}
