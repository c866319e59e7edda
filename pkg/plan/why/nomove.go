package why

import "apportion.dev/apportion/pkg/plan/room"

// NoMove is a clause about a pending pod that says why no pods are to be moved for it.
func NoMove(r *room.Reason) string {
	switch r.Kind {
	case room.FitsAlready:
		return "it fits on " + r.Node + " already"
	case room.Ending:
		return "pods that are terminating on " + r.Node + " will make room"
	case room.Unschedulable:
		return r.Problem
	case room.NoNode:
		return "it would fit on no node even if all pods there were gone"
	case room.LimitReached:
		return "the search reached its limit"
	}
	return reasonText(r)
}
