// Package memlibrary gives containers the preloaded library HAMi-core, which an administrator supplies,
// and which fails CUDA allocations beyond a share. It does not know claims' records or other limits.
//
// glibc goes on without a library that it cannot load, while the container has been told that CUDA
// reports only its share. So any doubt about the file is an error.
package memlibrary

import (
	"bytes"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/node/selinux"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

const (
	// Paths in the container, in a directory that no volume is likely to cover.
	mountedLibrary = "/.apportion/libvgpu.so"
	mountedState   = "/.apportion/state"

	maxBytes = 64 << 20

	// allocateSymbol is the CUDA function that HAMi-core must replace to limit anything.
	allocateSymbol = "cuMemAlloc_v2"
)

// Store is the plugin's data directory, which has the same path on the host.
type Store string

func (s Store) supplied() string { return filepath.Join(string(s), "memory-library", "libvgpu.so") }

func (s Store) kept(name string) string {
	return filepath.Join(string(s), "memory-library-copies", name)
}

// open returns the supplied file if it has a plausible kind and size.
func (s Store) open() (*os.File, error) {
	info, err := os.Stat(s.supplied())
	if err != nil {
		return nil, fmt.Errorf("%w; copy HAMi-core there, or set the chart value memoryLibrary.image", err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxBytes {
		return nil, fmt.Errorf("%s is not a regular file of at most %d MiB; replace it with HAMi-core", s.supplied(), maxBytes>>20)
	}
	return os.Open(s.supplied())
}

// Check says why the supplied file cannot be used. It reads only the file's headers and symbols.
func (s Store) Check() error {
	file, err := s.open()
	if err != nil {
		return err
	}
	return errors.Join(s.validate(file), file.Close())
}

// validate also rejects a truncated file, because the section headers come last.
func (s Store) validate(content io.ReaderAt) error {
	machine := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[runtime.GOARCH]
	file, err := elf.NewFile(content)
	if err == nil && (file.Machine != machine || file.Class != elf.ELFCLASS64) {
		err = fmt.Errorf("it is built for %s", file.Machine)
	}
	if err == nil && (file.Type != elf.ET_DYN || slices.ContainsFunc(file.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })) {
		err = errors.New("it is a program or an object file")
	}

	if err != nil {
		return fmt.Errorf("%s is not a shared library for %s (%w); replace it with HAMi-core", s.supplied(), runtime.GOARCH, err)
	}

	symbols, err := file.DynamicSymbols()
	if err != nil {
		return fmt.Errorf("%s is not HAMi-core (%w); replace it", s.supplied(), err)
	}
	if !slices.ContainsFunc(symbols, func(s elf.Symbol) bool { return s.Name == allocateSymbol && s.Section != elf.SHN_UNDEF }) {
		return fmt.Errorf("%s does not export %s; replace it with HAMi-core, built with its build.sh", s.supplied(), allocateSymbol)
	}
	return nil
}

// Keep copies the supplied library and returns its hash, so that containers can restart after the
// file was replaced. It must not be called while Sweep runs.
func (s Store) Keep() (hash string, _ error) {
	file, err := s.open()
	if err != nil {
		return "", err
	}
	content, err := io.ReadAll(io.LimitReader(file, maxBytes))
	if err := errors.Join(err, file.Close(), s.validate(bytes.NewReader(content)), os.MkdirAll(s.kept(""), 0o700)); err != nil {
		return "", err
	}

	hash = fmt.Sprintf("%x", sha256.Sum256(content))
	if err := errors.Join(keepFile(s.kept(hash+".so"), content), keepFile(s.kept(hash+".preload"), []byte(mountedLibrary+"\n"))); err != nil {
		return "", err
	}
	return hash, nil
}

// keepFile leaves an existing file in place: it was written atomically, and its name fixes its content.
func keepFile(path string, content []byte) error {
	if _, err := os.Stat(path); err != nil {
		if err := atomicfile.Write(path, content, 0o644); err != nil {
			return err
		}
	}
	// Bottlerocket gives the kubelet's files such a label, and lets no container set one.
	if selinux.IsShared(path) {
		return nil
	}
	return selinux.Share(selinux.Switch, path)
}

// Sweep removes the copies whose hashes are not in use.
func (s Store) Sweep(used func(hash string) bool) error {
	files, err := filepath.Glob(s.kept("*"))
	for _, file := range files {
		if hash, _, _ := strings.Cut(filepath.Base(file), "."); !used(hash) {
			err = errors.Join(err, os.Remove(file))
		}
	}
	return err
}

// Edits make a container load a kept library, with a limit in bytes.
func (s Store) Edits(hash string, limit int64) specs.ContainerEdits {
	readOnly := []string{"ro", "nosuid", "nodev", "bind"}
	return specs.ContainerEdits{
		Env: []string{
			fmt.Sprint("CUDA_DEVICE_MEMORY_LIMIT=", limit), "CUDA_DEVICE_MEMORY_SHARED_CACHE=" + mountedState + "/cache", "LIBCUDA_LOG_LEVEL=0",
			// HAMi-core opens its own file to answer dlsym, by default in /usr/local/vgpu.
			"CUDA_REDIRECT=" + mountedLibrary,
		},
		Mounts: []*specs.Mount{
			{HostPath: s.kept(hash + ".so"), ContainerPath: mountedLibrary, Options: readOnly},
			// musl ignores this file, whereas LD_PRELOAD would keep its programs from starting.
			{HostPath: s.kept(hash + ".preload"), ContainerPath: "/etc/ld.so.preload", Options: readOnly},
			// Each start of a container needs a new state, because an old one keeps its limit and its usage.
			// With a sticky bit, fs.protected_regular would keep a second user from opening the state.
			{HostPath: "tmpfs", Type: "tmpfs", ContainerPath: mountedState, Options: []string{"nosuid", "nodev", "noexec", "size=8m", "mode=0777"}},
		},
	}
}
