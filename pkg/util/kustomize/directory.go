package kustomize

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"sigs.k8s.io/kustomize/api/ifc"

	"apportion.dev/apportion/pkg/util/userfile"
)

// directory is that of a kustomization. It is all that kustomize's code can read through.
type directory struct {
	// path is absolute, without symbolic links.
	path   string
	parent *directory
}

func newDirectory(path string, parent *directory) (*directory, error) {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return nil, err
	}
	for d := parent; d != nil; d = d.parent {
		if d.path == path {
			return nil, errors.New("it includes itself")
		}
	}
	return &directory{path, parent}, nil
}

// enter returns a directory that the kustomization names.
func (d *directory) enter(path string) (*directory, error) {
	dir, err := newDirectory(d.join(path), d)
	return dir, explainMissing(path, err)
}

var remote = regexp.MustCompile(`(?i)://|^git::|^[a-z][a-z0-9-]*@|^github\.com[/:]`)

// explainMissing words the error for a path that is not on this machine.
func explainMissing(path string, err error) error {
	switch {
	case err != nil && remote.MatchString(path):
		return unsupported("a URL")
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("there is no file or directory %s", path)
	}
	return err
}

func (d *directory) join(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(d.path, path)
}

func (d *directory) hasFile(path string) bool {
	info, err := os.Stat(d.join(path))
	return err == nil && info.Mode().IsRegular()
}

// Load reads a file in the directory or below it, as kustomize does by default.
func (d *directory) Load(path string) ([]byte, error) {
	file, err := filepath.EvalSymlinks(d.join(path))
	if err != nil {
		return nil, explainMissing(path, err)
	}
	if below, err := filepath.Rel(d.path, file); err != nil || !filepath.IsLocal(below) {
		return nil, fmt.Errorf("%s is not in or below %s, which kustomize requires of a file", path, d.path)
	}
	data, err := userfile.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if text, err := userfile.Text(data); err == nil {
		return text, userfile.CheckAliases(text)
	}
	return data, nil // A generator may read a binary file.
}

// New implements [ifc.Loader].
func (d *directory) New(path string) (ifc.Loader, error) { return d.enter(path) }

// Root implements [ifc.Loader].
func (d *directory) Root() string { return d.path }

// Repo implements [ifc.Loader]. A directory is never a clone.
func (d *directory) Repo() string { return "" }

// Cleanup implements [ifc.Loader].
func (d *directory) Cleanup() error { return nil }
