package nvidia

import (
	"sync"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
	"apportion.dev/apportion/pkg/gpu/release"
)

// Events are fetched once a second, so most of a burst waits in the kernel, also when NVML is closed.
func TestNoXidOfABurstIsLost(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		library := inventory.OpenLibrary("", m.Root)
		library.Release = release.Folder(t.TempDir())
		nvmlcalls.Track(library)
		source := inventory.NewNVML(inventory.Options{Library: library})

		listening := make(chan struct{})
		var watching sync.WaitGroup
		t.Cleanup(watching.Wait)
		watching.Go(func() {
			first := sync.OnceFunc(func() { close(listening) })
			source.Watch(t.Context(), func(inventory.Node) { first() })
		})
		<-listening

		const each = 200
		codes := []int{13, 31}
		for range each {
			for gpu, code := range codes {
				m.sendXid(gpu, code)
			}
		}

		// Just after a fetch, the next one is a second away.
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond)))
		for gpu, code := range codes {
			m.sendXid(gpu, code)
		}
		noError(t, library.Release.Pause())
		noError(t, release.Free(t.Context(), string(library.Release)))
		noError(t, library.Release.Resume())

		node, err := source.Snapshot(t.Context())
		noError(t, err)
		for gpu, code := range codes {
			if xids := node.GPUs[gpu].XIDs; len(xids) != 1 || xids[0].Code != code || xids[0].Count != each+1 {
				t.Errorf("GPU %d has the Xids %+v, want %d times %d", gpu, xids, each+1, code)
			}
		}
	})
}
