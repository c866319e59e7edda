package mps

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// A daemon and its server write to their logs for as long as they run, and never start a new one.
// maxLog is how many bytes a log may take on the disk, and keptLog how many are kept when it
// exceeds that.
const (
	maxLog  = 16 << 20
	keptLog = 4 << 20
)

// trimLog frees the disk space at the beginning of an oversized log. The file keeps its length,
// because the program goes on writing at its end.
func trimLog(path string) error {
	// A server that runs as another user may write into the folder.
	file, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("log of MPS: %w", err)
	}
	defer file.Close()
	const blockSize = 512 // The unit of st_blocks, whatever the file system's block size.
	var stat unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &stat); err != nil {
		return fmt.Errorf("log of MPS %s: %w", path, err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Blocks*blockSize <= maxLog {
		return nil
	}
	if err := unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, stat.Size-keptLog); err != nil {
		return fmt.Errorf("free the beginning of the log of MPS %s: %w", path, err)
	}
	return nil
}

// endOfLog reads the end of a log, whose beginning may be gone.
func endOfLog(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(file, max(size-tailSize, 0), tailSize))
}
