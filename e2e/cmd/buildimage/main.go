// Command buildimage builds the driver's container image without Docker: it
// compiles the programs and writes the image as a tar for "docker load",
// "kind load image-archive" or "ctr images import --local".
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"apportion.dev/apportion/build/image"
)

func main() {
	output := flag.String("o", "apportion.tar", "`file` to write the image to")
	repo := flag.String("C", "", "root `folder` of the repository to build (default: the one around the current folder)")
	programs := flag.String("programs", "", "`folder` to keep the programs in, which must not exist (default: they are in the image alone)")
	var options image.Options
	flag.StringVar(&options.Arch, "arch", "", "`architecture` to build for, amd64 or arm64 (default: this machine's)")
	flag.StringVar(&options.Version, "version", "", "`version` to build as a release (default: none)")
	flag.Func("tags", "comma-separated `build tags`", func(tags string) error {
		options.Tags = strings.Split(tags, ",")
		return nil
	})
	flag.Usage = func() {
		_, _ = fmt.Fprintf(flag.CommandLine.Output(), "Builds the image %s.\n\nExample:\n  go run ./cmd/buildimage -arch arm64 -o apportion.tar\n\nFlags:\n", image.DriverName)
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "buildimage: unknown argument %q; see -help\n", flag.Arg(0))
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *output, *programs, *repo, options)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "buildimage:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, output, programs, repo string, options image.Options) error {
	if repo == "" {
		var err error
		if repo, err = image.FindRepository(); err != nil {
			return fmt.Errorf("%w, with -C", err)
		}
	}
	if err := os.MkdirAll(filepath.Dir(output), 0o755); err != nil {
		return err
	}
	// On the file system of the output, so that the tar can be moved there.
	scratch, err := os.MkdirTemp(filepath.Dir(output), ".buildimage-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	tarPath, err := image.BuildDriver(ctx, repo, scratch, os.Stderr, options)
	if err != nil {
		return err
	}
	if programs != "" {
		if err := os.Rename(filepath.Join(scratch, "bin"), programs); err != nil {
			return err
		}
	}
	if err := os.Rename(tarPath, output); err != nil {
		return err
	}
	fmt.Println(output)
	return nil
}
