// Package contender puts the same question to Apportion's allocator, kube-scheduler's and
// Karpenter's.
//
// Each gets the input that suits it best: objects in its own types, built beforehand, and an
// allocator that lives as long as it does in its own program. The package must not know how
// long anything takes.
package contender

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/bench/allocator/internal/setting"
)

// Call decides for the claims of one pod, a different pod each time, and returns on how many
// instance types or nodes they can be met. An error is either the context's or a defect.
type Call func(ctx context.Context) (fit int, err error)

// Start begins a scheduling loop with empty caches.
type Start func(ctx context.Context) (Call, error)

// Contender takes a question.
type Contender struct {
	Name    string
	Prepare func(setting.Setting) (Start, error)
}

// All are the contenders. The first is ours.
func All() []Contender {
	return []Contender{
		{Name: "Apportion", Prepare: apportion},
		{Name: "kube-scheduler", Prepare: kubeScheduler},
		{Name: "Karpenter", Prepare: karpenterLoop},
	}
}

// pods is the number of pods that claims are made for. As in a real scheduler, no contender is
// asked about the same objects twice in a row.
const pods = 64

// inTurn gives the claims of one pod after the other.
func inTurn(s setting.Setting) func() []*resourceapi.ResourceClaim {
	all := s.Pods(pods)
	next := 0
	return func() []*resourceapi.ResourceClaim {
		next = (next + 1) % len(all)
		return all[next]
	}
}

// inZone returns the only nodes that a scheduler would ask its allocator about.
func inZone(nodes []*corev1.Node, zone string) []*corev1.Node {
	if zone == "" {
		return nodes
	}
	var result []*corev1.Node
	for _, n := range nodes {
		if n.Labels[corev1.LabelTopologyZone] == zone {
			result = append(result, n)
		}
	}
	return result
}

// refused is nil where an error only says that the claims cannot be met.
func refused(ctx context.Context, err error, means bool) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil, means:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return fmt.Errorf("allocating: %w", err)
}
