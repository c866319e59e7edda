package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// kindName is the name of the cluster that kind makes, with which the names of its
// containers begin.
const kindName = "apportion"

const docker = "docker"

// workerLabel is on each of kind's nodes but the control plane.
const workerLabel = "example.com/worker"

// containerName is that of kind's worker number index.
func containerName(index int) string {
	if index == 0 {
		return kindName + "-worker"
	}
	return fmt.Sprintf("%s-worker%d", kindName, index+1)
}

// containerRoot is where the host has the root folder of the node's container. It
// changes when the container is restarted, and does not exist while that is away.
func (n *Node) containerRoot() string {
	processes := "/proc"
	if n.cluster.ownDocker() { // the daemon's process ids are those of its machine
		processes = fmt.Sprintf("/proc/%d/root/proc", n.cluster.controlPlane.holder.pid())
	}
	return filepath.Join(processes, n.containerPID(), "root")
}

// containerPID is the process id of the container as its Docker daemon sees it, "0" if it
// does not run and empty if there is none.
func (n *Node) containerPID() string {
	pid, _ := n.cluster.docker(context.Background(), "inspect", "--format", "{{.State.Pid}}", n.container)
	return strings.TrimSpace(string(pid))
}

// KindDir is where a cluster that kind makes keeps its files: a place of the user's, who
// need not be root.
func KindDir() string {
	cache, err := os.UserCacheDir()
	if err != nil { // there is no home
		cache = os.TempDir()
	}
	return filepath.Join(cache, "apportion-kind")
}

// DockerAnswers says whether there is a Docker daemon to use.
func DockerAnswers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := output(exec.CommandContext(ctx, docker, "version"))
	return err
}

// ownDocker says whether the cluster has a Docker daemon of its own, on the machine that
// a cluster without Docker has for its control plane.
func (c *Cluster) ownDocker() bool { return c.state.Kind && !c.state.inDocker() }

func (c *Cluster) dockerHost() string { return "unix://" + filepath.Join(c.dir, "docker.sock") }

// withDocker prepares a program that talks to the cluster's Docker daemon.
func (c *Cluster) withDocker(ctx context.Context, program string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, arguments...)
	cmd.Dir = c.state.SourceDir
	if c.ownDocker() {
		cmd.Env = append(os.Environ(), "DOCKER_HOST="+c.dockerHost())
	}
	return cmd
}

// docker runs a command of Docker's and returns what it printed.
func (c *Cluster) docker(ctx context.Context, arguments ...string) ([]byte, error) {
	return output(c.withDocker(ctx, docker, arguments...))
}

// kind runs the kind that the repository pins. What it says goes to its log.
func (c *Cluster) kind(ctx context.Context, arguments ...string) error {
	process := c.process("kind")
	log, err := process.openLog()
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := c.withDocker(ctx, "go", append([]string{"tool", "kind"}, append(arguments, "--name", kindName)...)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("kind %s: %w%s", strings.Join(arguments, " "), err, process.logTail())
	}
	return nil
}

// startKind has kind make the cluster.
func (c *Cluster) startKind(ctx context.Context) error {
	if c.ownDocker() {
		if err := c.startDocker(ctx); err != nil {
			return err
		}
	}
	nodeImage, err := c.nodeImage(ctx)
	if err != nil {
		return err
	}
	config := filepath.Join(c.dir, "kind.yaml")
	if err := writeFile(config, []byte(c.kindConfig(nodeImage == KindImage)), 0o644); err != nil {
		return err
	}
	arguments := []string{"create", "cluster", "--config", config, "--kubeconfig", c.Kubeconfig(), "--wait", "5m"}
	if nodeImage != "" {
		arguments = append(arguments, "--image", nodeImage)
	}
	started := time.Now()
	c.say("kind makes a cluster of %d nodes; this takes about a minute, and longer where it pulls kindest/node", len(c.nodes)+1)
	if err := c.kind(ctx, arguments...); err != nil {
		return fmt.Errorf("%w\n(Where kindest/node cannot be pulled, \"make kind-image\" makes an image for the nodes, and KIND_IMAGE names one that is there.)", err)
	}
	c.say("kind has made the cluster after %s", since(started))
	// It runs on the host, where the user's manifests are.
	kubectl := filepath.Join(c.dir, "of-kind", "kubectl")
	if err := os.MkdirAll(filepath.Dir(kubectl), 0o755); err != nil {
		return err
	}
	if _, err := c.docker(ctx, "cp", "--follow-link", kindName+"-control-plane:/usr/bin/kubectl", kubectl); err != nil {
		return err
	}
	if err := c.writeKubectlScript(strconv.Quote(kubectl)); err != nil {
		return err
	}
	if err := c.LoadImage(ctx, imagePath(c.state.BinDir, busybox)); err != nil {
		return err
	}
	return c.waitPods(ctx)
}

