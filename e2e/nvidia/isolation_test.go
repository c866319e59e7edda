package nvidia

import (
	"net"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func leadsOutside(link net.Interface) bool {
	return link.Flags&net.FlagUp != 0 && link.Flags&net.FlagLoopback == 0
}

func TestNVIDIAsCodeCannotChangeThisMachine(t *testing.T) {
	forEachDriver(t, func(t *testing.T, _ driver) {
		entries, err := os.ReadDir("/dev")
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		if want := []string{"fd", "full", "null", "random", "shm", "tty", "urandom", "zero"}; !slices.Equal(names, want) {
			t.Errorf("/dev has %v, want %v", names, want)
		}
		// The default paths of our programs are below these.
		for _, dir := range []string{"/run", "/var/run", "/var/lib"} {
			if entries, err := os.ReadDir(dir); len(entries) > 0 || err != nil {
				t.Errorf("%s is not private: it has %v, %v", dir, entries, err)
			}
		}
		if links, err := net.Interfaces(); err != nil || slices.ContainsFunc(links, leadsOutside) {
			t.Errorf("the network is not private: it has %v, %v", links, err)
		}
		if has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_MODULE, 0, 0, 0); has != 0 || err != nil {
			t.Errorf("programs may load kernel modules: %d, %v", has, err)
		}
	})
}
