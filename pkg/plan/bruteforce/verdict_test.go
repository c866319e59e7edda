package bruteforce

import (
	"errors"
	"fmt"
	"slices"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// judge says what is wrong with the search's answer.
func (t truth) judge(answer room.Answer) error {
	evict, moves := t.evict, t.move
	// Where pods that are ending make the room, nothing is to be moved, and no room is made for a pod
	// that never preempts.
	if moves != nil && len(moves.pods) == 0 {
		moves = nil
	}
	if t.before.pod(urgent).neverPreempts && answer.Evict == nil {
		evict = nil
	}
	return errors.Join(t.judgeWay(eviction, evict, answer.Evict, answer.NoEvict), t.judgeWay(move, moves, answer.Move, answer.NoMove))
}

func (t truth) judgeWay(y way, want *choice, got *room.Room, reason *room.Reason) (err error) {
	switch {
	case (got == nil) == (reason == nil):
		err = fmt.Errorf("there is the room %+v and the reason %+v, want one of them", got, reason)
	case got == nil && want != nil:
		err = fmt.Errorf("no room (%+v), but brute force finds %s", *reason, want)
	case got == nil:
		err = t.judgeReason(reason)
	case t.fits:
		err = errors.New("room is made for a pod that fits")
	default:
		err = t.judgeRoom(y, want, got)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", y.name, err)
	}
	return nil
}

func (t truth) judgeReason(reason *room.Reason) error {
	right := !t.fits
	switch reason.Kind {
	case room.FitsAlready:
		n := t.before.node(reason.Node)
		right = n != nil && t.before.placing(urgent, n, nil) != nil
	case room.Ending:
		right = right && t.settled.fitsSomewhere(urgent)
	case room.NeverPreempts:
		right = t.before.pod(urgent).neverPreempts
	case room.NoNode:
		right = right && !t.settled.fitsAnEmptyNode()
	case room.Priority:
		right = right && reason.Pod != nil && t.before.pod(reason.Pod.Name).priority >= t.before.pod(urgent).priority
	case room.Unmovable:
		right = right && reason.Pod != nil && !t.before.pod(reason.Pod.Name).movable()
	case room.Budget:
		right = right && len(t.before.budgets) > 0
	case room.NoPlace:
		right = right && reason.Pod != nil && t.before.pod(reason.Pod.Name).movable()
	case room.LimitReached:
		// It promises nothing, and brute force has found no room either.
	default:
		right = false
	}
	if !right {
		return fmt.Errorf("the reason %+v is not true", *reason)
	}
	return nil
}

func (t truth) judgeRoom(y way, want *choice, got *room.Room) error {
	w := t.settled
	c := choice{node: w.node(got.Node)}
	for _, leaving := range got.Pods {
		p := w.pod(leaving.Name)
		if p == nil || p.on != c.node {
			return fmt.Errorf("pod %s does not run on node %s", leaving.Name, got.Node)
		}
		c.pods = append(c.pods, *p)
	}
	if !y.allows(w, c.pods) {
		return fmt.Errorf("%s is not allowed", &c)
	}
	if err := confirm(w, y, c, got); err != nil {
		return fmt.Errorf("%s: %w", &c, err)
	}
	switch {
	case got.Assumed:
		return fmt.Errorf("%s is assumed, though the node says what it offers", &c)
	case want == nil:
		return fmt.Errorf("%s works, but brute force finds nothing", &c)
	case y.order(c, *want) != 0:
		return fmt.Errorf("%s is not as good as %s (limited: %t)", &c, want, got.Limited)
	}
	return nil
}

// confirm carries out an answer with kube-scheduler's allocator.
func confirm(w *world, y way, c choice, got *room.Room) error {
	pending := room.Place{Node: got.Node}
	for _, claim := range got.Claims {
		pending.Devices = append(pending.Devices, claim.Devices...)
	}
	if y.name == eviction.name {
		_, err := w.without(c.pods...).placingAt(urgent, &pending)
		return err
	}
	w, err := w.replacing(c.pods...).placingAt(urgent, &pending)
	for i := 0; err == nil && i < len(got.Pods); i++ {
		w, err = w.placingAt(got.Pods[i].Name, got.Pods[i].To)
	}
	return err
}

// placingAt is placing for a pod that must get certain devices without being steered to them.
func (w *world) placingAt(name string, place *room.Place) (*world, error) {
	if place == nil || w.node(place.Node) == nil {
		return nil, fmt.Errorf("pod %s has no node to go to", name)
	}
	next := w.placing(name, w.node(place.Node), nil)
	if next == nil {
		return nil, fmt.Errorf("pod %s does not fit on node %s", name, place.Node)
	}
	// An answer does not repeat the devices of a claim that is allocated already.
	if claim := w.pod(name).sharedClaim; claim != "" && slices.ContainsFunc(w.pods, func(p pod) bool { return p.on != nil && p.sharedClaim == claim }) {
		return next, nil
	}
	return next, next.has(name, place.Devices)
}

// has says how a pod's devices differ from the promised ones.
func (w *world) has(name string, promised []simulate.Device) error {
	var got, want []string
	for _, result := range w.cluster.Results(name) {
		got = append(got, result.Request+"="+result.Device)
	}
	for _, d := range promised {
		want = append(want, d.Request+"="+d.Device)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("kube-scheduler's allocator gives pod %s %v, not %v", name, got, want)
	}
	return nil
}

func (c *choice) String() string {
	var names []string
	for _, p := range c.pods {
		names = append(names, p.name)
	}
	return fmt.Sprintf("%v on %s", names, c.node.name)
}
