package follow

import (
	"maps"
	"slices"
	"time"

	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// keepHealth adds effects to save the GPUs' health where that is worthwhile, and to look at it
// again when time changes it.
func (s State) keepHealth(effects []Effect) (State, []Effect) {
	save := SaveHealth{Records: map[string]health.Record{}}
	saved := map[string]health.Record{}
	var due time.Time
	for uuid, record := range s.view.Health {
		saved[uuid] = record
		if was, known := s.saved[uuid]; known && !record.Differs(was) {
			saved[uuid] = was
		} else {
			save.Records[uuid] = record
		}
		// No reading changes the health while the driver is being changed.
		if at := record.Due(); !at.IsZero() && !inventory.IsRepeated(s.view.Node) && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	for _, uuid := range slices.Sorted(maps.Keys(s.saved)) {
		if _, known := saved[uuid]; !known {
			save.Forgotten = append(save.Forgotten, uuid)
		}
	}
	s.saved = saved
	if len(save.Records) > 0 || len(save.Forgotten) > 0 {
		effects = append(effects, save)
	}
	if !due.Equal(s.due) {
		s.due = due
		effects = append(effects, LookAgain{At: due})
	}
	return s, effects
}

// answersAgain says whether a GPU that could not be used can be now. Claims that ended meanwhile may
// have left something on it.
func (v View) answersAgain(gpu inventory.GPU) bool {
	return gpu.Problem == "" && slices.ContainsFunc(v.Node.GPUs, func(before inventory.GPU) bool {
		return before.UUID == gpu.UUID && before.Problem != ""
	})
}

// missesGPUIn says whether a reading lacks a GPU of the view. That needs a second reading: this one may
// be older than the view, or NVML may have renumbered its GPUs while it was made.
func (v View) missesGPUIn(node inventory.Node) bool {
	return inventory.DriverUsable(node) && slices.ContainsFunc(v.Node.GPUs, func(before inventory.GPU) bool {
		return !slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool { return gpu.UUID == before.UUID || gpu.PCIBusID == before.PCIBusID })
	})
}
