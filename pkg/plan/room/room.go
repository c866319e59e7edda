package room

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Options limit a search.
type Options struct {
	// Nodes says on which nodes room may be made; nil for all. Keep says which pods must stay; nil for
	// none. Both are asked anew in each search, so their answers may change between searches.
	Nodes func(*corev1.Node) bool
	Keep  func(*corev1.Pod) bool
	// Stays says which terminating pods do not count as gone, and Yields which pods that preemption holds
	// room for do not get it; nil for none. They too are asked anew.
	Stays, Yields func(*corev1.Pod) bool
	// Jobs allows moving pods that run to completion, whose work so far is lost. Critical, Groups and
	// LocalData are as in [simulate.MoveRules].
	Jobs, Critical, Groups, LocalData bool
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
	// TimeLimit bounds each call by the clock, as selectors may be costly; 0 for no limit. Only with one
	// does an answer depend on the clock.
	TimeLimit time.Duration
	// Cache makes later searches quicker; it may be nil.
	Cache *allocator.Cache
}

// DefaultLimit is about half a second of work.
const DefaultLimit = 2_000_000

// Search finds room in one state of a cluster. It is not safe for concurrent use.
type Search struct {
	options   Options
	trial     *simulate.Trial
	reader    *ledger.Reader
	budgets   *simulate.Budgets
	evictions *simulate.Evictions
	nodes     []*corev1.Node
	// promises are those of preemption, of the options and of Take, and nominated are the pods with a nominated node.
	promises  []promise
	nominated []*corev1.Pod
	// tolerant are the claims that a cordon would not stop.
	tolerant map[types.NamespacedName]bool
	// families are those of running pods' replacements.
	families map[familyKey]*family
}

// New reads a cluster, which must not be changed while the Search is in use. Its instance types and
// nominations do not count, nor do cordons and the taint of preemption, which end by themselves. The room
// that preemption holds for a pod is promised to it. An error means that the input or the options are wrong as a whole, or that
// the context has ended.
func New(ctx context.Context, in *simulate.Input, options Options) (*Search, error) {
	if options.Limit < 0 {
		return nil, fmt.Errorf("the limit of a search for room is %d: specify a positive one, or 0 for the default", options.Limit)
	}
	options.Limit = cmp.Or(options.Limit, DefaultLimit)
	trial, err := simulate.NewTrial(ctx, reopened(in), simulate.TrialOptions{AllPods: options.AllPods, KnownOnly: options.KnownOnly, Cache: options.Cache})
	if err != nil {
		return nil, err
	}
	s := &Search{
		options: options, trial: trial, reader: ledger.NewReader(trial), budgets: simulate.NewBudgets(in.DisruptionBudgets),
		evictions: simulate.NewEvictions(in), nodes: trial.Nodes(), families: map[familyKey]*family{}, tolerant: tolerantClaims(in.Claims),
	}
	pending := map[types.UID]*corev1.Pod{}
	for _, pod := range in.Pods {
		if !simulate.Pending(pod) {
			continue
		}
		if pending[pod.UID] = pod; pod.Status.NominatedNodeName != "" {
			s.nominated = append(s.nominated, pod)
		}
	}
	s.promises = holdsOf(in, pending)
	for _, n := range options.Promised {
		if pod := pending[n.Pod]; pod != nil {
			s.promises = append(s.promises, promise{pod: pod, node: n.Node})
		}
	}
	return s, nil
}

// Find does both [Search.Evict] and [Search.Move].
func (s *Search) Find(ctx context.Context, pod *corev1.Pod) (Answer, error) {
	return s.answer(ctx, pod, "", evicting, moving)
}

// Evict finds the cheapest victims for a pending pod, or says why there are none. The pod need not be
// in the input, but its claims or templates must, and it must not be changed afterwards. An error means
// that it is not pending, or that the context has ended.
func (s *Search) Evict(ctx context.Context, pod *corev1.Pod) (*Room, *Reason, error) {
	return s.EvictOn(ctx, pod, "")
}

// EvictOn is [Search.Evict] as if the pod could go to no other node; to any if that is empty.
func (s *Search) EvictOn(ctx context.Context, pod *corev1.Pod, node string) (*Room, *Reason, error) {
	a, err := s.answer(ctx, pod, node, evicting)
	return a.Evict, a.NoEvict, err
}

