package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"apportion.dev/apportion/build/image"
)

// KindImage is the image of kind's nodes that is made here, where kindest/node cannot be
// pulled. It has neither a DNS server nor storage.
const KindImage = "apportion.dev/kind-node:" + KubernetesVersion

const (
	kindNode   = "kind-node"
	debianRoot = "debian.tar"
)

// debianPackages and debianSettings are what kind's images/base/Dockerfile does to
// Debian: a systemd that starts only what the node needs.
const (
	debianPackages = "systemd-sysv,dbus,conntrack,iptables,nftables,iproute2,ethtool,util-linux,mount,kmod,libseccomp2,e2fsprogs,ca-certificates,jq,procps,runc,busybox-static"
	debianSettings = `cd "$1"
u=usr/lib/systemd/system
rm -f $u/multi-user.target.wants/* $u/local-fs.target.wants/* $u/basic.target.wants/* etc/systemd/system/*.wants/* \
	$u/sockets.target.wants/*udev* $u/sockets.target.wants/*initctl* $u/sysinit.target.wants/systemd-tmpfiles-setup.service
ln -s /dev/null etc/systemd/system/systemd-binfmt.service
echo ReadKMsg=no >>etc/systemd/journald.conf`
)

// BuildKindImage makes [KindImage] as a tar, if it is missing or something in it changed,
// and returns the tar's path. It uses the options SourceDir, BinDir and Log.
func BuildKindImage(ctx context.Context, o Options) (tarPath string, err error) {
	if o, err = o.withDefaults(); err != nil {
		return "", err
	}
	b := &builder{source: o.SourceDir, bin: o.BinDir, log: o.Log}
	if err := b.all(ctx, false, KubernetesVersion); err != nil {
		return "", err
	}
	return imagePath(b.bin, kindNode), b.kindImage(ctx)
}

func (b *builder) kindImage(ctx context.Context) error {
	if err := b.debian(ctx); err != nil {
		return err
	}
	if err := b.kubernetesImage(ctx); err != nil {
		return err
	}
	files, err := b.kindFiles(ctx)
	if err != nil {
		return err
	}
	const version = "kind-version"
	err = b.once(ctx, version, KubernetesVersion, func(path string) error { return writeFile(path, []byte(KubernetesVersion), 0o644) })
	if err != nil {
		return err
	}
	files = append(files, image.File{Path: "/kind/version", Source: filepath.Join(b.bin, version)})
	for name, folder := range map[string]string{
		kube: "/usr/bin", "containerd": "/usr/local/bin", "containerd-shim-runc-v2": "/usr/local/bin", "ctr": "/usr/local/bin",
		"ptp": "/opt/cni/bin", "host-local": "/opt/cni/bin", "loopback": "/opt/cni/bin",
		pause + ".tar": "/kind/images", busybox + ".tar": "/kind/images", kube + ".tar": "/kind/images",
	} {
		files = append(files, image.File{Path: filepath.Join(folder, name), Source: filepath.Join(b.bin, name)})
	}
	for _, name := range []string{"kubeadm", "kubelet", "kubectl"} {
		files = append(files, image.File{Path: "/usr/bin/" + name, Link: kube})
	}
	for _, unit := range []string{"kubelet", "containerd", "undo-mount-hacks"} {
		const folder = "/etc/systemd/system"
		name := unit + ".service"
		files = append(files, image.File{Path: filepath.Join(folder, "multi-user.target.wants", name), Link: filepath.Join(folder, name)})
	}
	slices.SortFunc(files, func(a, b image.File) int { return strings.Compare(a.Path, b.Path) })
	return b.imageOf(ctx, kindNode, image.Spec{
		Name: KindImage, Base: filepath.Join(b.bin, debianRoot), Files: files,
		Entrypoint: []string{"/usr/local/bin/entrypoint", "/sbin/init"},
		Env:        []string{"container=docker", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
		StopSignal: "SIGRTMIN+3", // ends systemd
	})
}

// debian makes the root folder of this machine's Debian release, whose C library the
// programs that are built here need.
func (b *builder) debian(ctx context.Context) error {
	if err := b.requirePackage(ctx, "mmdebstrap", "mmdebstrap"); err != nil {
		return err
	}
	release, err := exec.CommandContext(ctx, "sh", "-c", ". /etc/os-release && echo $VERSION_CODENAME").Output()
	if err != nil {
		return err
	}
	suite := strings.TrimSpace(string(release))
	return b.once(ctx, debianRoot, suite+debianPackages+debianSettings, func(path string) error {
		_, _ = fmt.Fprintf(b.log, "making a Debian %s for the nodes, which takes about two minutes\n", suite)
		_, err := output(exec.CommandContext(ctx, "mmdebstrap",
			"--variant=minbase", "--include="+debianPackages, "--customize-hook="+debianSettings, suite, path))
		return err
	})
}

// kubernetesImage makes the one image that all of the control plane and kube-proxy run
// from, by the names that kubeadm has for them.
func (b *builder) kubernetesImage(ctx context.Context) error {
	if err := b.requirePackage(ctx, "nft", "nftables"); err != nil {
		return err
	}
	nft, err := exec.LookPath("nft")
	if err != nil {
		return err
	}
	program := filepath.Join(b.bin, kube)
	names, err := exec.CommandContext(ctx, program, "kubeadm", "config", "images", "list", "--kubernetes-version="+KubernetesVersion).Output()
	if err != nil {
		return fmt.Errorf("ask kubeadm for the names of its images: %w", err)
	}
	images := strings.Fields(string(names))
	files := []image.File{
		{Path: "/usr/bin/" + kube, Source: program},
		{Path: "/usr/bin/" + etcd, Source: filepath.Join(b.bin, etcd)},
		{Path: "/usr/bin/nft", Source: nft},
		{Path: "/usr/local/bin/kube-proxy", Link: "/usr/bin/" + kube}, // where kubeadm has it
	}
	for _, name := range []string{apiServer, controllerManager, scheduler} {
		files = append(files, image.File{Path: "/usr/bin/" + name, Link: kube})
	}
	return b.imageOf(ctx, kube, image.Spec{
		Name: images[0], Aliases: images[1:], Files: files, Libraries: true, Env: []string{"PATH=/usr/bin"},
	})
}

// kindFiles are the files of kind's own node image, from its module, with ours in the
// place of those that have the same path.
func (b *builder) kindFiles(ctx context.Context) ([]image.File, error) {
	cmd := exec.CommandContext(ctx, "go", "mod", "download", "-json", "sigs.k8s.io/kind")
	cmd.Dir = b.source
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("download kind's module: %w", err)
	}
	var module struct{ Dir string }
	if err := json.NewDecoder(bytes.NewReader(output)).Decode(&module); err != nil {
		return nil, err
	}
	sources := map[string]string{}
	for _, root := range []string{filepath.Join(module.Dir, "images", "base", "files"), filepath.Join(b.source, "e2e", "kindnode")} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				sources[strings.TrimPrefix(path, root)] = path
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	var files []image.File
	for path, source := range sources {
		mode := int64(0o644)
		if filepath.Base(filepath.Dir(path)) == "bin" {
			mode = 0o755
		}
		files = append(files, image.File{Path: path, Source: source, Mode: mode})
	}
	return files, nil
}
