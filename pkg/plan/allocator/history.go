package allocator

import "maps"

// Node claims that get the same claims in the same order go through the same states. They share
// these states, so a large plan costs neither a search nor memory for each instance type of each
// node claim.

// maxHistory bounds each table of a history. A full one is emptied, which only ends the sharing with
// earlier node claims.
const maxHistory = 1 << 15

// history is what was committed to node claims, for others to reuse.
type history struct {
	steps        map[stepKey]*taken
	alternatives map[alternativeKey]*alternative
}

// stepKey is all that decides which devices claims get on a node claim.
type stepKey struct {
	reach  *reach
	before *taken
	claims digest
}

type alternativeKey struct {
	instanceType *instanceType
	taken        *taken
}

// stepKey returns the key of a search, and whether the answer depends on nothing else. It does when
// other targets take devices that this one may reach.
func (s *search) stepKey(r *reach, before *taken) (key stepKey, repeatable bool) {
	if s.on.Node != nil || len(s.names) == 0 || s.usage != s.allocator.cluster {
		return stepKey{}, false
	}
	return stepKey{reach: r, before: before, claims: s.compiled.content}, true
}

func (h *history) add(steps map[stepKey]*taken) {
	if h.steps == nil || len(h.steps) > maxHistory {
		h.steps = make(map[stepKey]*taken)
	}
	maps.Copy(h.steps, steps)
}

// alternative returns the alternative of an instance type with any labels.
func (h *history) alternative(of *instanceType, taken *taken) *alternative {
	key := alternativeKey{instanceType: of, taken: taken}
	if known := h.alternatives[key]; known != nil {
		return known
	}
	if h.alternatives == nil || len(h.alternatives) > maxHistory {
		h.alternatives = make(map[alternativeKey]*alternative)
	}
	made := &alternative{instanceType: of, taken: taken}
	h.alternatives[key] = made
	return made
}
