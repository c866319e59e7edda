package try

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/measure"
	"apportion.dev/apportion/pkg/try/host"
)

// limited is the report of a share of 2048 MiB, of which a context takes 300 and an allocation 768.
func limited() *measure.Report {
	return &measure.Report{
		Context:     &measure.Context{TotalBytes: 2048 << 20},
		Free:        &measure.Free{Before: 1748 << 20, After: 1748 << 20, Last: 980 << 20},
		Allocations: []measure.Allocation{{}, {Error: &measure.Error{Code: measure.OutOfMemory}}},
	}
}

func TestTheLibraryPassesOnlyIfItLimitsTheShare(t *testing.T) {
	for want, edit := range map[string]func(*measure.Report){
		"sees a GPU of 2048 MiB":  func(*measure.Report) {},
		"sees a GPU of 1988 MiB":  func(r *measure.Report) { r.Context.TotalBytes = 1988 << 20 },
		"a total of 1024 MiB":     func(r *measure.Report) { r.Context.TotalBytes = 1024 << 20 },
		"a total of 24000 MiB":    func(r *measure.Report) { r.Context.TotalBytes = 24000 << 20 },
		"only 1331 MiB after":     func(r *measure.Report) { r.Free.After -= 417 << 20 },
		"of 2048 MiB was refused": func(r *measure.Report) { r.Allocations[0] = r.Allocations[1] },
		"is not enforced":         func(r *measure.Report) { r.Allocations[1].Error = nil },
		"not for lack of memory":  func(r *measure.Report) { r.Allocations[1].Error.Code = measure.Unknown },
		"lacks the free memory":   func(r *measure.Report) { r.Free = nil },
		"tried 0 allocations":     func(r *measure.Report) { r.Allocations = nil },
	} {
		report := limited()
		edit(report)
		said, err := judgeLimit(report)
		if got := fmt.Sprint(said, err); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTheLibrarysCountIsComparedWithTheProgramsOwn(t *testing.T) {
	for name, test := range map[string]struct {
		during host.Processes
		want   outcome
	}{
		"they agree":          {host.Processes{1: 5 << 30, 2: 1070 << 20}, passed},
		"they differ":         {host.Processes{1: 1068 << 20, 2: 768 << 20}, failed},
		"it is hidden":        {host.Processes{1: 5 << 30}, notRun},
		"it has no figure":    {host.Processes{2: 0}, notRun},
		"another came too":    {host.Processes{2: 1068 << 20, 3: 1 << 20}, notRun},
		"the older one ended": {host.Processes{2: 1068 << 20}, passed},
	} {
		both := &together{before: host.Processes{1: 5 << 30}, during: test.during}
		r := &report{counts: map[outcome]int{}}
		r.step(t.Context(), stepCount, func(context.Context) (string, error) { return both.compareCounts(limited()) })
		if r.counts[test.want] != 1 {
			t.Errorf("%s: got %s, want %s", name, &r.summary, test.want)
		}
	}
}
