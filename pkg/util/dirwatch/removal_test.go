package dirwatch

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyARemovedFileEndsTheWait(t *testing.T) {
	for _, removes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			if removes {
				time.AfterFunc(time.Second, func() { _ = os.Remove(dir) })
			}
			if got := AwaitRemoval(ctx, dir); got != removes {
				t.Errorf("the file was removed: %t, but got %t", removes, got)
			}
		})
	}
}
