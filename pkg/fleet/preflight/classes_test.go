package preflight

import (
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func TestNVIDIAsComputeDomainsAreNoted(t *testing.T) {
	for class, want := range map[string]bool{"compute-domain-default-channel.nvidia.com": true, "channel.apportion.dev": false} {
		s, o := state{}.snapshot(t)
		s.Classes = append(s.Classes, resourceapi.DeviceClass{Name: class})
		noted := slices.ContainsFunc(Check(s, o).Findings, func(f Finding) bool {
			return f.Severity == Note && strings.Contains(f.Remedy, "computeDomains.enabled")
		})
		if noted != want {
			t.Errorf("with the class %s: noted is %t", class, noted)
		}
	}
}
