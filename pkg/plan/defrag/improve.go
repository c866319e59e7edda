package defrag

import (
	"cmp"
	"context"
	"slices"
)

// maxSets is how many sets of GPUs are compared. In a small cluster, those are all.
const maxSets = 1000

// improve plans again from the start. Emptying one GPU after another can fill a GPU that is emptied
// later, or take the room that another needed.
func (l *layout) improve(ctx context.Context) error {
	best, free := slices.Clone(l.path), l.totals.free
	var freed []*gpu
	for _, g := range l.gpus {
		if g.free() {
			freed = append(freed, g)
		}
	}
	l.backTo(0)
	defer func() { l.backTo(0); l.push(best...) }()
	gpus, gain := l.cheapestFirst(), free-l.totals.free
	if gain == 0 {
		return nil
	}
	// keep takes the first plan for a gain that has fewer than so many moves.
	keep := func(sets [][]*gpu, gain, fewerThan int) (bool, error) {
		found, err := l.fewestMoves(ctx, sets, gain, fewerThan)
		if found {
			best = slices.Clone(l.path)
		}
		l.backTo(0)
		return found, err
	}
	same := slices.DeleteFunc(slices.Clone(gpus), func(g *gpu) bool { return !slices.Contains(freed, g) })
	if _, err := keep([][]*gpu{same}, gain, len(best)); err != nil {
		return err
	}
	return l.within(extraEffort, func() error {
		if _, err := keep(firstSets(gpus, gain), gain, len(best)); err != nil {
			return err
		}
		for gain++; ; gain++ {
			if found, err := keep(firstSets(gpus, gain), gain, 2*len(l.pods)); !found || err != nil {
				return err
			}
		}
	})
}

func firstSets(gpus []*gpu, size int) (sets [][]*gpu) {
	for set := range subsets(gpus, size) {
		if sets = append(sets, set); len(sets)*size >= maxSets*8 || len(sets) == maxSets {
			break
		}
	}
	return sets
}

// fewestMoves empties the set of GPUs that takes the fewest moves.
func (l *layout) fewestMoves(ctx context.Context, sets [][]*gpu, gain, fewerThan int) (bool, error) {
	type attempt struct {
		goal
		moves, extra int
	}
	var attempts []attempt
	for _, set := range sets {
		g := l.wholeGoal(set, gain)
		pods := len(g.leaving())
		for extra := range min(maxExtraMoves+1, fewerThan-pods) {
			if extra == 0 || len(set) <= maxHelpers { // With more, the search would not come to the extra moves.
				attempts = append(attempts, attempt{g, pods + extra, extra})
			}
		}
	}
	slices.SortStableFunc(attempts, func(a, b attempt) int { return cmp.Or(cmp.Compare(a.moves, b.moves), cmp.Compare(a.extra, b.extra)) })
	for _, a := range attempts {
		if found, err := l.reach(ctx, a.goal, a.extra); found || err != nil {
			return found, err
		}
	}
	return false, nil
}
