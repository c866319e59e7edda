// Package kubescheduler asks kube-scheduler's allocator about pods and measures it.
//
// It is compiled with the libraries of Kubernetes 1.37 here and with those of 1.38 in
// bench/kube138. So it uses only what both have, and must not import the main module, which
// does not compile with the newer ones.
package kubescheduler

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured"
)

// CELCacheSize is the size that kube-scheduler's plugin uses.
const CELCacheSize = 10

// Classes lists DeviceClasses for the allocator.
type Classes []*resourceapi.DeviceClass

// List returns all classes.
func (l Classes) List() ([]*resourceapi.DeviceClass, error) { return l, nil }

// Get returns the class of a name.
func (l Classes) Get(name string) (*resourceapi.DeviceClass, error) {
	for _, c := range l {
		if c.Name == name {
			return c, nil
		}
	}
	return nil, fmt.Errorf("no DeviceClass %s", name)
}

// Fitting counts the nodes on which the claims of a pod can be met.
func Fitting(ctx context.Context, alloc structured.Allocator, nodes []*corev1.Node, pod []*resourceapi.ResourceClaim) (int, error) {
	fit := 0
	for _, node := range nodes {
		results, err := alloc.Allocate(ctx, node, pod)
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case err != nil && !errors.Is(err, structured.ErrFailedAllocationOnNode):
			return 0, fmt.Errorf("allocating: %w", err)
		case results != nil:
			fit++
		}
	}
	return fit, nil
}
