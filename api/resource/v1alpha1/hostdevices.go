package v1alpha1

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"apportion.dev/apportion/api/internal/strict"
)

// hostDevices are all that there are, in the order in which settings list them.
var hostDevices = []HostDevice{HostDeviceGDRCopy, HostDeviceGDS, HostDeviceMOFED, HostDeviceIMEX}

// lastIMEXChannel follows from the default of the kernel module's NVreg_ImexChannelCount.
const lastIMEXChannel = 2047

// HostDeviceSettings say which other devices of the node containers get.
type HostDeviceSettings struct {
	// Use lists at least one device, in the order of the HostDevice constants.
	Use []HostDevice
	// Required is true if the claim itself requested the devices, and so fails without them.
	Required bool
	// IMEXChannel is the channel's number if Use has IMEX, and otherwise 0.
	IMEXChannel int32
}

func validateHostDevices(h *HostDevices) field.ErrorList {
	if h == nil {
		return nil
	}
	path := field.NewPath("hostDevices")
	errs := append(validateHostDeviceList(path.Child("allowed"), h.Allowed), validateHostDeviceList(path.Child("use"), h.Use)...)
	if c := h.IMEXChannel; c != nil && (*c < 0 || *c > lastIMEXChannel) {
		errs = append(errs, field.Invalid(path.Child("imexChannel"), *c, fmt.Sprintf("must be from 0 to %d", lastIMEXChannel)))
	}
	return errs
}

// validateHostDeviceList reports only the first wrong entry: a tenant's list can have thousands.
func validateHostDeviceList(path *field.Path, list []HostDevice) field.ErrorList {
	for i, device := range list {
		if !slices.Contains(hostDevices, device) {
			return field.ErrorList{field.NotSupported(path.Index(i), strict.Clip(string(device)), hostDevices)}
		}
		if slices.Contains(list[:i], device) {
			return field.ErrorList{field.Duplicate(path.Index(i), string(device))}
		}
	}
	return nil
}

// hostDevicesOfClaim lists the fields that only a DeviceClass may set.
func hostDevicesOfClaim(h *HostDevices) field.ErrorList {
	var errs field.ErrorList
	path := field.NewPath("hostDevices")
	if h != nil && h.Allowed != nil {
		errs = append(errs, field.Forbidden(path.Child("allowed"),
			"only a DeviceClass can allow host devices; name those that it allows in hostDevices.use"))
	}
	if h != nil && h.IMEXChannel != nil {
		errs = append(errs, field.Forbidden(path.Child("imexChannel"),
			"jobs with the same channel can import each other's GPU memory, so only a DeviceClass can set it; leave it out"))
	}
	return errs
}

// resolveHostDevices returns nil if containers get no host device. Of the claim's configs it
// reads only use, whatever else they say.
func resolveHostDevices(class, claim []Config) (*HostDeviceSettings, error) {
	ofClass, ofClaim := mergeHostDevices(class), mergeHostDevices(claim)
	use := ofClass.Use
	if ofClaim.Use != nil {
		use = ofClaim.Use
	}
	s := &HostDeviceSettings{Required: ofClaim.Use != nil}
	for _, device := range hostDevices {
		if !slices.Contains(use, device) {
			continue
		}
		if !slices.Contains(ofClass.Allowed, device) && !slices.Contains(ofClass.Use, device) {
			return nil, fmt.Errorf("hostDevices.use: the DeviceClass does not allow %s; use a class that has it in hostDevices.allowed, or leave it out", device)
		}
		s.Use = append(s.Use, device)
	}
	if len(s.Use) == 0 {
		return nil, nil
	}
	if ofClass.IMEXChannel != nil && slices.Contains(s.Use, HostDeviceIMEX) {
		s.IMEXChannel = *ofClass.IMEXChannel
	}
	return s, nil
}

// mergeHostDevices has each field of the last config that sets it.
func mergeHostDevices(configs []Config) HostDevices {
	var merged HostDevices
	for _, config := range configs {
		h := config.content().host
		if h == nil {
			continue
		}
		if h.Allowed != nil {
			merged.Allowed = h.Allowed
		}
		if h.Use != nil {
			merged.Use = h.Use
		}
		if h.IMEXChannel != nil {
			merged.IMEXChannel = h.IMEXChannel
		}
	}
	return merged
}
