//go:build linux && cgo

package inventory

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"apportion.dev/apportion/pkg/gpu/release"
)

// The file's own time is that of the real clock, so the test removes the file and sees whether it returns.
func TestAPauseIsRenewedFor35SecondsAtMost(t *testing.T) {
	folder := release.Folder(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		err := WhilePaused(t.Context(), folder, func(bool) error {
			// A pause expires after ten seconds.
			for at := 9 * time.Second; at < time.Minute; at += 9 * time.Second {
				if err := folder.Resume(); err != nil {
					return err
				}
				time.Sleep(9 * time.Second)
				synctest.Wait()

				_, err := os.Stat(filepath.Join(string(folder), "pause"))
				if renewed := err == nil; renewed != (at <= 36*time.Second) {
					t.Errorf("in the nine seconds before %s, the pause was renewed: %t", at, renewed)
				}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
