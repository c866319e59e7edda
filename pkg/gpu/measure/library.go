package measure

import (
	"errors"
	"fmt"

	"apportion.dev/apportion/pkg/util/display"
)

// slackBytes is by how much two counts of a process's memory may differ: CUDA keeps some blocks for
// later allocations, and the NVIDIA driver allocates some on the process's behalf.
const slackBytes = 64 << 20

// CheckLibrary fails unless the report shows a GPU of the share's size, which has as much free after
// many allocations as before them. The total may lack the share's part of what the NVIDIA driver keeps,
// which is a few percent on a physical GPU, and more on a small virtual one.
func (r *Report) CheckLibrary(shareBytes uint64) error {
	switch {
	case r.Context == nil || r.Free == nil:
		return errors.New("the report lacks the free memory")
	case r.Context.TotalBytes > shareBytes || r.Context.TotalBytes < shareBytes/5*4:
		return fmt.Errorf("CUDA reports a total of %s for a share of %s", display.MiB(r.Context.TotalBytes), display.MiB(shareBytes))
	case r.Free.After+slackBytes < r.Free.Before:
		return fmt.Errorf("%s were free before many allocations, and only %s after they were freed", display.MiB(r.Free.Before), display.MiB(r.Free.After))
	}
	return nil
}

// CheckCount fails unless the memory library counts about as many bytes for the process as NVML does
// outside the container. It says what each counts. The report must have passed [Report.CheckLibrary].
func (r *Report) CheckCount(nvmlBytes uint64) (string, error) {
	counted := r.Context.TotalBytes - r.Free.Last
	both := fmt.Sprintf("the library counts %s, and NVML %s", display.MiB(counted), display.MiB(nvmlBytes))
	if max(counted, nvmlBytes)-min(counted, nvmlBytes) > slackBytes {
		return "", errors.New(both)
	}
	return both, nil
}
