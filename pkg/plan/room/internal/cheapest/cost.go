package cheapest

import (
	"cmp"
	"context"
	"math"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// Cost is that of ending some pods.
type Cost struct {
	Pods int
	// Top is their highest priority, and Sum the sum of their weights.
	Top, Sum int64
	// Start is the earliest among those with the highest priority. Later is better.
	Start int64
}

// nothing is the cost of no pods.
var nothing = Cost{Top: math.MinInt64, Start: math.MaxInt64}

// weight is a priority with kube-scheduler's offset, with which no further pod lowers a sum.
func weight(pod *ledger.Pod) int64 { return int64(pod.Priority) - math.MinInt32 }

func (c Cost) with(pod *ledger.Pod) Cost {
	c.Pods, c.Sum = c.Pods+1, c.Sum+weight(pod)
	if priority := int64(pod.Priority); priority > c.Top {
		c.Top, c.Start = priority, pod.Start
	} else if priority == c.Top {
		c.Start = min(c.Start, pod.Start)
	}
	return c
}

// Order says which of two costs is lower.
type Order int

const (
	// ByPriority is the order of pickOneNodeForPreemption in kube-scheduler: Top, Sum, Pods, Start.
	ByPriority Order = iota
	// ByNumber is Pods, Top, Sum, Start.
	ByNumber
)

// stage is the part of a cost that counts first.
func (o Order) stage(c Cost) int64 {
	if o == ByNumber {
		return int64(c.Pods)
	}
	return c.Top
}

// rank compares costs without their starts.
func (o Order) rank(a, b Cost) int {
	return cmp.Or(cmp.Compare(o.stage(a), o.stage(b)), cmp.Compare(a.Top, b.Top), cmp.Compare(a.Sum, b.Sum), cmp.Compare(a.Pods, b.Pods))
}

func (o Order) compare(a, b Cost) int { return cmp.Or(o.rank(a, b), cmp.Compare(b.Start, a.Start)) }

// Work counts the steps of a search against a limit, and keeps its first error.
type Work struct {
	ctx          context.Context
	spent, limit int
	// pause is where the present node's turn ends.
	pause   int
	limited bool
	err     error
}

// NewWork returns a count from zero.
func NewWork(ctx context.Context, limit int) *Work {
	return &Work{ctx: ctx, limit: limit, pause: limit}
}

// Spend counts steps.
func (w *Work) Spend(steps int) { w.spent += steps }

// Over says whether the search must stop.
func (w *Work) Over() bool {
	if w.ctx.Err() != nil {
		w.Fail(context.Cause(w.ctx))
	}
	w.limited = w.limited || w.spent > w.pause
	return w.spent > w.pause || w.err != nil
}

// Fail stops the search if there is an error, and says whether there is.
func (w *Work) Fail(err error) bool {
	if w.err == nil {
		w.err = err
	}
	return err != nil
}

// Err is the first error.
func (w *Work) Err() error { return w.err }

// Skip notes that something was left undecided.
func (w *Work) Skip() { w.limited = true }

// Limited says whether a better answer may have been missed.
func (w *Work) Limited() bool { return w.limited }

// turnsPerLimit keeps one hard node from using up the work for all.
const turnsPerLimit = 3

// turn gives one node a part of the work that is left.
func (w *Work) turn(do func()) {
	w.pause = min(w.limit, w.spent+w.limit/turnsPerLimit)
	do()
	w.pause = w.limit
}

// extra does work that does not count against the limit, but has one of its own.
func (w *Work) extra(do func()) {
	spent := w.spent
	w.spent = 0
	w.turn(do)
	w.spent = spent
}
