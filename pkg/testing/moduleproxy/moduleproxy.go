// Package moduleproxy serves commits of this repository as a file-based Go module proxy, so that
// tests can use "go get" and "go install" as a user does, without a network.
package moduleproxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Root is the path of the repository's main module.
const Root = "apportion.dev/apportion"

// published are the directories of the modules that users can fetch.
var published = []string{"", "pkg/plan/catalog/karpenter", "pkg/catalog/karpenter"}

// pinned matches a requirement of one of these modules on a commit of another.
var pinned = regexp.MustCompile(`(?m)^(?:require)?\s+` + regexp.QuoteMeta(Root) + `\S* v\S+[-.]\d{14}-([0-9a-f]{12})\b`)

// Write fills dir with the modules at a commit of the repository that contains the working
// directory, and with the earlier commits that they require. With an empty version the commit has
// its pseudo-version, as when nothing is tagged. It returns the version.
func Write(ctx context.Context, dir, commit, version string) (string, error) {
	top, err := output(ctx, ".", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", err
	}
	p := proxy{dir: dir, repository: strings.TrimSpace(top), written: map[string]bool{}}
	return p.write(ctx, commit, version)
}

// Env returns the variables that make the go command use dir, and the machine's module cache for
// all other modules. Run "go mod download" first. Modules are unpacked below dir, so the machine's
// cache never holds a version that exists only in a test.
func Env(ctx context.Context, dir string) ([]string, error) {
	cache, err := output(ctx, ".", "go", "env", "GOMODCACHE")
	if err != nil {
		return nil, err
	}
	return []string{
		"GOPROXY=file://" + dir + ",file://" + filepath.Join(strings.TrimSpace(cache), "cache", "download"),
		"GOMODCACHE=" + filepath.Join(dir, "unpacked"),
		"GOFLAGS=" + os.Getenv("GOFLAGS") + " -modcacherw",
		"GOSUMDB=off", "GOPRIVATE=", "GONOPROXY=none", "GOWORK=off",
	}, nil
}

type proxy struct {
	dir, repository string
	written         map[string]bool
}

func (p proxy) write(ctx context.Context, commit, version string) (string, error) {
	facts, err := output(ctx, p.repository, "git", "show", "--no-patch", "--format=%H %ct", commit+"^{commit}")
	if err != nil {
		return "", err
	}
	hash, seconds, _ := strings.Cut(strings.TrimSpace(facts), " ")
	unix, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return "", fmt.Errorf("time of commit %s: %w", commit, err)
	}
	at := time.Unix(unix, 0).UTC()
	if version == "" {
		version = "v0.0.0-" + at.Format("20060102150405") + "-" + hash[:12]
	}
	if p.written[version] {
		return version, nil
	}
	p.written[version] = true
	list, err := output(ctx, p.repository, "git", "ls-tree", "-r", "--name-only", hash)
	if err != nil {
		return "", err
	}
	for _, subdir := range published {
		if !strings.Contains("\n"+list, "\n"+path.Join(subdir, "go.mod")+"\n") {
			continue
		}
		goMod, err := p.writeModule(ctx, hash, subdir, version, at, nestedModules(list, subdir))
		if err != nil {
			return "", err
		}
		for _, match := range pinned.FindAllStringSubmatch(goMod, -1) {
			if _, err := p.write(ctx, match[1], ""); err != nil {
				return "", fmt.Errorf("%s requires a commit: %w", path.Join(subdir, "go.mod"), err)
			}
		}
	}
	return version, nil
}

// nestedModules returns pathspecs that exclude the modules below subdir, given all files.
func nestedModules(files, subdir string) []string {
	var excluded []string
	for file := range strings.SplitSeq(files, "\n") {
		relative, below := strings.CutPrefix("/"+file, path.Join("/", subdir))
		if dir, isModule := strings.CutSuffix(relative, "/go.mod"); below && isModule && dir != "" {
			excluded = append(excluded, ":(exclude)"+strings.TrimPrefix(dir, "/"))
		}
	}
	return excluded
}

// writeModule writes one version of a module, and returns its go.mod. Of the versions of a module,
// the one written first is its latest.
func (p proxy) writeModule(ctx context.Context, hash, subdir, version string, at time.Time, excluded []string) (string, error) {
	module := path.Join(Root, subdir)
	versions := filepath.Join(p.dir, module, "@v")
	if err := os.MkdirAll(versions, 0o755); err != nil {
		return "", err
	}
	base := filepath.Join(versions, version)
	archive := []string{"archive", "--format=zip", "-0", "--prefix=" + module + "@" + version + "/", "--output=" + base + ".zip", hash + ":" + subdir, "--", "."}
	if _, err := output(ctx, p.repository, "git", append(archive, excluded...)...); err != nil {
		return "", err
	}
	goMod, err := output(ctx, p.repository, "git", "show", hash+":"+path.Join(subdir, "go.mod"))
	if err != nil {
		return "", err
	}
	info := fmt.Appendf(nil, `{"Version":%q,"Time":%q}`, version, at.Format(time.RFC3339))
	err = errors.Join(os.WriteFile(base+".mod", []byte(goMod), 0o644), os.WriteFile(base+".info", info, 0o644))
	if !p.written[module] {
		p.written[module] = true
		err = errors.Join(err,
			os.WriteFile(filepath.Join(versions, "list"), []byte(version+"\n"), 0o644),
			os.WriteFile(filepath.Join(p.dir, module, "@latest"), info, 0o644))
	}
	return goMod, err
}

func output(ctx context.Context, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
