//go:build linux

package kernellog

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// printInKernel has the kernel itself write a line that begins with a text, as the prefix of a logged packet.
func printInKernel(t *testing.T, text string) {
	t.Helper()
	rules := fmt.Sprintf("flush ruleset; table ip t { chain c { type filter hook output priority 0; udp dport 9 log prefix %q; }; }", text)
	if output, err := exec.CommandContext(t.Context(), "nft", rules).CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, output)
	}

	packets, err := new(net.Dialer).DialContext(t.Context(), "udp", "127.0.0.1:9")
	must(t, err)
	_, err = packets.Write([]byte{0})
	must(t, err)
	must(t, packets.Close())
}

func TestTheRealKernelsLog(t *testing.T) {
	if options, err := os.ReadFile("/proc/cmdline"); err != nil || !strings.Contains(string(options), "apportion.test-vfio") {
		t.Skip("this writes to the kernel's log, so it runs only in the guest of make test-vfio")
	}
	const xid = "NVRM: Xid (PCI:0000:18:00): %d, "
	write := func(line string) { must(t, os.WriteFile("/dev/kmsg", []byte(line+"\n"), 0)) }
	want := func(r *Reader, hasGap bool, codes ...int) Log {
		t.Helper()
		log, _ := r.Read()
		var got []int
		for _, x := range log.XIDs {
			got = append(got, x.Code)
		}
		if !log.Readable || !slices.Equal(got, codes) || (log.CompleteFrom > 0) != hasGap {
			t.Fatalf("got %+v, want the errors %v and a gap: %t", log, codes, hasGap)
		}
		return log
	}

	r := &Reader{Path: func() string { return "/dev/kmsg" }}
	printInKernel(t, fmt.Sprintf(xid, 79))
	printInKernel(t, "NVRM: loading NVIDIA UNIX ")
	printInKernel(t, fmt.Sprintf(xid, 119))
	want(r, false, 119)

	t.Log("not even root can pass a line off as the kernel's")
	write("<4>" + fmt.Sprintf(xid, 46))
	printInKernel(t, fmt.Sprintf(xid, 140))
	before := want(r, false, 119, 140)

	t.Log("the next process finds the same lines")
	must(t, r.Close())
	if after := want(r, false, 119, 140); !slices.Equal(before.XIDs, after.XIDs) {
		t.Errorf("got %+v, and then %+v", before, after)
	}

	t.Log("the kernel overwrites unread lines")
	printInKernel(t, fmt.Sprintf(xid, 62))
	for range 1000 {
		write("<7>" + strings.Repeat("x", 900))
	}
	printInKernel(t, fmt.Sprintf(xid, 120))
	want(r, true, 119, 140, 120)
	must(t, r.Close())
}
