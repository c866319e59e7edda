//go:build linux

package kernellog

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Reader follows a log. Its methods may be called concurrently, and never wait for a line.
type Reader struct {
	// Path returns the path of /dev/kmsg. It is asked until the log could be opened. With nil, nothing is read.
	Path func() string

	mu     sync.Mutex
	file   descriptor
	lines  *bufio.Reader
	parsed parser
}

// Read takes the lines that have been added, and returns the whole result. It also reports whether they
// have an error for the first time.
func (r *Reader) Read() (_ Log, hasNewError bool) {
	if r.Path == nil {
		return Log{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.lines == nil {
		path := r.Path()
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return Log{Problem: fmt.Sprintf("open %s: %v", path, err)}, false
		}
		r.file = descriptor(fd)
		// The kernel refuses a buffer that is smaller than its next line.
		r.lines = bufio.NewReaderSize(r.file, 16<<10)
	}

	for {
		line, err := r.lines.ReadString('\n')
		switch {
		case err == nil:
			hasNewError = r.parsed.add(line) || hasNewError
		case errors.Is(err, unix.EPIPE): // Lines were overwritten, which the number of the next one shows.
		case errors.Is(err, io.EOF), errors.Is(err, unix.EAGAIN):
			log := r.parsed.Log
			log.Readable = true
			log.XIDs = slices.Clone(log.XIDs)
			return log, hasNewError
		default:
			return Log{Problem: fmt.Sprintf("read %s: %v", r.Path(), err)}, false
		}
	}
}

// Close closes the log. A later Read begins again with its oldest line.
func (r *Reader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lines == nil {
		return nil
	}
	r.lines = nil
	r.parsed = parser{}
	return unix.Close(int(r.file))
}

// descriptor is read directly, because an os.File would wait for the next line.
type descriptor int

func (d descriptor) Read(buffer []byte) (int, error) {
	n, err := unix.Read(int(d), buffer)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return max(n, 0), err
}
