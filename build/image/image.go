package image

import (
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// File is one regular file of an image, or a symbolic link.
type File struct {
	// Path is where the file is in the image; absolute.
	Path string
	// Source is the file on disk whose content it has; links are followed.
	Source string
	// Mode is the file's permission bits; 0 takes those of Source.
	Mode int64
	// Link is what a symbolic link says, which need not exist; the others are then unused.
	Link string
}

// Spec says what an image holds and what it runs.
type Spec struct {
	// Name is the image's reference with its tag, such as
	// "apportion.dev/apportion:dev".
	Name string
	// Aliases are further references of the same image.
	Aliases []string
	// Base is a tar with the root folder of a system that Files are laid over; empty
	// for none.
	Base  string
	Files []File
	// Arch is the processors' architecture in Go's words; this machine's if empty.
	Arch string
	// Entrypoint and Env are those of the image's config.
	Entrypoint, Env []string
	// StopSignal is what ends a container of the image, if not SIGTERM.
	StopSignal string
	// Libraries adds, at their own paths, the shared libraries and the loader
	// that each dynamic ELF file among Files needs on this machine.
	Libraries bool
	// ExtraLibraries are sonames that Libraries adds as well: those which a
	// program loads only while it runs, and which no ELF header names.
	ExtraLibraries []string
	// Uncompressed makes the image larger, and quicker to write and to load. It is for
	// images that never leave this machine.
	Uncompressed bool
}

// Write makes the image and writes it to tarPath, which it replaces in one
// step. Beside the spec's content an image without a base has a minimal /etc/passwd and
// /etc/group and an empty /tmp.
func Write(spec Spec, tarPath string) error {
	if err := write(spec, tarPath); err != nil {
		return fmt.Errorf("image %s: %w", spec.Name, err)
	}
	return nil
}

func write(spec Spec, tarPath string) (err error) {
	images := map[name.Tag]v1.Image{}
	for _, reference := range append([]string{spec.Name}, spec.Aliases...) {
		tag, err := name.NewTag(reference, name.WithDefaultRegistry(""))
		if err != nil {
			return err
		}
		images[tag] = nil
	}
	scratch, err := os.MkdirTemp(filepath.Dir(tarPath), ".image-")
	if err != nil {
		return fmt.Errorf("make a scratch folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()

	img, err := build(spec, filepath.Join(scratch, "layer.tar"))
	if err != nil {
		return err
	}
	for tag := range images {
		images[tag] = img
	}
	whole := filepath.Join(scratch, "image.tar")
	if err := tarball.MultiWriteToFile(whole, images); err != nil {
		return fmt.Errorf("write %s: %w", whole, err)
	}
	return os.Rename(whole, tarPath)
}

// build makes the image of a spec.
// The image reads layerPath, which build writes, for as long as it is used.
func build(spec Spec, layerPath string) (v1.Image, error) {
	entries, err := contents(spec)
	if err != nil {
		return nil, err
	}
	if err := writeLayer(entries, layerPath); err != nil {
		return nil, fmt.Errorf("pack the layer: %w", err)
	}
	level := gzip.BestSpeed
	if spec.Uncompressed {
		level = gzip.NoCompression
	}
	var layers []v1.Layer
	for _, path := range []string{spec.Base, layerPath} {
		if path == "" {
			continue
		}
		layer, err := tarball.LayerFromFile(path, tarball.WithCompressionLevel(level), tarball.WithCompressedCaching)
		if err != nil {
			return nil, fmt.Errorf("compress the layer %s: %w", path, err)
		}
		layers = append(layers, layer)
	}
	base, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS:           "linux",
		Architecture: cmp.Or(spec.Arch, runtime.GOARCH),
		RootFS:       v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: spec.Entrypoint,
			Env:        spec.Env,
			WorkingDir: "/",
			StopSignal: spec.StopSignal,
		},
	})
	if err != nil {
		return nil, fmt.Errorf("set the config: %w", err)
	}
	return mutate.AppendLayers(base, layers...)
}
