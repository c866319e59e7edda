package image

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	// ShareLibrary is the name of the library that limits a share's memory. The builds put it beside the programs.
	ShareLibrary = "libapportion-share.so"
	// shareLibraryScript has the compiler's flags, and checks the result.
	shareLibraryScript = "pkg/node/sharelib/c/build.sh"
)

// compileShareLibrary compiles the memory library into the directory bin of outDir, which must exist,
// and returns it as a file of the image.
func compileShareLibrary(ctx context.Context, repoRoot, outDir string, options Options) (File, error) {
	compiler := cmp.Or(os.Getenv("CC"), "gcc")
	if options.foreign() {
		compiler = architectures[options.Arch].triplet + "-gcc"
	}

	output := filepath.Join(outDir, "bin", ShareLibrary)
	cmd := exec.CommandContext(ctx, "./"+shareLibraryScript, output)
	cmd.Dir = repoRoot
	cmd.Env = append(os.Environ(), "CC="+compiler)
	if said, err := cmd.CombinedOutput(); err != nil {
		return File{}, fmt.Errorf("compile %s with %s (in %s): %w\n%s", ShareLibrary, compiler, repoRoot, err, said)
	}
	return File{Path: "/usr/lib/apportion/" + ShareLibrary, Source: output, Mode: 0o755}, nil
}
