// Command release is behind the Dockerfile, "make image", "make release" and "make push". It needs
// no Docker.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/build/release"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 {
		switch args[0] {
		case "image", "layer":
			return writeImage(ctx, args[0], args[1:])
		case "files":
			return files(ctx, args[1:])
		case "push":
			return push(ctx, args[1:])
		}
	}
	return errors.New(`the command must be "image", "layer", "files" or "push"; each has -help`)
}

func files(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("files", flag.ExitOnError)
	dir := flags.String("o", "release", "`directory` to write the files to")
	url := flags.String("url", "", "`URL` of the directory in which the files will be published, for krew")
	source, err := parse(flags, args)
	if err != nil {
		return err
	}
	source.URL = *url
	if err := release.WriteFiles(ctx, source, release.Platforms(), *dir); err != nil {
		return err
	}
	fmt.Println(*dir)
	return nil
}

func push(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("push", flag.ExitOnError)
	prefix := flags.String("registry", "", "`HOST/PATH` to push below")
	plainHTTP := flags.Bool("plain-http", false, "allow a registry without TLS, as is always done on loopback")
	source, err := parse(flags, args)
	if err != nil {
		return err
	}
	registry, err := release.ParseRegistry(*prefix, *plainHTTP)
	if err != nil {
		return err
	}
	commands, err := release.Push(ctx, source, registry)
	if err != nil {
		return err
	}
	fmt.Print("# To install it (on a cluster without GPUs, add --set fake.enabled=true):\n", commands)
	return nil
}

// parse adds the flags that both commands have.
func parse(flags *flag.FlagSet, args []string) (source release.Source, err error) {
	flags.StringVar(&source.Version, "version", "", "semantic `version`, such as 0.2.0 (push makes a new one by default)")
	flags.StringVar(&source.Commit, "commit", "", "`commit` that the programs report")
	archs := flags.String("archs", "", "the image's `architectures`, separated by commas or spaces (default amd64,arm64)")
	if err := flags.Parse(args); err != nil {
		return source, err
	}
	if flags.NArg() > 0 {
		return source, fmt.Errorf("unknown argument %q; see -help", flags.Arg(0))
	}
	if source.Archs = strings.Fields(strings.ReplaceAll(*archs, ",", " ")); len(source.Archs) == 0 {
		source.Archs = release.Archs()
	}
	source.Progress = os.Stderr
	source.Root, err = image.FindRepository()
	return source, err
}
