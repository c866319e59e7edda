package dcgm

import (
	"maps"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedManifestLoadsWhole(t *testing.T) {
	made, err := parseManifest(string(samples.Read(t, "first/dcgm-manifest")))
	if err != nil || !maps.Equal(made, map[string]bool{"0": true, "3": true}) {
		t.Errorf("got %v, %v", made, err)
	}
}

func TestANewerManifestIsRefused(t *testing.T) {
	if _, err := parseManifest("version=2\n0\n"); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("got %v", err)
	}
}
