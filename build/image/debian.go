package image

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// architecture is what a Linux system with glibc calls its processors.
type architecture struct {
	// triplet begins the names of the C compiler's programs, and names the library directory.
	triplet string
	// loader is the dynamic loader that programs name.
	loader string
}

// architectures are those that images are made for, by their names in Go and in Debian.
var architectures = map[string]architecture{
	"amd64": {"x86_64-linux-gnu", "/lib64/ld-linux-x86-64.so.2"},
	"arm64": {"aarch64-linux-gnu", "/lib/ld-linux-aarch64.so.1"},
}

// debianPackages are the packages that the driver's image has files of. The C library that a
// cross compiler brings along is not for use: it gets no security updates.
var debianPackages = []string{"base-files", "busybox-static", "ca-certificates", "libc6"}

// fakeDriverApplets are what the fake driver's programs, which are shell scripts, run.
var fakeDriverApplets = []string{"sh", "cat", "chmod", "mkdir", "mkfifo", "mv", "rm"}

// downloadScript unpacks the packages $@ for the architecture $0 into root, and writes the
// record of each to control. The package lists are the directory's own: this machine's, and
// what is installed on it, stay as they are.
const downloadScript = `
set -e
mkdir -p apt/cache control
: >apt/status
apt() {
	apt-get -q -o APT::Architecture="$0" -o APT::Architectures="$0" -o Acquire::Languages=none \
		-o Dir::State="$PWD/apt" -o Dir::State::status="$PWD/apt/status" -o Dir::Cache="$PWD/apt/cache" "$@"
}
apt update
apt download "$@"
for package; do
	dpkg-deb -x "$package"_*.deb root
	{ dpkg-deb -f "$package"_*.deb; echo "Status: install ok installed"; } >"control/$package"
done`

// system is what the driver's image has beside its programs.
type system struct {
	files []File
	// distribution and release are ID and VERSION_ID of os-release.
	distribution, release string
	// packages are the control records of [debianPackages].
	packages []textproto.MIMEHeader
}

// downloadSystem downloads [debianPackages] from this machine's sources to dir, which it replaces.
func downloadSystem(ctx context.Context, arch, dir string) (*system, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", downloadScript, arch}, debianPackages...)...)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("download %s for %s; each of apt's sources must answer and have that architecture, as Debian's do; correct them, or build the Dockerfile: %w\n%s",
			strings.Join(debianPackages, ", "), arch, err, output)
	}
	s := &system{}
	root := filepath.Join(dir, "root")
	if err := s.addCLibrary(root, architectures[arch]); err != nil {
		return nil, err
	}
	for _, add := range []func(root string) error{s.addShell, s.addCertificates, s.addRelease} {
		if err := add(root); err != nil {
			return nil, err
		}
	}
	return s, s.addRecords(root, filepath.Join(dir, "control"))
}

// CheckPackages fails unless Debian's packages for an architecture can be downloaded.
func CheckPackages(ctx context.Context, arch string) error {
	dir, err := os.MkdirTemp("", "apportion-packages-")
	if err != nil {
		return err
	}
	_, err = downloadSystem(ctx, arch, dir)
	return errors.Join(err, os.RemoveAll(dir))
}

// unpacked finds the files that match a pattern below root or its usr: which, depends on
// Debian's release. It is an error if there are none.
func unpacked(root, pattern string) ([]string, error) {
	var all []string
	for _, prefix := range []string{".", "usr"} {
		found, err := filepath.Glob(filepath.Join(root, prefix, pattern))
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the downloaded packages have no %s", pattern)
	}
	return all, nil
}

func (s *system) addCLibrary(root string, arch architecture) error {
	found, err := unpacked(root, filepath.Join("lib", arch.triplet, "*.so.*"))
	if err != nil {
		return err
	}
	for _, source := range found {
		path := filepath.Join("/lib", arch.triplet, filepath.Base(source))
		if filepath.Base(source) == filepath.Base(arch.loader) {
			path = arch.loader
		}
		s.files = append(s.files, File{Path: path, Source: source})
	}
	if !slices.ContainsFunc(s.files, func(f File) bool { return f.Path == arch.loader }) {
		return fmt.Errorf("the package libc6 has no %s", filepath.Base(arch.loader))
	}
	return nil
}

func (s *system) addShell(root string) error {
	found, err := unpacked(root, "bin/busybox")
	if err != nil {
		return err
	}
	s.files = append(s.files, busyboxFiles(found[0], fakeDriverApplets)...)
	return nil
}

// addCertificates joins the package's certificates, as its installation would. This
// machine's own bundle may trust more than the public does.
func (s *system) addCertificates(root string) error {
	found, err := unpacked(root, "share/ca-certificates/mozilla/*.crt")
	if err != nil {
		return err
	}
	var bundle strings.Builder
	for _, path := range found {
		certificate, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		bundle.WriteString(strings.TrimSpace(string(certificate)) + "\n")
	}
	source := filepath.Join(root, "ca-certificates.crt")
	s.files = append(s.files, File{Path: "/etc/ssl/certs/ca-certificates.crt", Source: source, Mode: 0o644})
	return os.WriteFile(source, []byte(bundle.String()), 0o644)
}

// addRelease adds the files by which scanners choose a distribution's advisories.
func (s *system) addRelease(root string) error {
	source := filepath.Join(root, "usr/lib/os-release")
	text, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "ID":
			s.distribution = strings.Trim(value, `"`)
		case "VERSION_ID":
			s.release = strings.Trim(value, `"`)
		}
	}
	s.files = append(s.files,
		File{Path: "/etc/os-release", Source: source, Mode: 0o644},
		File{Path: "/etc/debian_version", Source: filepath.Join(root, "etc/debian_version"), Mode: 0o644})
	return nil
}

// addRecords adds each package's license, and its record where scanners look in images
// without dpkg.
func (s *system) addRecords(root, control string) error {
	for _, name := range debianPackages {
		source := filepath.Join(control, name)
		text, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		record, err := textproto.NewReader(bufio.NewReader(strings.NewReader(string(text) + "\n"))).ReadMIMEHeader()
		if err != nil {
			return fmt.Errorf("read the record of the package %s: %w", name, err)
		}
		s.packages = append(s.packages, record)
		copyright := "/usr/share/doc/" + name + "/copyright"
		s.files = append(s.files,
			File{Path: "/var/lib/dpkg/status.d/" + name, Source: source, Mode: 0o644},
			File{Path: copyright, Source: filepath.Join(root, copyright), Mode: 0o644})
	}
	return nil
}