// nodeImage returns the image for the nodes: that of the environment, or the one made
// here, or none if kind is to pull its own.
func (c *Cluster) nodeImage(ctx context.Context) (string, error) {
	if named := os.Getenv("KIND_IMAGE"); named != "" && !c.ownDocker() {
		return named, nil
	}
	tar := imagePath(c.state.BinDir, kindNode)
	if !exists(tar) {
		return "", nil
	}
	c.say("loading the nodes' image into Docker")
	_, err := c.docker(ctx, "load", "--input", tar)
	return KindImage, err
}

// kindConfig is the cluster for kind. The image made here has neither a DNS server nor
// kind's network, and only nftables.
func (c *Cluster) kindConfig(madeHere bool) string {
	layout, address := network{}, ""
	if c.ownDocker() {
		layout = c.network()
		address = ", apiServerPort: 6443, apiServerAddress: " + layout.controlPlane()
	}
	patches := []string{"{kind: KubeletConfiguration, failCgroupV1: false}"}
	if madeHere {
		address += ", disableDefaultCNI: true, kubeProxyMode: nftables"
		patches = append(patches, "{kind: ClusterConfiguration, dns: {disabled: true}}")
	}
	var text strings.Builder
	fmt.Fprintf(&text, "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnetworking: {podSubnet: %s%s}\nkubeadmConfigPatches:\n", layout.pods(), address)
	for _, patch := range patches {
		fmt.Fprintf(&text, "- %q\n", patch)
	}
	text.WriteString("nodes:\n- role: control-plane\n")
	for _, node := range c.nodes {
		fmt.Fprintf(&text, "- role: worker\n  labels: {%s: \"true\"}\n  kubeadmConfigPatches:\n  - \"{kind: JoinConfiguration, nodeRegistration: {name: %s}}\"\n", workerLabel, node.Name)
	}
	return text.String()
}

// runtimeScript is runc for a host whose root lacks CAP_SYS_RESOURCE, which Docker gives
// to privileged containers.
const runtimeScript = `#!/bin/sh
for argument do
	case $before in
	--bundle) file=$argument/config.json ;;
	--process) file=$argument ;;
	*) file= ;;
	esac
	[ -f "$file" ] && sed -i 's/"CAP_SYS_RESOURCE",//g' "$file"
	before=$argument
done
exec runc "$@"
`

// startDocker starts a Docker daemon on a machine of its own, so that it changes nothing
// on the host and ends with the machine. The host reaches its containers and pods.
func (c *Cluster) startDocker(ctx context.Context) error {
	file := func(name string) string { return filepath.Join(c.dir, name) }
	config, err := json.Marshal(map[string]any{
		"hosts": []string{c.dockerHost()}, "data-root": file("docker"), "exec-root": "/run/docker", "pidfile": "/run/docker.pid",
		"deprecated-key-path": "/run/docker.key", "cgroup-parent": "/" + groupName(c.dir),
		"iptables": false, "ip6tables": false,
		"default-runtime": "confined", "runtimes": map[string]any{"confined": map[string]any{"path": file("runc")}},
	})
	if err != nil {
		return err
	}
	if err := writeFile(file("docker.json"), config, 0o644); err != nil {
		return err
	}
	if err := writeFile(file("runc"), []byte(runtimeScript), 0o755); err != nil {
		return err
	}
	// kind mounts this folder.
	if err := c.bootWithMountPoints(ctx, []string{"/lib/modules"}); err != nil {
		return err
	}
	if err := c.network().connectControlPlane(c.controlPlane); err != nil {
		return err
	}
	if _, err := c.controlPlane.run(ctx, nil, "mount", "-t", "tmpfs", "tmpfs", "/run"); err != nil {
		return err
	}
	daemon := c.process(docker)
	if err := c.controlPlane.launch(daemon, "/usr/sbin/dockerd", "--config-file", file("docker.json")); err != nil {
		return err
	}
	err = c.waitReady(ctx, time.Minute, func(ctx context.Context) error {
		_, err := c.docker(ctx, "version")
		return err
	}, daemon)
	if err != nil {
		return err
	}
	// kind takes a network of this name if there is one.
	_, err = c.docker(ctx, "network", "create", "--subnet", c.network().containers(), "--opt", "com.docker.network.bridge.name=nodes", "kind")
	if err == nil {
		_, err = c.controlPlane.run(ctx, nil, "ip", "route", "add", c.network().pods(), "dev", "nodes")
	}
	return err
}
