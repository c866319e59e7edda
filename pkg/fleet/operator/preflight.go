package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/preflight"
	"apportion.dev/apportion/pkg/fleet/rollout"
	"apportion.dev/apportion/pkg/util/display"
)

const (
	// checkAgain is the shortest time between two runs of the checks, which list all pods.
	checkAgain = 30 * time.Second
	// checkTimeout keeps the checks from holding up a round for long.
	checkTimeout = 2 * time.Minute
)

// gate keeps the migration mode Replace from taking effect until the preflight checks have passed.
type gate struct {
	check func(context.Context, fleet.Migration) metav1.Condition

	// last is the result for a generation of a GPUFleet. It holds for the time pause after checked.
	last       metav1.Condition
	uid        types.UID
	generation int64
	checked    time.Time
	pause      time.Duration
}

// admit returns the spec to work by, and the condition PreflightPassed, which is nil in other modes.
func (g *gate) admit(ctx context.Context, object *fleet.GPUFleet, spec fleet.GPUFleetSpec, nodes []corev1.Node) (fleet.GPUFleetSpec, *metav1.Condition) {
	if spec.Migration.Mode != fleet.ModeReplace {
		return spec, nil
	}
	// The condition remembers it when an autoscaler has removed all nodes that had moved.
	before := meta.FindStatusCondition(object.Status.Conditions, fleet.ConditionPreflightPassed)
	if before != nil && before.Reason == string(fleet.MigrationBegun) || slices.ContainsFunc(nodes, func(n corev1.Node) bool { return rollout.HasMoved(&n) }) {
		return spec, new(fleet.MigrationBegun.Condition(fleet.ConditionPreflightPassed, metav1.ConditionTrue, "the migration has begun, so the checks are not repeated"))
	}
	if began := time.Now(); object.UID != g.uid || object.Generation != g.generation || began.Sub(g.checked) >= g.pause {
		g.last, g.uid, g.generation = g.check(ctx, spec.Migration), object.UID, object.Generation
		// In a large cluster the checks take a twentieth of the time at most.
		g.checked, g.pause = time.Now(), max(checkAgain, 20*time.Since(began))
	}
	if g.last.Status != metav1.ConditionTrue {
		spec.Migration.Mode = fleet.ModeFence
	}
	return spec, new(g.last)
}

// preflightOf returns the function that runs the checks on a cluster.
func preflightOf(config *rest.Config, o Options) func(context.Context, fleet.Migration) metav1.Condition {
	return func(ctx context.Context, m fleet.Migration) metav1.Condition {
		options := preflight.Options{DriverName: o.DriverName, Namespace: o.Templates.Plugin.Namespace, DevicePluginOffLabel: m.DevicePluginOffLabel, BlockersOnly: true}
		if m.Preflight != nil {
			options.Ignore = m.Preflight.Ignore
		}
		for _, name := range options.Ignore {
			if !slices.Contains(preflight.Names(), preflight.Name(name)) {
				return refusal(fleet.InvalidSpec, fmt.Sprintf("migration.preflight.ignore: %q is not the name of a check; valid values are %v", name, preflight.Names()))
			}
		}
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		state, err := preflight.Read(ctx, config, options)
		if err != nil {
			return refusal(fleet.PreflightIncomplete, err.Error())
		}
		return verdict(preflight.Check(state, options))
	}
}

func verdict(report preflight.Report) metav1.Condition {
	const accept = " (to go ahead all the same, add the name to migration.preflight.ignore): "
	if blockers := report.Blockers(); len(blockers) > 0 {
		var names, lines []string
		for _, blocker := range blockers {
			names, lines = append(names, string(blocker.Check)), append(lines, blocker.String())
		}
		return refusal(fleet.PreflightBlocked, "apportion preflight finds "+display.Some(slices.Compact(names), 10)+accept+strings.Join(lines, " "))
	}
	if len(report.NotChecked) > 0 {
		first := report.NotChecked[0]
		return refusal(fleet.PreflightIncomplete, fmt.Sprintf("%v could not be checked%s%s", first.Checks, accept, first.Reason))
	}
	return fleet.InOrder.Condition(fleet.ConditionPreflightPassed, metav1.ConditionTrue, "")
}

func refusal(reason fleet.Reason, message string) metav1.Condition {
	return reason.Condition(fleet.ConditionPreflightPassed, metav1.ConditionFalse, "no node is moved: "+message)
}
