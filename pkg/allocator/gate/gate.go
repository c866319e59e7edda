// Package gate forwards to the package at its current import path.
//
// Deprecated: Use apportion.dev/apportion/pkg/plan/allocator/gate.
package gate

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/allocator/gate"
)

// RequestedDriversAnnotation is [gate.RequestedDriversAnnotation].
const RequestedDriversAnnotation = gate.RequestedDriversAnnotation

// Waiting is [gate.Waiting].
type Waiting = gate.Waiting

// RequestedDrivers calls [gate.RequestedDrivers].
func RequestedDrivers(annotations map[string]string) (drivers map[string]bool, ok bool) {
	return gate.RequestedDrivers(annotations)
}

// Ready calls [gate.Ready].
func Ready(node *corev1.Node, templates []allocator.Template, slices []*resourceapi.ResourceSlice, annotations map[string]string) (bool, []Waiting) {
	return gate.Ready(node, templates, slices, annotations)
}
