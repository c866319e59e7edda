package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/wait"
)

// lock makes dir and keeps other programs from doing the same work, such as "builds etcd".
// The lock is on the folder itself, so it leaves nothing behind.
func lock(ctx context.Context, dir, work string, log io.Writer) (unlock func(), err error) {
	for {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
		folder, err := os.Open(dir)
		if err != nil {
			return nil, err
		}
		if err := flock(ctx, folder, work, log); err != nil {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), folder.Close())
		}
		// The folder may have been removed and made again while this call waited.
		held, err := folder.Stat()
		if err != nil {
			return nil, errors.Join(err, folder.Close())
		}
		if now, err := os.Stat(dir); err == nil && os.SameFile(held, now) {
			return func() { _ = folder.Close() }, nil
		}
		if err := folder.Close(); err != nil {
			return nil, err
		}
	}
}

// flock waits for an exclusive lock until the context ends. It polls, because the
// kernel's wait cannot be ended by a context.
func flock(ctx context.Context, file *os.File, work string, log io.Writer) error {
	told := false
	return wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(context.Context) (bool, error) {
		err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EINTR) {
			if !told {
				_, _ = fmt.Fprintf(log, "waiting for another program that %s\n", work)
				told = true
			}
			return false, nil
		}
		return err == nil, err
	})
}

func lockCluster(ctx context.Context, dir string, log io.Writer) (unlock func(), err error) {
	return lock(ctx, dir, "starts or stops the cluster in "+dir, log)
}

// lockMountPoints is one lock for all clusters of the host, as they share their mount points.
func lockMountPoints(ctx context.Context) (unlock func(), err error) {
	return lock(ctx, "/var/lib", "changes the mount points", io.Discard)
}
