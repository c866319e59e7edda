package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"apportion.dev/apportion/build/image"
)

// podmanScript is "docker" for a machine that has no daemon and can pull no image. Podman keeps its
// state beside the script. A build gets this machine's Go with its caches, and its way to packages.
const podmanScript = `#!/bin/sh
set -e
if [ "$1" = build ]; then
	shift
	set -- build --pull-never --isolation=chroot --layers=false --build-arg GOPROXY="$(go env GOPROXY)" \
		-v "$(go env GOROOT):/usr/local/go:ro" -v "$(go env GOMODCACHE):/root/go/pkg/mod" -v "$(go env GOCACHE):/root/.cache/go-build" \
		-v /etc/apt:/etc/apt:ro -v /etc/ssl/certs:/etc/ssl/certs:ro "$@"
fi
exec unshare --mount sh -c 'mount -t tmpfs tmpfs /dev/shm && exec "$@"' - \
	podman --root "$(dirname "$0")/storage" --runroot /dev/shm/run --tmpdir /dev/shm/tmp --cgroup-manager cgroupfs --events-backend none "$@"
`

// goImageScript has the builder $0 import a Debian with a C compiler, under the name of the
// Dockerfile's GO_IMAGE.
const goImageScript = `set -eo pipefail
. /etc/os-release
mmdebstrap --variant=apt --include=gcc,libc6-dev,debian-archive-keyring "$VERSION_CODENAME" |
	"$0" import --change 'ENV PATH=/usr/local/go/bin:/usr/sbin:/usr/bin:/sbin:/bin' - "$(sed -n 's/^ARG GO_IMAGE=//p' Dockerfile)"`

// Podman returns the path of a program named docker that builds the Dockerfile without pulling an
// image. It needs root.
func (c *Cluster) Podman(ctx context.Context) (string, error) {
	b := c.builder()
	for _, name := range []string{"podman", "mmdebstrap"} {
		if err := b.requirePackage(ctx, name, name); err != nil {
			return "", err
		}
	}
	dockerfile, err := os.ReadFile(filepath.Join(b.source, "Dockerfile"))
	if err != nil {
		return "", err
	}

	name := filepath.Join("podman", docker)
	key := podmanScript + goImageScript + string(regexp.MustCompile(`ARG GO_IMAGE=.*`).Find(dockerfile))
	return filepath.Join(b.bin, name), b.once(ctx, name, key, func(path string) error {
		fmt.Fprintln(b.log, "making a base image for the Dockerfile")
		if err := writeFile(path, []byte(podmanScript), 0o755); err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, "bash", "-c", goImageScript, path)
		cmd.Dir = b.source
		_, err := output(cmd)
		return err
	})
}

// InstallDockerfile is [Cluster.InstallDriver] with the image of the Dockerfile. The user's Docker
// builds it if the cluster runs there, and otherwise [Cluster.Podman].
func (c *Cluster) InstallDockerfile(ctx context.Context, values map[string]any) (err error) {
	program := docker
	if !c.state.inDocker() {
		program, err = c.Podman(ctx)
		if err != nil {
			return err
		}
	}

	c.say("building the Dockerfile")
	tar := filepath.Join(c.dir, "apportion.tar")
	if err := os.RemoveAll(tar); err != nil { // Podman replaces no archive.
		return err
	}
	for _, arguments := range [][]string{{"build", "--tag", image.DriverName, c.state.SourceDir}, {"save", "--output", tar, image.DriverName}} {
		if _, err := output(exec.CommandContext(ctx, program, arguments...)); err != nil {
			return err
		}
	}

	return c.InstallDriverFrom(ctx, c.state.SourceDir, tar, values)
}
