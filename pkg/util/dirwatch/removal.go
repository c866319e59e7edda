package dirwatch

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// AwaitRemoval reports whether a file was removed before ctx ended. It polls, because the file's directory
// changes far more often.
func AwaitRemoval(ctx context.Context, file string) bool {
	return wait.PollUntilContextCancel(ctx, 5*time.Second, false, func(context.Context) (bool, error) {
		_, err := os.Stat(file)
		return errors.Is(err, fs.ErrNotExist), nil
	}) == nil
}
