package assume

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// TypesIn returns the types that a cluster with nodes in some clouds can get, for a user who has named
// none. The types of a NodePool, and those that are in no cloud, come from the user's files.
func TypesIn(clouds map[string]bool, types []*simulate.InstanceType) []*simulate.InstanceType {
	return slices.DeleteFunc(slices.Clone(types), func(it *simulate.InstanceType) bool {
		return it.Cloud != "" && it.Pool == nil && !clouds[it.Cloud]
	})
}
