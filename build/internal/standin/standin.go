// Package standin replaces the Go tool, the cross compilers and apt-get in tests of what is
// made of their results, since compiling the real programs takes minutes.
package standin

import (
	"debug/elf"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
)

// goTool notes each call in the file calls of its working directory. Each program is a copy
// of $STANDIN_PROGRAM and a last line that says what it was built for.
const goTool = `
echo "$*" >>calls
echo "${GOOS-}/${GOARCH-} CC=${CC-} $CGO_ENABLED ${CGO_CFLAGS-} ${CGO_LDFLAGS-}" >>settings
while [ "$1" != -o ]; do shift; done
output=$2
shift 3
for package; do
	file=$output
	case $output in */) file=$output${package##*/} ;; esac
	{ cat "$STANDIN_PROGRAM"; printf '\n%s for %s/%s\n' "${package##*/}" "${GOOS-}" "${GOARCH-}"; } >"$file"
done`

// aptGet makes packages with the layout of Debian 12's, for the real dpkg-deb.
const aptGet = `
case "$*" in *" APT::Architecture=arm64 "*) arch=arm64 triplet=aarch64-linux-gnu loader=ld-linux-aarch64.so.1 ;;
*) arch=amd64 triplet=x86_64-linux-gnu loader=ld-linux-x86-64.so.2 ;; esac
case "$*" in *" download "*) ;; *) exit 0 ;; esac
put() { mkdir -p "$(dirname "$package/$1")"; printf "$2" >"$package/$1"; }
pack() {
	put DEBIAN/control "Package: $package\nVersion: $1\nArchitecture: $arch\n$2Maintainer: none\nDescription: stand-in\n of two lines\n"
	put "usr/share/doc/$package/copyright" "license of $package"
	chmod 755 "$package/DEBIAN"
	dpkg-deb -Znone -b "$package" "${package}_1_$arch.deb"
}
package=libc6
put lib/$triplet/libc.so.6 "libc for $arch"
put lib/$triplet/$loader "loader for $arch"
pack 2.36-9+deb12u1 'Source: glibc\n'
package=busybox-static
put bin/busybox "busybox for $arch"
pack 1:1.35.0-4+b1 'Source: busybox (1:1.35.0-4)\n'
package=ca-certificates
put usr/share/ca-certificates/mozilla/A.crt 'first'
put usr/share/ca-certificates/mozilla/B.crt 'second\n'
pack 20230311 ''
package=base-files
put usr/lib/os-release 'VERSION_ID="12"\nID=debian\n'
put etc/debian_version '12.4\n'
pack 12.4 ''`

// Tools puts the stand-ins first in PATH. The programs that they build are of the module
// example.com/program, with example.com/library v1.2.3+incompatible.
func Tools(t *testing.T) {
	t.Helper()
	t.Setenv("STANDIN_PROGRAM", smallProgram(t))
	for _, variable := range []string{"GOOS", "GOARCH", "CC", "CGO_CFLAGS", "CGO_LDFLAGS"} {
		t.Setenv(variable, "")
	}
	for name, lines := range map[string]string{"go": goTool, "apt-get": aptGet, "aarch64-linux-gnu-gcc": "", "x86_64-linux-gnu-gcc": ""} {
		Script(t, name, lines)
	}
}

// Repository returns a new directory with a stand-in for the script that compiles the memory library.
// Its library is a line that names the compiler.
func Repository(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	dir := filepath.Join(root, "pkg/node/sharelib/c")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}

	const script = "#!/bin/sh\necho \"memory library by $CC\" >\"$1\"\n"
	if err := os.WriteFile(filepath.Join(dir, "build.sh"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	return root
}

// smallProgram writes the least that package debug/buildinfo takes for a Go program: an ELF
// file with build information.
func smallProgram(t *testing.T) string {
	t.Helper()
	const frame = "0123456789abcdef" // the reader drops 16 bytes at each end
	const modules = frame + "mod\texample.com/program\t(devel)\t\ndep\texample.com/library\tv1.2.3+incompatible\t\n" + frame
	info := append([]byte("\xff Go buildinf:\x08\x02"), make([]byte, 16)...)
	for _, text := range []string{"go1.27.1", modules} {
		info = append(binary.AppendUvarint(info, uint64(len(text))), text...)
	}

	const (
		names       = "\x00.go.buildinfo\x00.shstrtab\x00"
		namesOffset = 64 + 56 + 3*64
		offset      = 352 // The information must be aligned to 16 bytes.
	)
	size := uint64(len(info))
	file, err := binary.Append(nil, binary.LittleEndian, struct {
		Header   elf.Header64
		Segment  elf.Prog64
		Sections [3]elf.Section64
	}{
		Header: elf.Header64{
			Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Version: 1, Phoff: 64, Phentsize: 56, Phnum: 1, Shoff: 64 + 56, Shentsize: 64, Shnum: 3, Shstrndx: 2,
		},
		Segment: elf.Prog64{Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_W), Off: offset, Vaddr: offset, Filesz: size, Memsz: size},
		Sections: [3]elf.Section64{
			1: {Name: 1, Type: uint32(elf.SHT_PROGBITS), Addr: offset, Off: offset, Size: size},
			2: {Name: 15, Type: uint32(elf.SHT_STRTAB), Off: namesOffset, Size: uint64(len(names))},
		},
	})
	file = append(file, names...)
	file = append(file, make([]byte, offset-namesOffset-len(names))...)

	path := filepath.Join(t.TempDir(), "program")
	if err == nil {
		err = os.WriteFile(path, append(file, info...), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Script puts a program with the shell's lines first in PATH.
func Script(t *testing.T, name, lines string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\nset -e\n"+lines+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}
