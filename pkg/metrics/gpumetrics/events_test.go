package gpumetrics

import (
	"strings"
	"testing"
)

func TestNewerXIDsHaveAMeaning(t *testing.T) {
	for code, want := range map[float64]string{145: "NVLink", 149: "NVLink", 159: "CHI", 172: "SRAM", 182: "PCIe", 999: "unknown error"} {
		if got := meaningOfXID(code); !strings.Contains(got, want) {
			t.Errorf("Xid %v means %q, want something with %q", code, got, want)
		}
	}
}
