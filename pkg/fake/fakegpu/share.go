package fakegpu

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/protocol/sharefile"
)

// processRoot is the root directory of this process, and so of its container.
var processRoot = os.DirFS("/")

// share is what this process's container may use of a device. The memory library sits between NVIDIA's
// libraries and their kernel module, and a fake GPU has neither. So the fake reads the library's files itself.
type share struct {
	// name is the same in all processes that count together.
	name string
	// bytes is 0 for no limit.
	bytes uint64
	// mayBurst is true if less than that is reserved.
	mayBurst bool
}

// share returns that of the GPU, or of one of its GPU instances. Like the library, it has no limit if the
// files cannot be read, and processes count together if they have the same shares of the device.
func (v gpuView) share(instance *int) share {
	limit, err := sharefile.Limit(processRoot, v.uuid, instance)
	if err != nil || limit == 0 || v.state.LimitsNotEnforced {
		return share{}
	}

	files, err := fs.Glob(processRoot, strings.TrimPrefix(sharefile.DeviceDir(v.uuid, instance), "/")+"/*")
	if err != nil {
		return share{}
	}
	isMark := func(file string) bool { return path.Base(file) == sharefile.BurstMark }
	return share{name: strings.Join(files, " "), bytes: uint64(limit), mayBurst: slices.ContainsFunc(files, isMark)}
}

// within lowers a device's memory to what the processes of a share see of it.
func (v gpuView) within(s share, memory nvml.Memory_v2) nvml.Memory_v2 {
	if s.bytes == 0 {
		return memory
	}

	left := s.bytes
	for _, a := range v.alive() {
		if a.Share == s.name {
			left -= min(left, a.Bytes)
		}
	}

	total := min(memory.Total, s.bytes)
	usable := min(memory.Total-memory.Reserved, s.bytes)
	free := min(usable, left)
	if s.mayBurst {
		free = min(memory.Free, left)
	}
	return nvml.Memory_v2{Total: total, Reserved: total - usable, Used: usable - free, Free: free}
}
