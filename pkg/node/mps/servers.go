package mps

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/util/dirwatch"
)

// followServers links the file of each new server into the claims' directories, until stop is called.
//
// A client opens that file milliseconds after its creation, so fanotify makes the server wait for the
// links. Where the kernel refuses that, the links follow the creation. A client that comes too early
// then fails with a CUDA error, and succeeds when it tries again.
func (f folder) followServers(ctx context.Context) (stop func(), _ error) {
	logger := klog.FromContext(ctx)
	link := func() {
		if err := f.linkServerFiles(); err != nil {
			logger.Error(err, "CUDA may fail to start under MPS, because a claim lacks the server's shared memory")
		}
	}

	var following sync.WaitGroup
	opens, err := watchOpens(f.server())
	if err == nil {
		following.Go(func() { allowOpens(logger, opens, link) })
		return func() {
			_ = opens.Close() // Nothing was written that could be lost.
			following.Wait()
		}, nil
	}

	logger.V(2).Info("MPS servers do not wait for the links to their shared memory", "reason", err)
	watch, err := dirwatch.Start(ctx, f.server())
	if err != nil {
		return nil, fmt.Errorf("watch the shared memory of MPS: %w", err)
	}
	stopped := make(chan struct{})
	following.Go(func() {
		defer watch.Close() //nolint:errcheck // Nothing is lost if a watch does not close.
		for {
			select {
			case <-stopped:
				return
			case <-watch.Events:
			case <-watch.Errors: //nolint:errcheck // Events were lost, and the next step reads the folder.
			}
			link()
		}
	})
	return func() {
		close(stopped)
		following.Wait()
	}, nil
}

// watchOpens returns a fanotify group, for whose answer each open of a file in the directory waits.
func watchOpens(dir string) (*os.File, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC)
	if err != nil {
		return nil, err
	}

	group := os.NewFile(uintptr(fd), "fanotify")
	if err := unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_OPEN_PERM|unix.FAN_EVENT_ON_CHILD, unix.AT_FDCWD, dir); err != nil {
		return nil, errors.Join(err, group.Close())
	}
	return group, nil
}

// allowOpens allows each open until the group is closed, and first calls link if it is that of a server's file.
func allowOpens(logger klog.Logger, group *os.File, link func()) {
	for {
		var event unix.FanotifyEventMetadata
		err := binary.Read(group, binary.NativeEndian, &event)
		if errors.Is(err, os.ErrClosed) {
			return
		}
		if err != nil {
			// The kernel has denied that one open, and later ones still wait for an answer.
			logger.Error(err, "A file in the shared memory of MPS could not be opened")
			continue
		}

		path, err := os.Readlink(fmt.Sprint("/proc/self/fd/", event.Fd))
		if err != nil || strings.HasPrefix(filepath.Base(path), serverFiles) {
			link()
		}

		answer := unix.FanotifyResponse{Fd: event.Fd, Response: unix.FAN_ALLOW}
		if err := errors.Join(binary.Write(group, binary.NativeEndian, answer), unix.Close(int(event.Fd))); err != nil {
			logger.Error(err, "An open of a file in the shared memory of MPS was not answered")
		}
	}
}
