package cluster

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"apportion.dev/apportion/build/image"
)

// builder makes the cluster's programs and images and keeps them.
type builder struct {
	// source is the root of the repository; bin is where the programs go.
	source, bin string
	log         io.Writer
}

// newBuilder uses the options SourceDir, BinDir and Log.
func newBuilder(o Options) (*builder, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	b := &builder{source: o.SourceDir, bin: o.BinDir, log: o.Log}
	return b, b.folder()
}

func (c *Cluster) builder() *builder {
	return &builder{source: c.state.SourceDir, bin: c.state.BinDir, log: c.log}
}

// folder makes the folder for the programs, with a .gitignore for all in it.
func (b *builder) folder() error {
	if err := os.MkdirAll(b.bin, 0o755); err != nil {
		return err
	}
	return writeFile(filepath.Join(b.bin, ".gitignore"), []byte("*\n"), 0o644)
}

// all makes everything that is missing or was made from other inputs; for a cluster that
// kind makes in a Docker of its own, also that and the nodes' image.
func (b *builder) all(ctx context.Context, kind bool, kubernetes string) error {
	if err := b.folder(); err != nil {
		return err
	}
	if err := b.requirePackage(ctx, "runc", "runc"); err != nil {
		return err
	}
	if err := b.kubernetes(ctx, kubernetes); err != nil {
		return err
	}
	for _, t := range tools()[1:] {
		if err := b.tool(ctx, t); err != nil {
			return err
		}
	}
	if err := b.images(ctx); err != nil || !kind {
		return err
	}
	if err := b.requirePackage(ctx, "dockerd", "docker.io"); err != nil {
		return err
	}
	if err := b.requirePackage(ctx, docker, "docker-cli"); err != nil { // older releases have it in docker.io
		return err
	}
	return b.kindImage(ctx)
}

// path builds a tool if it is missing, and returns where it is.
func (b *builder) path(ctx context.Context, t tool) (string, error) {
	return filepath.Join(b.bin, t.name), b.tool(ctx, t)
}

func (b *builder) tool(ctx context.Context, t tool) error {
	key, err := b.key(t)
	if err != nil {
		return fmt.Errorf("build %s: %w", t.name, err)
	}
	return b.once(ctx, t.name, key, func(path string) error {
		if t.prepare != nil {
			if err := t.prepare(ctx, filepath.Join(b.source, t.dir)); err != nil {
				return fmt.Errorf("build %s: %w", t.name, err)
			}
		}
		arguments := []string{"install"}
		if t.dir != "" {
			arguments = []string{"build", "-o", path}
		}
		// With the driver's settings, a library that both have in one version is compiled once.
		// Later flags win, so a tool may have others.
		arguments = append(arguments, "-v", "-buildvcs=false", "-trimpath", "-tags="+image.BuildTag, "-ldflags=-s -w")
		cmd := exec.CommandContext(ctx, "go", slices.Concat(arguments, t.flags, []string{t.pkg})...)
		cmd.Dir = filepath.Join(b.source, t.dir)
		cmd.Env = slices.Concat(os.Environ(), image.CgoEnv(), []string{"GOBIN=" + b.bin})
		cmd.Env = append(cmd.Env, t.env...)
		if t.static {
			cmd.Env = append(cmd.Env, "CGO_ENABLED=0")
		}
		return b.run(t.what, cmd)
	})
}

// key identifies the inputs of a tool.
func (b *builder) key(t tool) (string, error) {
	hash := sha256.New()
	fmt.Fprintln(hash, KubernetesVersion, t.pkg, t.flags, t.static)
	for _, input := range t.inputs {
		data, err := os.ReadFile(filepath.Join(b.source, input))
		if err != nil {
			return "", err
		}
		fmt.Fprintln(hash, input, len(data))
		hash.Write(data)
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// once runs make if the file name in the bin folder is missing or has another key. Programs that
// ask for one file at the same time wait for the first.
func (b *builder) once(ctx context.Context, name, key string, make func(path string) error) error {
	path := filepath.Join(b.bin, name)
	keyPath := filepath.Join(filepath.Dir(path), "."+filepath.Base(name)+".key")
	unlock, err := lock(ctx, strings.TrimSuffix(keyPath, "key")+"lock", "builds "+name, b.log)
	if err != nil {
		return err
	}
	defer unlock()
	if old, err := os.ReadFile(keyPath); err == nil && string(old) == key && exists(path) {
		return nil
	}
	if err := make(path); err != nil {
		return err
	}
	return writeFile(keyPath, []byte(key), 0o644)
}

// run runs a build that may take minutes, and reports progress.
func (b *builder) run(what string, cmd *exec.Cmd) error {
	say := func(format string, values ...any) { _, _ = fmt.Fprintf(b.log, format+"\n", values...) }
	say("building %s", what)
	output, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("build %s: %w (the Go toolchain must be in the PATH)", what, err)
	}
	lines := make(chan string)
	go func() { // ends with the output, which the loop below reads to its end
		defer close(lines)
		for scanner := bufio.NewScanner(output); scanner.Scan(); {
			lines <- scanner.Text()
		}
		_, _ = io.Copy(io.Discard, output) // after a line too long to scan
	}()
	progress := time.NewTicker(10 * time.Second)
	defer progress.Stop()
	var compiled int
	var last []string
	for open := true; open; {
		var line string
		select {
		case line, open = <-lines:
			if open {
				if !strings.HasPrefix(line, "go: ") { // not a download
					compiled++
				}
				last = append(last[max(0, len(last)-19):], line)
			}
		case <-progress.C:
			at := ""
			if len(last) > 0 {
				at = ", at " + last[len(last)-1]
			}
			say("  %s: %d packages compiled%s", time.Since(start).Round(time.Second), compiled, at)
		}
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", what, err, strings.Join(last, "\n"))
	}
	say("  done in %s", since(start))
	return nil
}

// installScript installs the package $0 without starting the services in it, such as a
// Docker daemon. A fresh system has no package lists.
const installScript = `
policy=/usr/sbin/policy-rc.d
[ -e $policy ] || { trap 'rm $policy' EXIT; printf '#!/bin/sh\nexit 101\n' >$policy; chmod 755 $policy; }
install="apt-get install --yes --no-install-recommends $0"
$install || { apt-get update && $install; }`

// requirePackage makes sure that a program is installed. As root on Debian it installs the
// package.
func (b *builder) requirePackage(ctx context.Context, program, name string) error {
	if _, err := exec.LookPath(program); err == nil {
		return nil
	}
	if _, err := exec.LookPath("apt-get"); err != nil || os.Geteuid() != 0 {
		return fmt.Errorf("the program %s is missing: install it with this system's package manager; Debian has it in %s", program, name)
	}
	_, _ = fmt.Fprintf(b.log, "installing the package %s, for the program %s\n", name, program)
	cmd := exec.CommandContext(ctx, "sh", "-c", installScript, name)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("install the package %s, for the program %s: %w\n%s", name, program, err, output)
	}
	return nil
}
