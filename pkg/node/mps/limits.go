package mps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"strconv"

	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// Limits are what a client process may use of a GPU; 0 is no limit.
//
// A daemon's limits hold also for a process that lacks its container's variables, such as one of an
// ssh session. Variables can only lower them, so a daemon has the highest limits of all the users
// that it has had.
type Limits struct {
	Percent     int   `json:"percent,omitempty"`
	PinnedBytes int64 `json:"pinnedBytes,omitempty"`
}

// AllMemory stands for no limit where an earlier one must be overridden. No GPU has that much.
const AllMemory int64 = 1 << 40

// Max returns limits that are as high as both.
func (l Limits) Max(other Limits) Limits {
	return Limits{higher(l.Percent, other.Percent), higher(l.PinnedBytes, other.PinnedBytes)}
}

func higher[N int | int64](a, b N) N {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}

// mebibytes is how MPS takes memory: rounded down, but not to 0.
func mebibytes(bytes int64) string { return fmt.Sprintf("%dM", max(bytes>>20, 1)) }

// query has the limits in a request. An older supervisor ignores it.
func (l Limits) query() string {
	return fmt.Sprintf("?percent=%d&pinnedBytes=%d", l.Percent, l.PinnedBytes)
}

func limitsOf(query url.Values) (Limits, error) {
	percent, percentErr := strconv.ParseUint(cmp.Or(query.Get("percent"), "0"), 10, 7)
	pinned, pinnedErr := strconv.ParseUint(cmp.Or(query.Get("pinnedBytes"), "0"), 10, 63)
	return Limits{int(percent), int64(pinned)}, errors.Join(percentErr, pinnedErr)
}

// limitsFile keeps a daemon's limits for the next supervisor, in the GPU's directory.
type limitsFile struct {
	stored.Header
	Limits
}

const limitsName = "limits.json"

// keptLimits are none if there is no file.
func (f folder) keptLimits() (Limits, error) {
	data, err := os.ReadFile(f.sub(limitsName))
	if errors.Is(err, fs.ErrNotExist) {
		return Limits{}, nil
	}
	var file limitsFile
	if err == nil {
		err = stored.Unmarshal(data, stored.First, &file)
	}
	if err != nil {
		return Limits{}, err
	}
	return file.Limits, nil
}

// applyLimits gives a daemon that answers the limits that its users need, unless it has them.
func (s *Supervisor) applyLimits(ctx context.Context, d *daemon) error {
	d.limiting.Lock()
	defer d.limiting.Unlock()
	s.mu.Lock()
	limits := d.limits
	s.mu.Unlock()
	if limits == d.applied {
		return nil
	}
	l := s.launcher(d.gpu)
	data, err := json.Marshal(limitsFile{stored.Header{Version: stored.First}, limits})
	if err == nil {
		err = atomicfile.Write(l.folder().sub(limitsName), data, 0o600)
	}
	if err == nil {
		err = l.setLimits(ctx, limits)
	}
	if err != nil {
		return fmt.Errorf("set the limits of the MPS daemon of GPU %s: %w", d.gpu, err)
	}
	d.applied = limits
	return nil
}

// setLimits sets the defaults, which count for servers that start later, and then the limits of the
// servers that run. The daemon's only GPU is device 0.
func (l launcher) setLimits(ctx context.Context, limits Limits) error {
	percent, memory := cmp.Or(limits.Percent, 100), mebibytes(cmp.Or(limits.PinnedBytes, AllMemory))
	_, err := l.tell(ctx, fmt.Sprintf("set_default_active_thread_percentage %d\nset_default_device_pinned_mem_limit 0 %s", percent, memory))
	if err != nil {
		return err
	}
	servers, err := l.processes(ctx, "get_server_list")
	for _, pid := range servers {
		_, failed := l.tell(ctx, fmt.Sprintf("set_active_thread_percentage %s %d\nset_device_pinned_mem_limit %[1]s 0 %[3]s", pid, percent, memory))
		err = errors.Join(err, failed)
	}
	return err
}
