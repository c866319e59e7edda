package release

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"apportion.dev/apportion/build/image"
)

// Source is what is built.
type Source struct {
	// Root is the root directory of the repository.
	Root string
	// Version is a semantic version without a "v".
	Version string
	// Commit is what the programs name beside the version. It may be empty.
	Commit string
	// Archs are the image's architectures, such as [Archs].
	Archs []string
	// URL is where the files of the release will be, for the manifest of krew. Without it, the
	// manifest has their bare names, and serves only for "kubectl krew install --archive".
	URL string
	// Progress gets a line for each step.
	Progress io.Writer
}

// Platform is an operating system and an architecture, in Go's words.
type Platform struct{ OS, Arch string }

// Archs are the architectures of a release's image.
func Archs() []string { return []string{"amd64", "arm64"} }

// Platforms are those that a release has the program apportion for.
func Platforms() []Platform {
	return []Platform{{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}, {"windows", "amd64"}}
}

// check finds what would fail before anything is compiled.
func (s Source) check(ctx context.Context) error {
	if err := checkVersion(s.Version); err != nil {
		return err
	}
	for i, arch := range s.Archs {
		if slices.Contains(s.Archs[:i], arch) {
			return fmt.Errorf("ARCHS has %s twice", arch)
		}
		err := image.Options{Arch: arch}.Check()
		if err == nil && i > 0 { // The first image's build begins with its download.
			err = image.CheckPackages(ctx, arch)
		}
		if err != nil {
			return fmt.Errorf("%w (ARCHS chooses the architectures, such as ARCHS=amd64)", err)
		}
	}
	return nil
}

// say writes a line of progress. That it cannot be written changes nothing.
func (s Source) say(format string, args ...any) { _, _ = fmt.Fprintf(s.Progress, format+"\n", args...) }

func (s Source) buildImage(ctx context.Context, arch, dir string) (tarPath string, err error) {
	return image.BuildDriver(ctx, s.Root, dir, s.Progress, image.Options{Arch: arch, Version: s.Version, Commit: s.Commit})
}

const checksumsFile = "SHA256SUMS"

// WriteFiles builds a release into the directory dir: for each architecture the programs, the
// image and its SBOM; for each platform the program apportion; the chart, and checksums. An
// earlier release in dir is replaced when the new one is complete. The same source gives the
// same files, with the same Go, C compilers and Debian packages.
func WriteFiles(ctx context.Context, s Source, platforms []Platform, dir string) (err error) {
	if err := s.check(ctx); err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	if err := checkReplaceable(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(filepath.Dir(dir), ".release-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	w := writer{Source: s, scratch: scratch, out: filepath.Join(scratch, "release")}
	if err := w.all(ctx, platforms); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(w.out, dir)
}

// checkReplaceable refuses a directory with anything but a release's files.
func checkReplaceable(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if entry.IsDir() || entry.Name() != checksumsFile && entry.Name() != krewFile && !strings.HasPrefix(entry.Name(), "apportion-") {
			return fmt.Errorf("%s would be replaced, but has %s, which is no file of a release; move it, or choose another directory", dir, entry.Name())
		}
	}
	return nil
}

// writer writes a release's files to out.
type writer struct {
	Source
	scratch, out string
}

func (w writer) all(ctx context.Context, platforms []Platform) error {
	if err := os.Mkdir(w.out, 0o755); err != nil {
		return err
	}
	if err := w.chart(); err != nil {
		return err
	}
	for _, arch := range w.Archs {
		if err := w.driver(ctx, arch); err != nil {
			return err
		}
	}
	var plugins []krewPlatform
	for _, platform := range platforms {
		plugin, err := w.cli(ctx, platform)
		if err != nil {
			return err
		}
		plugins = append(plugins, plugin)
	}
	if err := w.krewManifest(plugins); err != nil {
		return err
	}
	return w.checksums()
}

func (w writer) chart() error {
	chart, err := loadChart(w.Root)
	if err != nil {
		return err
	}
	packaged, err := packageChart(chart, sourceRepository, w.Version)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(w.out, "apportion-"+w.Version+".tgz"), packaged.archive, 0o644)
}

