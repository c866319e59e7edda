package why

import (
	"cmp"

	"apportion.dev/apportion/pkg/plan/room"
)

// NoEviction says in a clause why evicting pods would make no room. It names only pods of the
// namespaces that the reader sees.
func NoEviction(r *room.Reason, sees func(namespace string) bool) string {
	if r.Kind == room.LimitReached {
		return "the search for pods to evict reached its limit"
	}
	if r.Kind == room.NoNode {
		return "it would not fit even on an empty node"
	}
	return cmp.Or(reasonText(reasonFor(r, sees)), r.Problem, "no node can take it")
}
