package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"apportion.dev/apportion/build/image"
)

// BusyboxImage is an image for workloads: busybox with links for all its applets
// (sh, ls, cat, sleep, ...). Every node has it.
const BusyboxImage = "apportion.dev/busybox:dev"

const busybox = "busybox"

func imagePath(bin, name string) string { return filepath.Join(bin, name+".tar") }

// images makes the images that every cluster has.
func (b *builder) images(ctx context.Context) error {
	pauseFile := filepath.Join(b.bin, pause)
	err := b.imageOf(ctx, pause, image.Spec{
		Name:       PauseImage,
		Files:      []image.File{{Path: "/pause", Source: pauseFile, Mode: 0o755}},
		Entrypoint: []string{"/pause"},
	})
	if err != nil {
		return err
	}
	return b.busyboxImage(ctx)
}

func (b *builder) busyboxImage(ctx context.Context) error {
	if err := b.requirePackage(ctx, busybox, "busybox-static"); err != nil {
		return err
	}
	program, err := exec.LookPath(busybox)
	if err != nil {
		return err
	}
	spec, err := busyboxSpec(ctx, program)
	if err != nil {
		return err
	}
	return b.imageOf(ctx, busybox, spec)
}

func busyboxSpec(ctx context.Context, program string) (image.Spec, error) {
	files, err := image.Busybox(ctx, program)
	return image.Spec{
		Name:       BusyboxImage,
		Files:      files,
		Entrypoint: []string{"/bin/sh"},
		Env:        []string{"PATH=/usr/local/bin:/usr/bin:/bin"},
		Libraries:  true, // for a busybox that is not static
	}, err
}

// imageOf makes the image name.tar if it is missing or something in it changed.
func (b *builder) imageOf(ctx context.Context, name string, spec image.Spec) error {
	var key strings.Builder
	key.WriteString(fmt.Sprintf("%+v", spec))
	for _, file := range append(spec.Files, image.File{Source: spec.Base}) {
		if file.Source == "" {
			continue
		}
		info, err := os.Stat(file.Source)
		if err != nil {
			return err
		}
		key.WriteString(fmt.Sprintf(" %d %d", info.Size(), info.ModTime().UnixNano()))
	}
	return b.once(ctx, name+".tar", key.String(), func(path string) error {
		_, _ = fmt.Fprintf(b.log, "making the image %s\n", spec.Name)
		return image.Write(spec, path)
	})
}
