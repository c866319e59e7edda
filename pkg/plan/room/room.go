package room

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Options limit a search.
type Options struct {
	// Nodes says on which nodes room may be made; nil for all. Keep says which pods must stay; nil for
	// none. Both are asked anew in each search, so their answers may change between searches.
	Nodes func(*corev1.Node) bool
	Keep  func(*corev1.Pod) bool
	// Jobs allows moving pods that run to completion, whose work so far is lost.
	Jobs bool
	// KnownOnly finds no room that would be [Room.Assumed].
	KnownOnly bool
	// AllPods says that the input has all pods of its cluster. A pod that a claim is reserved for, and
	// that is missing, has then ended.
	AllPods bool
	// Promised are pending pods whose room on a node is theirs, whatever their priority. A pod with a
	// status.nominatedNodeName counts in the same way against pods of no higher priority. No room is
	// made on a node where such a pod does not fit yet.
	Promised []simulate.Nomination
	// Limit bounds the work for an eviction, and again for a move, in steps; [DefaultLimit] if 0.
	Limit int
	// TimeLimit does the same by the clock, for pods with costly selectors; 0 for none.
	TimeLimit time.Duration
	// Cache makes later searches quicker; it may be nil.
	Cache *allocator.Cache
}

// DefaultLimit is about half a second of work.
const DefaultLimit = 1_000_000

// Search finds room in one state of a cluster. It is not safe for concurrent use.
type Search struct{}

// New reads a cluster, which must not be changed while the Search is in use.
func New(context.Context, *simulate.Input, Options) (*Search, error) {
	return nil, errors.ErrUnsupported
}

// Find does both Evict and Move.
func (s *Search) Find(context.Context, *corev1.Pod) (Answer, error) {
	return Answer{}, errors.ErrUnsupported
}

// Evict finds the cheapest victims for a pending pod, or says why there are none.
func (s *Search) Evict(context.Context, *corev1.Pod) (*Room, *Reason, error) {
	return nil, nil, errors.ErrUnsupported
}

// Move finds the cheapest pods to move for a pending pod, or says why there are none.
func (s *Search) Move(context.Context, *corev1.Pod) (*Room, *Reason, error) {
	return nil, nil, errors.ErrUnsupported
}

// Take makes later searches count on an eviction.
func (s *Search) Take(context.Context, *corev1.Pod, *Room) error { return errors.ErrUnsupported }
