package rollout

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/util/display"
)

const maxWorstNodes = 20

// Status sums up nodes, without the times of its conditions. updating names the DaemonSets whose
// pods are being replaced.
func Status(nodes []*Node, p Progress, updating []string) fleet.GPUFleetStatus {
	s := fleet.GPUFleetStatus{Stages: map[string]int32{}}
	var notReady, broken Event
	worstFirst := slices.SortedStableFunc(slices.Values(nodes), func(a, b *Node) int {
		return cmp.Compare(slices.Index(fleet.Stages, a.Status.Stage), slices.Index(fleet.Stages, b.Status.Stage))
	})
	for _, n := range worstFirst {
		problem := n.Status.Problem()
		if problem != nil && problem.Reason == string(fleet.NoGPUs) {
			continue
		}
		s.Nodes++
		s.Stages[n.Status.Stage]++
		if problem == nil {
			continue
		}
		if len(s.WorstNodes) < maxWorstNodes {
			s.WorstNodes = append(s.WorstNodes, fleet.NodeProblem{Name: n.Object.Name, Stage: n.Status.Stage, Reason: problem.Reason})
		}
		said := Event{fleet.NodeNotReady, fmt.Sprintf("%s: %s: %s", n.Object.Name, problem.Reason, problem.Message)}
		notReady = cmp.Or(notReady, said)
		// A node that is being upgraded is expected to be down.
		if n.note(fleet.AnnotationUpgrade).Step == "" {
			broken = cmp.Or(broken, said)
		}
	}
	// The first reason that has something to say gives the condition its unusual status.
	add := func(kind string, usual, unusual metav1.ConditionStatus, reasons ...Event) {
		condition := fleet.InOrder.Condition(kind, usual, "")
		if i := slices.IndexFunc(reasons, func(e Event) bool { return e.Message != "" }); i >= 0 {
			condition = reasons[i].Reason.Condition(kind, unusual, reasons[i].Message)
		}
		s.Conditions = append(s.Conditions, condition)
	}
	const yes, no = metav1.ConditionTrue, metav1.ConditionFalse
	rolling := []Event{{fleet.ChangingProfiles, p.Profiles}, {fleet.UpdatingPods, display.Some(updating, 3)}}
	add(fleet.ConditionReady, yes, no, slices.Concat(p.Halted, p.Pending, rolling)...)
	if len(p.Halted) > 0 {
		add(fleet.ConditionStalled, no, yes, p.Halted...)
	}
	add(fleet.ConditionHealthy, yes, no, notReady)
	add(fleet.ConditionProgressing, no, yes, slices.Concat([]Event{first(fleet.UpgradingDriver, p.Upgrading)}, rolling, []Event{p.waitingToUpgrade()})...)
	add(fleet.ConditionDegraded, no, yes, append(slices.Clone(p.Stuck), broken)...)
	add(fleet.ConditionMigrating, no, yes, first(fleet.MovingNodes, p.Moving), waiting(p.WaitingToMove))
	if migrating := &s.Conditions[len(s.Conditions)-1]; migrating.Status == no && p.LastStep != "" {
		*migrating = fleet.DevicePluginEnabled.Condition(fleet.ConditionMigrating, no, p.LastStep)
	}
	return s
}

func (p Progress) waitingToUpgrade() Event {
	e := waiting(p.WaitingToUpgrade)
	if e.Message != "" && len(p.Unavailable) > 0 {
		e.Message += "; nodes without a usable GPU, and upgraded nodes that do not report, count against upgrade.maxUnavailable: " +
			display.Some(p.Unavailable, 3) + "; repair or delete them, or raise that limit"
	}
	return e
}

func first(reason fleet.Reason, underWay []string) Event {
	switch len(underWay) {
	case 0:
		return Event{}
	case 1:
		return Event{reason, underWay[0]}
	}
	return Event{reason, fmt.Sprintf("%s; %d nodes are under way", underWay[0], len(underWay))}
}

func waiting(nodes []string) Event {
	if len(nodes) == 0 {
		return Event{}
	}
	return Event{fleet.NodesWaiting, "paused, not ready or busy: " + display.Some(nodes, 3)}
}
