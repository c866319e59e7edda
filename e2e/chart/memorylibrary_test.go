package chart

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOnlyItsOwnValueTurnsOffTheMemoryLibrary(t *testing.T) {
	for values, want := range map[string][]string{
		"":                                nil,
		"memoryLibrary: {enabled: false}": {"--memory-library-path="},
		"webhook: {enabled: false}":       nil,
		// The plugin itself says in each claim's status that it cannot read pods.
		"{ownership: {enabled: false}, exporter: {enabled: false}}": nil,
	} {
		var got []string
		for _, arg := range container(t, values, "plugin").Args {
			if strings.HasPrefix(arg, "--memory-library") {
				got = append(got, arg)
			}
		}

		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the plugin's flags with %q (-want +got):\n%s", values, diff)
		}
	}
}

func TestTheValuesOfHAMiCoreAreRefused(t *testing.T) {
	for _, values := range []string{
		"memoryLibrary: {enabled: true, image: example.com/hami, path: /libvgpu.so}",
		"memoryLibrary: {image: example.com/hami}",
		"memoryLibrary: {enabled: false, path: /libvgpu.so}",
		"{memoryLibrary: {image: example.com/hami}, operator: {enabled: true}}",
	} {
		_, err := Render(chartDir, release, parseValues(t, values))
		if err == nil || !strings.Contains(err.Error(), "memoryLibrary.image and memoryLibrary.path: remove both") {
			t.Errorf("%s: error %v, want one that says what to remove", values, err)
		}
	}
}

// A copy of the values.yaml of 0.15.0 has these empty strings.
func TestEmptyValuesOfHAMiCoreChangeNothing(t *testing.T) {
	got := mustRender(t, release, `memoryLibrary: {image: "", path: ""}`)
	if !bytes.Equal(got, mustRender(t, release, "")) {
		t.Error("the manifests differ from the default ones")
	}
}
