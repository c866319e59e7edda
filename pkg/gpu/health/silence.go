package health

import (
	"slices"
	"time"
)

// lostAfter is the least time for which calls must fail, with codes that do not say that the GPU is
// lost, until it counts as lost. The inventory must also have stopped retrying.
const lostAfter = 20 * time.Second

// problem is why the GPU cannot be used or read, in the words of [inventory.GPU].
func (r Record) problem(f Facts, now time.Time) finding {
	switch gpu := f.GPU; {
	case gpu.Problem == "":
		return finding{causeProblem, None, ""}
	case gpu.NeedsReset:
		return finding{causeProblem, Reset, gpu.Problem}
	case gpu.Retrying && actionIn(r.Causes, causeProblem) == Reset:
		return finding{causeProblem, Reset, gpu.Problem} // NVML's last word stands until the GPU is lost.
	case r.mayAnswerAgain(f, now):
		return finding{causeProblem, Unknown, gpu.Problem}
	}
	return finding{causeProblem, Lost, f.GPU.Problem}
}

// mayAnswerAgain says whether a GPU's problem may be a passing one. One that was lost in this boot stays
// lost until it answers.
func (r Record) mayAnswerAgain(f Facts, now time.Time) bool {
	if !f.GPU.Unconfirmed {
		return false
	}
	for _, c := range r.Causes {
		if c.Action == None || c.BootID != f.BootID {
			continue
		}
		if c.Name == causeAbsent {
			return false
		}
		if c.Name == causeProblem {
			return c.isPassing() && (f.GPU.Retrying || (!now.Before(c.First) && now.Sub(c.First) < lostAfter))
		}
	}
	return true
}

// failedJustNow says whether a GPU's passing problem is younger than lostAfter. If NVML leaves such a GPU
// out, readings can follow each other too quickly to prove that it is gone.
func (r Record) failedJustNow(f Facts, now time.Time) bool {
	return slices.ContainsFunc(r.Causes, func(c Cause) bool {
		return c.isPassing() && c.BootID == f.BootID && !now.Before(c.First) && now.Sub(c.First) < lostAfter
	})
}

// noteSilence sets [Cause.Silent] after the findings were taken. A loss that NVML or the kernel has
// reported stays one, even if the GPU is only silent afterwards.
func (r *Record) noteSilence(f Facts, before []Cause) {
	for i := range r.Causes {
		c := &r.Causes[i]
		switch {
		case c.Action != Lost:
			c.Silent = false
		case f.DriverProblem != "": // Nothing was learned.
		case c.Name == causeAbsent:
			c.Silent = slices.Contains(f.leftOut, r.PCIBusID) && !slices.ContainsFunc(before, Cause.endsWithReset)
		case c.Name == causeProblem && f.GPU != nil:
			c.Silent = f.GPU.Unconfirmed && !slices.ContainsFunc(before, Cause.endsWithReset)
		}
	}
}

// endsWithReset says whether a GPU that answers again after this cause must have been reset.
func (c Cause) endsWithReset() bool {
	return (c.Name == causeAbsent || c.Name == causeProblem) && c.Action != None && !c.isPassing() && !c.Silent
}

// isPassing says whether the cause is a GPU that does not answer, but does not count as lost yet.
func (c Cause) isPassing() bool { return c.Name == causeProblem && c.Action == Unknown }
