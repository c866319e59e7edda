package cluster

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"apportion.dev/apportion/build/image"
)

// GlibcImage is [BusyboxImage] with the C library that NVIDIA's programs need. Only [Stage] makes it.
const GlibcImage = "apportion.dev/glibc:dev"

// The images that [Stage] adds to those of every cluster.
const (
	glibc      = "glibc"
	realDriver = "real-driver"
)

// fallbackDir is below the directory of programs. Its programs are for a host that lacks them.
const fallbackDir = "fallback"

// Stage puts the programs and images of a cluster into a directory, which can then be the BinDir of a
// prebuilt cluster on any machine. It uses the options SourceDir, BinDir and Log.
func Stage(ctx context.Context, o Options, dir string) error {
	b, err := newBuilder(o)
	if err != nil {
		return err
	}
	if err := b.all(ctx, false, KubernetesVersion); err != nil {
		return err
	}
	if err := b.glibcImage(ctx); err != nil {
		return err
	}
	if err := b.realDriverImage(ctx); err != nil {
		return err
	}

	copyFiles := exec.CommandContext(ctx, "cp", "--preserve=timestamps", "--update", "--target-directory", dir)
	for _, t := range tools() {
		copyFiles.Args = append(copyFiles.Args, filepath.Join(b.bin, t.name))
	}
	for _, name := range []string{pause, busybox, glibc, realDriver} {
		copyFiles.Args = append(copyFiles.Args, imagePath(b.bin, name))
	}
	_, err = output(copyFiles)
	return err
}

func (b *builder) glibcImage(ctx context.Context) error {
	program, err := exec.LookPath(busybox)
	if err != nil {
		return err
	}
	spec, err := busyboxSpec(ctx, program)
	if err != nil {
		return err
	}

	// A program that is linked dynamically brings the loader along.
	spec.Name = GlibcImage
	spec.Files = append(spec.Files, image.File{Path: "/usr/bin/env", Source: "/usr/bin/env"})
	spec.ExtraLibraries = strings.Fields("libdl.so.2 libm.so.6 libpthread.so.0 librt.so.1")
	return b.imageOf(ctx, glibc, spec)
}

// realDriverImage makes the image that users run, with Debian's packages.
func (b *builder) realDriverImage(ctx context.Context) error {
	key, err := sourceKey(os.DirFS(b.source))
	if err != nil {
		return err
	}
	return b.once(ctx, realDriver+".tar", key, func(path string) error {
		built, err := image.BuildDriver(ctx, b.source, filepath.Join(b.bin, realDriver), b.log, image.Options{Uncompressed: true})
		if err != nil {
			return err
		}
		return os.Rename(built, path)
	})
}

// InstallStaged is [Cluster.InstallDriver] for a prebuilt cluster. It also loads [GlibcImage].
func (c *Cluster) InstallStaged(ctx context.Context, values map[string]any) error {
	if err := c.LoadImage(ctx, imagePath(c.state.BinDir, glibc)); err != nil {
		return err
	}
	return c.InstallDriverFrom(ctx, c.state.SourceDir, imagePath(c.state.BinDir, realDriver), values)
}
