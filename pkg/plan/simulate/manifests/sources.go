package manifests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/util/userfile"
)

// source is a file, standard input, or the result of a kustomization.
type source struct {
	name string
	read func(context.Context) ([]byte, error)
}

// text reads the source, but waits for it only until ctx ends: a pipe may never be closed.
func (s source) text(ctx context.Context) ([]byte, error) {
	var data []byte
	done := make(chan error, 1)
	go func() {
		var err error
		data, err = s.read(ctx)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err := <-done:
		if err != nil {
			return nil, err
		}
		return userfile.Text(data)
	}
}

func nameOf(path string, options Options) string {
	if path == "-" {
		return cmp.Or(options.StdinName, "standard input")
	}
	return path
}

// sourcesOf gives what a path stands for, in the order of the names.
func sourcesOf(path string, options Options) ([]source, error) {
	switch {
	case path == "-":
		return []source{{nameOf(path, options), func(context.Context) ([]byte, error) { return userfile.Read(options.Stdin) }}}, nil
	case options.Untrusted:
		return nil, errors.New("untrusted manifests are not read from files")
	case strings.HasPrefix(path, "http://") || strings.HasPrefix(path, "https://"):
		return nil, fmt.Errorf(`%s is a URL: download it, or pipe it into "-f -"`, path)
	}
	paths := []string{path}
	if _, err := os.Stat(path); err != nil {
		// What is no file may be a pattern. Otherwise the error comes again below.
		if matches, err := filepath.Glob(path); err == nil && len(matches) > 0 {
			paths = matches
		}
	}
	var sources []source
	for _, path := range paths {
		more, err := sourcesAt(path, options)
		if err != nil {
			return nil, err
		}
		sources = append(sources, more...)
	}
	return sources, nil
}

func sourcesAt(path string, options Options) ([]source, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("there is no file or directory %s", path)
	case err != nil:
		return nil, fmt.Errorf("read manifests: %w", err)
	case !info.IsDir() && slices.Contains(kustomizationNames, info.Name()):
		return kustomization(filepath.Dir(path), options)
	case !info.IsDir():
		return []source{fileSource(path)}, nil
	case HasKustomization(path):
		return kustomization(path, options)
	}
	sources, err := filesIn(path, options.Recursive)
	if err == nil && len(sources) == 0 {
		err = fmt.Errorf("directory %s has no .yaml, .yml or .json file: specify another, or add --recursive to read its subdirectories", path)
	}
	return sources, err
}

func fileSource(path string) source {
	return source{path, func(context.Context) ([]byte, error) { return userfile.ReadFile(path) }}
}

// filesIn lists the manifests of a directory without a kustomization.
func filesIn(dir string, recursive bool) ([]source, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read manifests: %w", err)
	}
	var sources []source
	for _, entry := range entries {
		switch path := filepath.Join(dir, entry.Name()); {
		case !entry.IsDir() && userfile.IsManifest(path):
			sources = append(sources, fileSource(path))
		case !entry.IsDir() || !recursive:
		case HasKustomization(path):
			// A base and its overlays describe the same pods.
			return nil, fmt.Errorf("subdirectory %s has a kustomization: instead of --recursive, specify the one that you apply with -k", path)
		default:
			more, err := filesIn(path, recursive)
			if err != nil {
				return nil, err
			}
			sources = append(sources, more...)
		}
	}
	return sources, nil
}

const kustomizeGroup = "kustomize.config.k8s.io"

var kustomizationNames = []string{"kustomization.yaml", "kustomization.yml", "Kustomization"}

// HasKustomization says whether a directory has a file of the names that kustomize looks for.
func HasKustomization(dir string) bool {
	return slices.ContainsFunc(kustomizationNames, func(name string) bool {
		info, err := os.Stat(filepath.Join(dir, name))
		return err == nil && !info.IsDir()
	})
}

func kustomization(dir string, options Options) ([]source, error) {
	if options.Kustomize == nil {
		return nil, fmt.Errorf(`directory %s has a kustomization: specify the output of "kubectl kustomize"`, dir)
	}
	return []source{{"the kustomization in " + dir, func(ctx context.Context) ([]byte, error) { return options.Kustomize(ctx, dir) }}}, nil
}