func (w writer) driver(ctx context.Context, arch string) error {
	dir, suffix := filepath.Join(w.scratch, arch), w.Version+"-linux-"+arch
	tarPath, err := w.buildImage(ctx, arch, dir)
	if err != nil {
		return err
	}
	base := filepath.Join(w.out, "apportion-image-"+suffix)
	if err := errors.Join(os.Rename(tarPath, base+".tar"), os.Rename(filepath.Join(dir, image.SBOMFile), base+".cdx.json")); err != nil {
		return err
	}

	w.say("compiling apportion-try")
	if err := image.BuildTry(ctx, w.Root, filepath.Join(dir, "bin", "apportion-try"), image.Options{Arch: arch, Version: w.Version, Commit: w.Commit}); err != nil {
		return err
	}

	var members []member
	for _, sample := range []string{"demo/try/pods.yaml", "demo/tasks/share.yaml"} {
		content, err := os.ReadFile(filepath.Join(w.Root, sample))
		if err != nil {
			return err
		}
		members = append(members, member{name: filepath.Base(sample), mode: 0o644, content: content})
	}

	programs, err := os.ReadDir(filepath.Join(dir, "bin"))
	if err != nil {
		return err
	}
	for _, program := range programs {
		content, err := os.ReadFile(filepath.Join(dir, "bin", program.Name()))
		if err != nil {
			return err
		}
		members = append(members, member{name: program.Name(), mode: 0o755, content: content})
	}
	return w.archive("apportion-"+suffix, ".tar.gz", tarGz, members)
}

// cli packs apportion also by the names under which kubectl finds it and its completions, and once
// more for krew, which unpacks no links.
func (w writer) cli(ctx context.Context, p Platform) (krewPlatform, error) {
	suffix := fmt.Sprintf("%s-%s-%s", w.Version, p.OS, p.Arch)
	name := "apportion-cli-" + suffix
	w.say("compiling %s", name)
	program := filepath.Join(w.scratch, name)
	if err := image.BuildCLI(ctx, w.Root, program, p.OS, image.Options{Arch: p.Arch, Version: w.Version, Commit: w.Commit}); err != nil {
		return krewPlatform{}, err
	}
	content, err := os.ReadFile(program)
	if err != nil {
		return krewPlatform{}, err
	}
	own := member{name: "apportion", mode: 0o755, content: content}
	link := func(prefix string) member {
		return member{name: prefix + own.name, mode: own.mode, content: content, sameAs: own.name}
	}
	if p.OS == "windows" { // A zip has copies, so one serves both.
		own.name += ".exe"
		if err := w.archive(name, ".zip", zipped, []member{own, link("kubectl-")}); err != nil {
			return krewPlatform{}, err
		}
		return w.krewPlatform(p, name, ".zip", own.name)
	}
	plain := "apportion-krew-" + suffix
	err = errors.Join(
		w.archive(name, ".tar.gz", tarGz, []member{own, link("kubectl-"), link("kubectl_complete-")}),
		w.archive(plain, ".tar.gz", tarGz, []member{own}))
	if err != nil {
		return krewPlatform{}, err
	}
	return w.krewPlatform(p, plain, ".tar.gz", own.name)
}

// archive packs the members and the license into a directory of the archive's name.
func (w writer) archive(name, extension string, pack func(string, []member) ([]byte, error), members []member) error {
	license, err := os.ReadFile(filepath.Join(w.Root, "LICENSE"))
	if err != nil {
		return err
	}
	packed, err := pack(name, append(members, member{name: "LICENSE", mode: 0o644, content: license}))
	if err != nil {
		return fmt.Errorf("pack %s: %w", name, err)
	}
	return os.WriteFile(filepath.Join(w.out, name+extension), packed, 0o644)
}

// checksums are in the format of sha256sum.
func (w writer) checksums() error {
	files, err := os.ReadDir(w.out)
	if err != nil {
		return err
	}
	var sums []byte
	for _, file := range files {
		content, err := os.ReadFile(filepath.Join(w.out, file.Name()))
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(content), file.Name())
	}
	return os.WriteFile(filepath.Join(w.out, checksumsFile), sums, 0o644)
}
