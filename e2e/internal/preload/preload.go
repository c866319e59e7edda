// Package preload builds the tests' stand-in for HAMi-core.
package preload

import (
	_ "embed"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

//go:embed testdata/limit.c
var source string

// Library returns the path of a new libvgpu.so.
func Library(t *testing.T) string { return Compile(t, "libvgpu.so", source, "gcc", "-shared", "-fPIC") }

// Compile returns the path of a file that a C compiler has made from a text.
func Compile(t *testing.T, name, text, compiler string, flags ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	cmd := exec.CommandContext(t.Context(), compiler, append(flags, "-o", path, "-xc", "-")...)
	cmd.Stdin = strings.NewReader(text)

	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s\nThe test needs make packages.", compiler, err, output)
	}
	return path
}
