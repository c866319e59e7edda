package image

import (
	"debug/elf"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/build/internal/standin"
)

// compileACopy compiles the real memory library from a new copy of its source, and returns its path.
func compileACopy(t *testing.T, arch string) string {
	t.Helper()
	const source = "pkg/node/sharelib/c"
	repo := t.TempDir()
	if err := os.CopyFS(filepath.Join(repo, source), os.DirFS("../../"+source)); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(repo, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}

	library, err := compileShareLibrary(t.Context(), repo, repo, Options{Arch: arch})
	if err != nil {
		t.Fatal(err)
	}
	return library.Source
}

func TestTheMemoryLibraryOfEachArchitectureIsReproducible(t *testing.T) {
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		t.Run(arch, func(t *testing.T) {
			content := readText(t, compileACopy(t, arch))
			if content != readText(t, compileACopy(t, arch)) {
				t.Error("two copies of the source give different libraries")
			}

			file, err := elf.NewFile(strings.NewReader(content))
			if err != nil {
				t.Fatal(err)
			}
			if file.Machine != machine {
				t.Errorf("the library is for %s, want %s", file.Machine, machine)
			}
		})
	}
}

func TestNoImageIsBuiltIfTheMemoryLibraryFailsItsCheck(t *testing.T) {
	standin.Tools(t)
	repo := standin.Repository(t)
	writeFile(t, filepath.Join(repo, shareLibraryScript), "#!/bin/sh\necho the import syscall is not weak; exit 1\n", 0o755)

	_, err := BuildDriver(t.Context(), repo, t.TempDir(), io.Discard, Options{})
	if err == nil || !strings.Contains(err.Error(), "the import syscall is not weak") {
		t.Errorf("error %v, want what the script said", err)
	}
}
