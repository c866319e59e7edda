// Package apply is what "apportion defrag" does with a plan: it prints it, and carries it out in
// a cluster. What to move, and which GPUs to close meanwhile, is for package defrag to say.
package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/util/display"
)

// Options say how a plan is carried out.
type Options struct {
	// Plan are the options with which it was made.
	Plan defrag.Options
	// Holder tells this run from others, in what it writes on nodes.
	Holder string
	// Timeout is for each move, from the eviction until the replacement is ready.
	Timeout time.Duration
	// Progress gets a line for each thing that happens.
	Progress io.Writer
}

// Result is what a run did.
type Result struct {
	Before defrag.Totals `json:"before"`
	// After is read from the cluster at the end; nil if that failed.
	After *defrag.Totals `json:"after,omitempty"`
	// Moves has each pod that was evicted.
	Moves []Moved `json:"moves"`
	// Gained are the steps whose gain was seen in the cluster, and Missed the others.
	Gained []Outcome `json:"gained"`
	Missed []Outcome `json:"missed,omitempty"`
}

// Moved is a pod that was evicted.
type Moved struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Replacement and Node are empty as long as there is none.
	Replacement string `json:"replacement,omitempty"`
	Node        string `json:"node,omitempty"`
	Ready       bool   `json:"ready"`
}

// Outcome is what became of a step.
type Outcome struct {
	Gains []defrag.Gain `json:"gains,omitempty"`
	For   *defrag.Room  `json:"for,omitempty"`
	// TakenBy are the pods that have got the freed GPUs since.
	TakenBy []string `json:"takenBy,omitempty"`
	// Reason says why the gain was missed.
	Reason string `json:"reason,omitempty"`
}

// cleanUpTime is how long a run that ends may take to open the GPUs that it closed.
const cleanUpTime = time.Minute

const runStopped = "the run stopped"

type run struct {
	Options
	*cluster
	steps  []defrag.Step
	result *Result
}

// Run makes the moves of a plan, one at a time. It skips a step that no longer holds, and stops if a
// replacement does not become ready. It evicts no pod that the plan does not name. The result is nil
// if nothing was begun, and otherwise valid with an error too.
func Run(ctx context.Context, client kubernetes.Interface, plan *defrag.Plan, o Options) (*Result, error) {
	if err := checkPermissions(ctx, client, plan); err != nil {
		return nil, err
	}
	c, err := newCluster(ctx, client, o)
	if err != nil {
		return nil, err
	}
	r := &run{Options: o, cluster: c, steps: slices.Clone(plan.Steps)}
	for i := range r.steps {
		r.steps[i].Moves = slices.Clone(r.steps[i].Moves)
	}
	// The watches outlast an interruption: they show that the GPUs are open again, and what was gained.
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	stopEarly := context.AfterFunc(ctx, stop)
	err = c.cache.Run(watching, func(context.Context) error {
		if !stopEarly() {
			return nil
		}
		r.result = &Result{Before: plan.Before, Moves: []Moved{}, Gained: []Outcome{}}
		err := r.takeSteps(ctx)
		if ctx.Err() != nil {
			r.say("  interrupted: opening the GPUs")
		}
		ending, cancel := context.WithTimeout(watching, cleanUpTime)
		defer cancel()
		return errors.Join(err, r.openAll(ending), r.count(ending))
	})
	if r.result == nil {
		return nil, fmt.Errorf("stopped: %w", context.Cause(ctx))
	}
	return r.result, err
}

func (r *run) takeSteps(ctx context.Context) error {
	for i := range r.steps {
		step := &r.steps[i]
		r.say("Step %d of %d: %s", i+1, len(r.steps), purpose(step.Gains, step.For))
		err := r.takeStep(ctx, r.steps[i:])
		if err == nil {
			r.result.Gained = append(r.result.Gained, Outcome{Gains: step.Gains, For: step.For})
		} else if outdated, ok := errors.AsType[*defrag.OutdatedError](err); ok {
			r.say("  given up: %s", outdated)
			r.result.Missed = append(r.result.Missed, Outcome{Gains: step.Gains, For: step.For, Reason: outdated.Error()})
		} else {
			return r.stopped(ctx, r.steps[i:], err)
		}
		if err := r.closeOnly(ctx, nil); err != nil {
			return r.stopped(ctx, r.steps[i+1:], err)
		}
	}
	return nil
}

// stopped records the steps that an error leaves undone.
func (r *run) stopped(ctx context.Context, undone []defrag.Step, err error) error {
	for _, step := range undone {
		r.result.Missed = append(r.result.Missed, Outcome{Gains: step.Gains, For: step.For, Reason: runStopped})
	}
	if ctx.Err() != nil {
		return fmt.Errorf("stopped: %w", context.Cause(ctx))
	}
	return err
}

// takeStep takes the first of the steps that are left, and checks what it gained.
func (r *run) takeStep(ctx context.Context, steps []defrag.Step) error {
	for done := range steps[0].Moves {
		if err := r.move(ctx, steps, done); err != nil {
			return err
		}
	}
	_, _, err := r.check(ctx, steps, len(steps[0].Moves))
	return err
}

// count reads what the cluster has at the end.
func (r *run) count(ctx context.Context) error {
	objects, err := r.cache.Objects()
	if err != nil {
		return err
	}
	state, err := defrag.Read(ctx, &objects.Input, r.Plan)
	if err != nil {
		return err
	}
	r.result.After = &state.Totals
	for i := range r.result.Gained {
		outcome := &r.result.Gained[i]
		for _, gain := range outcome.Gains {
			if gain.Profile == "" {
				outcome.TakenBy = append(outcome.TakenBy, state.Holders[gain.GPU]...)
			}
		}
	}
	for i, outcome := range r.result.Missed {
		held := func(gain defrag.Gain) bool { return gain.Profile != "" || len(state.Holders[gain.GPU]) > 0 }
		if outcome.Reason == runStopped && len(outcome.Gains) > 0 && !slices.ContainsFunc(outcome.Gains, held) {
			r.result.Missed[i].Reason += " before all replacement pods were ready, but no pod is left there"
		}
	}
	return nil
}

func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.Progress, display.Visible(fmt.Sprintf(format, args...)))
}