// Move finds the cheapest pods to move for a pending pod, or says why there are none. The rest is as for
// [Search.Evict].
func (s *Search) Move(ctx context.Context, pod *corev1.Pod) (*Room, *Reason, error) {
	a, err := s.answer(ctx, pod, "", moving)
	return a.Move, a.NoMove, err
}

var errTimeLimit = errors.New("the search for room took too long")

func (s *Search) answer(ctx context.Context, pod *corev1.Pod, node string, ways ...way) (Answer, error) {
	if !simulate.Pending(pod) {
		return Answer{}, fmt.Errorf("pod %s/%s is not pending, and needs no room", pod.Namespace, pod.Name)
	}
	if s.options.TimeLimit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, s.options.TimeLimit, errTimeLimit)
		defer cancel()
	}
	defer s.trial.Undo(simulate.Mark{})
	var a Answer
	q, err := s.newQuestion(ctx, pod, node)
	for _, w := range ways {
		room, reason := &a.Evict, &a.NoEvict
		if w == moving {
			room, reason = &a.Move, &a.NoMove
		}
		if err == nil {
			*room, *reason, err = q.answer(ctx, w)
		}
		// This takes the trial out of the question's state, so it comes last.
		if err == nil && w == ways[len(ways)-1] && a.Evict != nil {
			err = q.findEnding(ctx, a.Evict)
		}
		if err != nil && !errors.Is(context.Cause(ctx), errTimeLimit) {
			return Answer{}, fmt.Errorf("find room for pod %s/%s: %w", pod.Namespace, pod.Name, err)
		} else if err != nil {
			*room, *reason = nil, &Reason{Kind: LimitReached}
		}
	}
	return a, nil
}

// Take makes later searches count on an eviction that this Search has just found: its victims are
// ending, their budgets are charged, and the room is promised to the pod. It fails, and changes nothing,
// for a room that is not there.
func (s *Search) Take(ctx context.Context, pod *corev1.Pod, room *Room) error {
	p, budgets, err := s.promiseOf(ctx, pod, room)
	if err != nil {
		return fmt.Errorf("take room for pod %s/%s on node %s: %w", pod.Namespace, pod.Name, room.Node, err)
	}

	// The room may not need the pods that already end for its hold, but the pods beside it count on their end.
	isHold := func(old promise) bool { return old.held && old.pod.UID == pod.UID }
	if i := slices.IndexFunc(s.promises, isHold); i >= 0 {
		p.awaits = slices.Concat(p.awaits, s.promises[i].victims, s.promises[i].awaits)
	}
	s.promises = slices.DeleteFunc(s.promises, isHold)
	s.promises, s.budgets = append(s.promises, p), budgets
	return nil
}

func (s *Search) promiseOf(ctx context.Context, pod *corev1.Pod, room *Room) (promise, *simulate.Budgets, error) {
	defer s.trial.Undo(simulate.Mark{})
	p, budgets := promise{pod: pod, node: room.Node, gpus: gpusOf(room.Claims, "")}, s.budgets.Clone()
	if _, err := s.anticipate(ctx, pod); err != nil {
		return p, nil, err
	}
	for _, victim := range room.Pods {
		pods := s.trial.Pods(room.Node)
		i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == victim.UID })
		if i < 0 {
			return p, nil, fmt.Errorf("pod %s/%s is not there, or is ending already", victim.Namespace, victim.Name)
		}
		if obstacle := budgets.Take(pods[i]); obstacle.Kind != "" {
			return p, nil, fmt.Errorf("pod %s/%s: %s", victim.Namespace, victim.Name, obstacle)
		}
		if err := s.trial.Remove(pods[i]); err != nil {
			return p, nil, err
		}
		p.victims = append(p.victims, victim.UID)
	}
	for _, other := range room.Ending {
		p.awaits = append(p.awaits, other.UID)
	}
	fit, err := s.trial.Fit(ctx, pod, room.Node)
	if err == nil && fit.Verdict != simulate.Fits {
		err = errors.New("the pod does not fit")
	}
	return p, budgets, err
}
