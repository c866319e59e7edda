package defrag

import (
	"cmp"
	"context"
	"slices"

	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// Limits of a search. Effort is counted in units of about a microsecond.
const (
	// planEffort is for all of a plan, and extraEffort for each of its parts that is worth less. Four times as
	// much frees no more GPUs in TestDefragOnTraces, and takes twice as long.
	planEffort  = 30_000_000
	extraEffort = 250_000
	// goalEffort is for one goal, in addition to podEffort for each pod that must leave.
	goalEffort = 100_000
	podEffort  = 10_000
	// fitEffort is what it costs to ask whether a pod fits on a node.
	fitEffort = 100
	// maxExtraMoves is how many moves may make room for those that reach a goal.
	maxExtraMoves = 3
	// maxHelpers is from how many GPUs such moves may come.
	maxHelpers = 10
)

// area is a part of a GPU.
type area struct {
	gpu    *gpu
	region region
}

// goal is to reach some totals by clearing areas.
type goal struct {
	areas []area
	want  totals
}

// wholeGoal is to empty GPUs, and to gain so many free ones.
func (l *layout) wholeGoal(gpus []*gpu, gain int) goal {
	g := goal{want: totals{free: l.totals.free + gain, freeMemory: l.totals.freeMemory}}
	for _, gpu := range gpus {
		g.areas = append(g.areas, area{gpu, everywhere})
	}
	return g
}

// leaving are the pods in the areas: area by area, the largest first.
func (g goal) leaving() (pods []*pod) {
	seen := map[*pod]bool{}
	for _, a := range g.areas {
		start := len(pods)
		for _, h := range a.gpu.allocations {
			if a.has(h) && !seen[h.pod] {
				pods, seen[h.pod] = append(pods, h.pod), true
			}
		}
		slices.SortFunc(pods[start:], func(a, b *pod) int { return cmp.Or(cmp.Compare(b.memory(), a.memory()), cmp.Compare(a.id, b.id)) })
	}
	return pods
}

func (a area) has(h allocation) bool {
	return a.region == everywhere || regionOf(h.device)&a.region != 0
}

// moveSearch looks for the moves that reach a goal.
type moveSearch struct {
	*layout
	goal
	// emptied are the GPUs that are to be cleared entirely.
	emptied map[*gpu]bool
	// trades says that there are more of them than are to be gained, so that free ones may be used up.
	trades bool
	// helpers are the GPUs whose pods may move to make room.
	helpers []*gpu
	// failed has, for each state that was searched, how many moves were too few. The same state with no
	// more moves fails again, by whichever path it is reached. It holds for one goal.
	failed map[uint64]int
	// start is how many moves there were before, and limit the effort at which it gives up.
	start, limit int
}

// reach makes the moves that reach a goal: one for each pod in its areas, and up to extra more. If it
// finds none, it changes nothing.
func (l *layout) reach(ctx context.Context, g goal, extra int) (bool, error) {
	start, leaving := len(l.path), g.leaving()
	moves := len(leaving) + extra
	if l.options.MaxMoves > 0 && start+moves > l.options.MaxMoves || l.exhausted() {
		return false, nil
	}
	s := &moveSearch{layout: l, goal: g, start: start, emptied: map[*gpu]bool{}, failed: map[uint64]int{}}
	s.limit = min(l.limit, l.effort+goalEffort+podEffort*len(leaving))
	for _, a := range g.areas {
		s.emptied[a.gpu] = a.region == everywhere
	}
	s.trades = s.spare() > 0
	if g.want.large == 0 && !s.enoughMemory(leaving, extra) {
		return false, nil
	}
	if extra > 0 {
		s.findHelpers()
	}
	found, err := s.extend(ctx, moves)
	if found && extra > 0 {
		err = l.dropNeedless(ctx, start, g.want)
	}
	return found, err
}

// spare is how many free GPUs may be used up if all areas are cleared. It is negative if too many were.
func (s *moveSearch) spare() int {
	spare := s.totals.free - s.want.free
	for _, a := range s.areas {
		if s.emptied[a.gpu] && len(a.gpu.allocations) > 0 {
			spare++
		}
	}
	return spare
}

// enoughMemory is false if the other GPUs cannot take the pods however they are arranged.
//
// Shares fit only beside shares, and partitions beside partitions or on an unused GPU in MIG mode. So for
// each of the two it takes the memory that must leave, less what is left on GPUs of the same use. What is
// then still lacking must go to free GPUs, of which only the spare ones may be used up.
func (s *moveSearch) enoughMemory(leaving []*pod, extra int) bool {
	// Room that is too small for any of them counts only if other pods may move.
	var smallest int64
	if extra == 0 && len(leaving) > 0 && !slices.ContainsFunc(leaving, func(p *pod) bool { return len(p.at.allocations) > 1 }) {
		smallest = slices.MinFunc(leaving, func(a, b *pod) int { return cmp.Compare(a.memory(), b.memory()) }).memory()
	}
	var lacking [deviceset.Partitioned + 1]int64
	var largestFree int64
	s.effort += len(s.gpus) / 50
	for _, a := range s.areas {
		if s.emptied[a.gpu] {
			lacking[a.gpu.use.kind] += a.gpu.memory - a.gpu.use.left
		}
	}
	for _, g := range s.gpus {
		if g.free() {
			largestFree = max(largestFree, g.memory)
		} else if g.open && g.use.largest >= smallest && !s.emptied[g] {
			lacking[g.use.kind] -= g.use.left
		}
	}
	onUnused := max(0, -lacking[deviceset.Unused])
	forFreeGPUs := max(0, lacking[deviceset.Shared]) + max(0, lacking[deviceset.Partitioned]) - onUnused
	return forFreeGPUs <= int64(s.spare())*largestFree
}

// findHelpers chooses the GPUs that are nearest to having room for what must leave.
func (s *moveSearch) findHelpers() {
	var kinds [deviceset.Partitioned + 1]bool
	for _, a := range s.areas {
		kinds[a.gpu.use.kind] = true
	}
	s.effort += len(s.gpus) / 5
	for _, g := range s.gpus {
		if g.partlyUsed() && !s.emptied[g] && slices.ContainsFunc(g.allocations, func(h allocation) bool { return h.pod.movable() }) {
			s.helpers = append(s.helpers, g)
		}
	}
	room := func(g *gpu) int64 {
		if !kinds[g.use.kind] {
			return -1 // Its pods can only make room in CPU and the like.
		}
		return g.use.left
	}
	slices.SortStableFunc(s.helpers, func(a, b *gpu) int { return cmp.Compare(room(b), room(a)) })
	s.helpers = s.helpers[:min(len(s.helpers), maxHelpers)]
}

// extend makes up to so many more moves, depth first.
func (s *moveSearch) extend(ctx context.Context, moves int) (bool, error) {
	if s.totals.reach(s.want) {
		return true, nil
	}
	pods := s.leaving()
	s.effort += 1 + len(pods)/10
	// Each pod in the areas takes a move, and so does each free GPU that was used up beyond the spare ones:
	// its pod must leave again. Only what is left over can make room.
	extra := moves - len(pods) - max(0, -s.spare())
	if extra < 0 || moves <= s.failed[s.hash] || s.effort >= s.limit {
		return false, context.Cause(ctx)
	}
	s.failed[s.hash] = moves
	if extra > 0 {
		pods = s.withHelpers(pods)
	}
	for _, p := range pods {
		tried := false
		for m, err := range s.destinations(ctx, p, extra) {
			if err != nil {
				return false, err
			}
			tried = true
			s.push(m)
			if found, err := s.extend(ctx, moves-1); found || err != nil {
				return found, err
			}
			s.pop()
		}
		// With no move to spare, room only shrinks, and order matters only for partitions' placements.
		if extra == 0 && s.spare() >= 0 && (!tried || p.at.allocations[0].kind != deviceset.Partitioned) {
			break
		}
	}
	return false, nil
}

// withHelpers adds the pods that may move to make room, and those that wait on a free GPU.
func (s *moveSearch) withHelpers(pods []*pod) []*pod {
	add := func(p *pod) {
		if p.movable() && !slices.Contains(pods, p) {
			pods = append(pods, p)
		}
	}
	for _, g := range s.helpers {
		for _, h := range g.allocations {
			add(h.pod)
		}
	}
	for _, m := range s.path[s.start:] {
		if m.opens {
			add(m.pod)
		}
	}
	return pods
}

// dropNeedless takes back the moves since start without which the totals are reached too.
func (l *layout) dropNeedless(ctx context.Context, start int, want totals) error {
	for i := len(l.path) - 1; i >= start; i-- {
		all := slices.Clone(l.path[i:])
		l.backTo(i)
		worked, err := l.repeat(ctx, all[1:])
		if err != nil {
			return err
		}
		if !worked || !l.totals.reach(want) {
			l.backTo(i)
			l.push(all...)
		}
	}
	return nil
}

// repeat moves the same pods to the same GPUs, and stops at one that does not fit.
func (l *layout) repeat(ctx context.Context, moves []move) (bool, error) {
	for _, old := range moves {
		m, fits, err := l.try(ctx, old.pod, old.to.gpus())
		if !fits {
			return false, err
		}
		l.push(m)
	}
	return true, nil
}
