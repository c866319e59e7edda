package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"apportion.dev/apportion/build/image"
)

// Program returns the path of a program of the driver's image, such as apportion. All tests share
// one build, which is renewed when the source has changed.
func Program(ctx context.Context, name string) (string, error) {
	b, err := newBuilder(Options{Log: os.Stderr})
	if err != nil {
		return "", err
	}
	tar, err := b.ownDriver(ctx)
	return filepath.Join(filepath.Dir(tar), "bin", name), err
}

// LinkKubectl puts kubectl into a directory, for tests that have no cluster.
func LinkKubectl(ctx context.Context, dir string) error {
	b, err := newBuilder(Options{Log: os.Stderr})
	if err != nil {
		return err
	}

	program, err := b.path(ctx, tools()[0])
	if err != nil {
		return err
	}
	return os.Symlink(program, filepath.Join(dir, "kubectl"))
}

// LoadDriver loads the image of this repository's driver into all nodes.
func (c *Cluster) LoadDriver(ctx context.Context) error {
	tar, err := c.builder().ownDriver(ctx)
	if err != nil {
		return err
	}
	return c.LoadImage(ctx, tar)
}

// BuildDriver builds the image of another copy of the repository, and returns its tar. The
// programs are in the directory bin beside it. The last build of each name is kept.
func (c *Cluster) BuildDriver(ctx context.Context, source, name string) (string, error) {
	return c.builder().driver(ctx, source, name)
}

// BuildRelease extracts a commit from Git into the directory source, and returns the tar of its image.
func (c *Cluster) BuildRelease(ctx context.Context, commit, source string) (string, error) {
	extract := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", `git -C "$0" archive "$1" | tar -x -C "$2"`, c.state.SourceDir, commit, source)
	if _, err := output(extract); err != nil {
		return "", fmt.Errorf("extract %s, which needs a clone with its history: %w", commit, err)
	}
	return c.BuildDriver(ctx, source, commit)
}

// ownDriver has a name for each checkout, as several may share the directory of programs.
func (b *builder) ownDriver(ctx context.Context) (string, error) {
	return b.driver(ctx, b.source, groupName(b.source))
}

func (b *builder) driver(ctx context.Context, source, name string) (string, error) {
	key, err := sourceKey(os.DirFS(source))
	if err != nil {
		return "", fmt.Errorf("read the driver's source in %s: %w", source, err)
	}
	tar := filepath.Join("driver", name, "apportion.tar")
	return filepath.Join(b.bin, tar), b.once(ctx, tar, key, func(path string) error {
		_, err := image.BuildFakeDriver(ctx, source, filepath.Dir(path), b.log)
		return err
	})
}

// sourceKey identifies all that the image is made from. Tests are left out: no program has them.
func sourceKey(source fs.FS) (string, error) {
	hash := sha256.New()
	for _, root := range []string{"go.mod", "api", "cmd", "deployments", "pkg", "build/image"} {
		err := fs.WalkDir(source, root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "testdata":
				return fs.SkipDir
			case !entry.Type().IsRegular() || strings.HasSuffix(path, "_test.go"):
				return nil
			}
			data, err := fs.ReadFile(source, path)
			fmt.Fprintln(hash, path, len(data))
			hash.Write(data)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}
