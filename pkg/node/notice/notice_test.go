package notice

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestOnlyAHostProcessThatReachesIntoSharesIsReported(t *testing.T) {
	for _, test := range []struct {
		bytes, host int64
		want        int
	}{{15, 14, 1}, {15, 13, 0}, {0, 14, 0}} {
		if got := Of(Device{Holders: []Holder{{Pod: &corev1.Pod{}}}, Bytes: test.bytes, SharedBytes: 2, HostBytes: test.host}); len(got) != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

// A T4 has 15360 MiB, of which the NVIDIA driver keeps 448.
func TestADesktopCannotUseWhatTheDriverKeeps(t *testing.T) {
	for _, test := range []struct {
		shares, desktop int64
		want            int
	}{{14848, 500, 1}, {14848, 64, 0}, {15360, 0, 0}} {
		got := Of(Device{Holders: []Holder{{Pod: &corev1.Pod{}}}, Bytes: 15360, DriverBytes: 448, SharedBytes: test.shares, HostBytes: test.desktop})
		if len(got) != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
