package solver

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
)

// An attribute may have a list of values. matchAttribute then needs one value that all devices have, and
// distinctAttribute no value that two of them have. Kubernetes 1.37 has lists behind a feature gate, but
// stores none without it, so they are compared under all rules.

// valueOfList is a single value for a list of one, with which the search prunes as usual.
func valueOfList(a *resourceapi.DeviceAttribute) value {
	var all []value
	for i := range a.StringValues {
		all = append(all, valueOf(&resourceapi.DeviceAttribute{StringValue: &a.StringValues[i]}))
	}
	for i := range a.IntValues {
		all = append(all, valueOf(&resourceapi.DeviceAttribute{IntValue: &a.IntValues[i]}))
	}
	for i := range a.BoolValues {
		all = append(all, valueOf(&resourceapi.DeviceAttribute{BoolValue: &a.BoolValues[i]}))
	}
	for i := range a.VersionValues {
		all = append(all, valueOf(&resourceapi.DeviceAttribute{VersionValue: &a.VersionValues[i]}))
	}
	switch len(all) {
	case 0:
		return value{kind: unknown}
	case 1:
		return all[0]
	}
	return value{kind: listValue, list: &all}
}

// noteList records the numbers of the values in a list that has got a number.
func (s *state) noteList(pool, number int32, list []value) {
	if s.lists == nil {
		s.lists = map[int32][]int32{}
	}
	for _, v := range list {
		if n := s.valueNumber(pool, v); !slices.Contains(s.lists[number], n) {
			s.lists[number] = append(s.lists[number], n)
		}
	}
}

// members are the single values that a number stands for.
func (s *state) members(number int32) []int32 {
	if list := s.lists[number]; list != nil {
		return list
	}
	return []int32{number}
}

// allowsAmongLists is [state.allows] where a value may be a list.
func (s *state) allowsAmongLists(distinct bool, v int32, has []int32) bool {
	return slices.ContainsFunc(s.members(v), func(member int32) bool {
		if distinct {
			return slices.ContainsFunc(has, func(other int32) bool { return slices.Contains(s.members(other), member) })
		}
		return !slices.ContainsFunc(has, func(other int32) bool { return !slices.Contains(s.members(other), member) })
	}) != distinct
}

// comparesLists says whether a constraint may come across a list. Devices with different values can then
// match, which the rules for pruning do not allow for.
func (s *search) comparesLists() bool {
	for a := range s.claims.alternatives() {
		for _, constraint := range a.constraints {
			for _, c := range s.plan.prospects[a.number].candidates {
				if v := s.valueOf(c.ref, s.claims.constraints[constraint].attribute); s.lists[v] != nil {
					return true
				}
			}
		}
	}
	return false
}
