package solver

import "apportion.dev/apportion/pkg/plan/allocator/internal/fit"

// Rules choose among the releases of kube-scheduler, where those allocate differently.
type Rules uint8

const (
	// Rules137 are those of Kubernetes 1.37.
	Rules137 Rules = iota
	// Rules138 are those of Kubernetes 1.38.
	Rules138
)

// reading is how a request's capacities are read.
func (r Rules) reading(admin bool) fit.Reading {
	switch {
	case r == Rules137:
		return fit.AsSpelled
	case admin:
		return fit.AsMinimum
	}
	return fit.Qualified
}
