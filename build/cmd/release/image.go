package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"apportion.dev/apportion/build/image"
)

// writeImage writes a tar: the image for "docker load", or its one layer for the Dockerfile.
func writeImage(ctx context.Context, command string, args []string) (err error) {
	var options image.Options
	var base string
	flags := flag.NewFlagSet(command, flag.ExitOnError)
	output := flags.String("o", "apportion.tar", "`file` to write")
	flags.StringVar(&options.Arch, "arch", "", "`architecture`, amd64 or arm64 (default: this machine's)")
	flags.StringVar(&options.Version, "version", "", "`version` that the programs report (default: the chart's)")
	flags.StringVar(&options.Commit, "commit", "", "`commit` that the programs report")
	if command == "layer" {
		flags.StringVar(&base, "base", image.Scratch, "`image` that the layer is for")
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unknown argument %q; see -help", flags.Arg(0))
	}

	root, err := image.FindRepository()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(*output), 0o755); err != nil {
		return err
	}
	// On the file system of the output, so that the tar can be moved there.
	scratch, err := os.MkdirTemp(filepath.Dir(*output), ".image-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()

	var tar string
	if command == "layer" {
		tar, err = image.BuildLayer(ctx, root, scratch, base, os.Stderr, options)
	} else {
		tar, err = image.BuildDriver(ctx, root, scratch, os.Stderr, options)
	}
	if err != nil {
		return err
	}
	return os.Rename(tar, *output)
}
