package release

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"apportion.dev/apportion/pkg/util/atomicfile"
)

// pauseFile is in the folder during a pause. It is empty: its time is when the pause began.
const pauseFile = "pause"

// maxPause is how long a pause lasts if the process that began it does not end it.
const maxPause = 10 * time.Second

// Pause asks the programs that only watch the GPUs to close NVML for a moment, because an open
// client may block a change of MIG. Unlike a [Request], it keeps nobody from opening NVML, and
// does not change what the node offers. [Free] says when they have let go. The pause ends with
// [Folder.Resume], or ten seconds after the last call of Pause.
func (f Folder) Pause() error {
	if err := atomicfile.WriteVolatile(f.pauseFile(), nil, 0o644); err != nil {
		return fmt.Errorf("pause monitoring: %w", err)
	}
	return nil
}

// Resume ends the pause. It is not an error if there is none.
func (f Folder) Resume() error {
	if err := os.Remove(f.pauseFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("resume monitoring: %w", err)
	}
	return nil
}

func (f Folder) pauseFile() string { return filepath.Join(string(f), pauseFile) }

// Paused says whether there is a pause now.
func (f Folder) Paused() bool { return f.pauseLeft() > 0 }

// pauseLeft is how long the pause lasts at most. One that cannot be read stops nobody, nor does
// one that seems to lie ahead because the clock was set back.
func (f Folder) pauseLeft() time.Duration {
	if f == "" {
		return 0
	}
	info, err := os.Stat(f.pauseFile())
	if err != nil {
		return 0
	}
	age := time.Since(info.ModTime())
	if age < -time.Second {
		return 0
	}
	return maxPause - age
}

// AwaitResume returns when the pause is over, at once if there is none, or when ctx ends.
func (f Folder) AwaitResume(ctx context.Context) {
	// The pause may have been renewed meanwhile.
	for left := f.pauseLeft(); left > 0 && ctx.Err() == nil; left = f.pauseLeft() {
		waiting, cancel := context.WithTimeout(ctx, left)
		f.Follow(waiting, func() {
			if !f.Paused() {
				cancel()
			}
		})
		<-waiting.Done() // Follow returns early if it cannot watch the folder.
		cancel()
	}
}
