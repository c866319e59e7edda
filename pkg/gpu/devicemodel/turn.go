package devicemodel

import "maps"

// CapacityTurn lets kube-scheduler count the pods that spread. A GPU has it if it is shared by memory,
// or under [Policy.Spread]. Such a pod asks for 8 of it, or else for 4, 2, 1 or none, so it joins a GPU
// only when no GPU has fewer such pods. Other claims take none. It is no part of a share's size.
const CapacityTurn = "turn"

// allTurns has room for one request of each size.
const allTurns = 8 + 4 + 2 + 1

// WithoutTurn returns amounts of a device's capacities without [CapacityTurn]. It does not change its
// argument, and may return it.
func WithoutTurn[Name ~string, Amount any](amounts map[Name]Amount) map[Name]Amount {
	if _, has := amounts[CapacityTurn]; !has {
		return amounts
	}

	amounts = maps.Clone(amounts)
	delete(amounts, CapacityTurn)
	return amounts
}
