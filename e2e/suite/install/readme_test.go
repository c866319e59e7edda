package install

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"k8s.io/client-go/util/cert"

	"apportion.dev/apportion/e2e/cluster"
)

const repository = "../../.."

// installCommands are a page's commands for a registry, with the README's value for a cluster without GPUs.
func installCommands(t *testing.T, page, prefix string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, page))
	must(t, err)
	const fake = "fake: {enabled: true}"
	block := regexp.MustCompile("(?s)<!-- install -->\n```sh\nREGISTRY=\\S+([^`]*\nhelm upgrade --install [^`#]*)\n```").FindSubmatch(text)
	if block == nil || !strings.Contains(string(text), "`"+fake+"`") {
		t.Fatalf("%s must have, after <!-- install -->, a block that sets REGISTRY first and ends with helm upgrade --install, and must name `%s`", page, fake)
	}

	values := filepath.Join(t.TempDir(), "values.yaml")
	must(t, os.WriteFile(values, []byte(fake+"\n"), 0o644))
	return "REGISTRY=" + prefix + strings.NewReplacer("values.yaml", values, "linux/amd64", "linux/"+runtime.GOARCH).Replace(string(block[1]))
}

// upgradeCommands are those of the manual, for a user who has no file of values. To save minutes, the
// new image is the installed one under another tag.
func upgradeCommands(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, "docs/upgrade.md"))
	must(t, err)
	block := regexp.MustCompile("<!-- upgrade -->\n```sh\nREGISTRY=\\S+([^`]*)```").FindSubmatch(text)
	if block == nil {
		t.Fatal("docs/upgrade.md must have, after <!-- upgrade -->, a block that sets REGISTRY first")
	}

	commands := regexp.MustCompile(`docker build .*--tag (\S+).*`).ReplaceAllString(string(block[1]), "docker tag $$INSTALLED $1 &&")
	// The block must stop by itself, as it does in a reader's shell.
	return "set +e\nINSTALLED=$REGISTRY/apportion:$TAG" + strings.ReplaceAll(commands, "values.yaml", filepath.Join(t.TempDir(), "values.yaml"))
}

// startRegistry serves a registry with TLS in the cluster's network. The nodes trust it, and
// so does a program with the returned directory in SSL_CERT_DIR.
func startRegistry(t *testing.T, c *cluster.Cluster) (server *httptest.Server, certificates string) {
	t.Helper()
	server = httptest.NewUnstartedServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	must(t, server.Listener.Close())
	var err error
	server.Listener, err = c.Listen()
	must(t, err)
	address := server.Listener.Addr().(*net.TCPAddr)
	certificate, key, err := cert.GenerateSelfSignedCertKey(address.IP.String(), nil, nil)
	must(t, err)
	pair, err := tls.X509KeyPair(certificate, key)
	must(t, err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	t.Cleanup(server.Close)
	must(t, c.TrustRegistry(address.String(), certificate))
	certificates = t.TempDir()
	must(t, os.WriteFile(filepath.Join(certificates, "registry.crt"), certificate, 0o644))
	return server, certificates
}

// userEnvironment has helm and kubectl for the cluster, and nobody's credentials.
func userEnvironment(t *testing.T, c *cluster.Cluster, certificates string) []string {
	t.Helper()
	helm, err := c.HelmProgram(t.Context())
	must(t, err)
	helm, err = filepath.Abs(helm)
	must(t, err)
	home := t.TempDir()
	must(t, os.Symlink(helm, filepath.Join(home, "helm")))
	must(t, os.WriteFile(filepath.Join(home, "config.json"), []byte("{}"), 0o600))
	direct := "198.18.0.0/15," + os.Getenv("NO_PROXY") + "," + os.Getenv("no_proxy")
	return append(os.Environ(),
		"PATH="+home+":"+filepath.Dir(c.Kubectl())+":"+os.Getenv("PATH"), "KUBECONFIG="+c.Kubeconfig(),
		"HELM_CONFIG_HOME="+home, "HELM_CACHE_HOME="+home, "HELM_DATA_HOME="+home, "DOCKER_CONFIG="+home,
		"SSL_CERT_DIR="+certificates+":/etc/ssl/certs", "NO_PROXY="+direct, "no_proxy="+direct,
		"MAKEFLAGS=", "VERSION=", "ARCHS=", "PLAIN_HTTP=", "REGISTRY_USERNAME=", "REGISTRY_PASSWORD=")
}

func TestTheReadmesCommandsGivePodsAGPU(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	install(t, readme)
}

func TestTheCommandsWithoutDockerGivePodsAGPU(t *testing.T) { install(t, "docs/install.md") }

const readme = "README.md"

func TestTheCommandsForOneMachineGiveAPodAGPU(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	ctx := t.Context()
	options := cluster.OptionsForTests("install", t.Output())
	options.Nodes = []cluster.NodeSpec{{Name: "node-a"}}
	c, err := cluster.Up(ctx, options)
	must(t, err)
	t.Cleanup(func() { must(t, c.Down(context.WithoutCancel(ctx))) })
	docker, err := c.Podman(ctx)
	must(t, err)

	text, err := os.ReadFile(filepath.Join(repository, "docs/install.md"))
	must(t, err)
	block := regexp.MustCompile("<!-- install on one machine -->\n```sh\n([^`]*)```").FindSubmatch(text)
	if block == nil {
		t.Fatal("docs/install.md must have a block of commands after <!-- install on one machine -->")
	}
	values := filepath.Join(t.TempDir(), "values.yaml")
	must(t, os.WriteFile(values, []byte("fake: {enabled: true}\n"), 0o644))

	// ctr is beside Helm, and talks to the node's containerd. A socket's path must be short, hence the link.
	helm, err := c.HelmProgram(ctx)
	must(t, err)
	socket := filepath.Join(t.TempDir(), "c")
	must(t, os.Symlink(c.Nodes()[0].BackingPath("/run/containerd/containerd.sock"), socket))
	commands := fmt.Sprintf("PATH=%q:%q:$PATH\nsudo() { CONTAINERD_ADDRESS=%q \"$@\"; }\n%s", filepath.Dir(docker), filepath.Dir(absolute(t, helm)), socket, block[1])
	shell := exec.CommandContext(ctx, "bash", "-uxc", strings.ReplaceAll(commands, "values.yaml", values))
	shell.Dir = repository
	shell.Env = userEnvironment(t, c, t.TempDir())
	shell.Stdout = t.Output()
	shell.Stderr = t.Output()
	must(t, shell.Run())

	wantPodsWithAGPU(t, c)
	wantCommitInImage(t, c)
}

func wantCommitInImage(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	commit := strings.TrimSpace(run(t, repository, nil, "git", "describe", "--always"))

	version, err := c.RunKubectl(t.Context(), nil, "exec", "--namespace", cluster.DriverNamespace, pluginPod(t, c), "--", "apportion", "--version")
	must(t, err)
	if !strings.Contains(string(version), "(commit "+commit) {
		t.Errorf("the image's version is %q, want the commit %s", version, commit)
	}
}

func wantPodsWithAGPU(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, pod := range []string{"one-gpu", "extended-resource"} {
		_, err := c.RunKubectl(t.Context(), nil, "apply", "-f", filepath.Join(absolute(t, repository), "demo", pod+".yaml"))
		must(t, err)
		must(t, cluster.Eventually(t.Context(), "nvidia-smi lists one GPU in the pod "+pod, func(ctx context.Context) (bool, error) {
			output, err := c.RunKubectl(ctx, nil, "logs", pod)
			if err != nil {
				return false, err
			}
			return strings.Count(string(output), "(UUID: GPU-") == 1, fmt.Errorf("its log is %q", output)
		}))
	}
}

// install follows a page, on a cluster whose only node has the taint of GPUs.
func install(t *testing.T, page string) {
	ctx := t.Context()
	options := cluster.OptionsForTests("install", t.Output())
	options.Nodes = []cluster.NodeSpec{{Name: "node-a"}}
	c, err := cluster.Up(ctx, options)
	must(t, err)
	t.Cleanup(func() { must(t, c.Down(context.WithoutCancel(ctx))) })
	server, certificates := startRegistry(t, c)
	prefix := server.Listener.Addr().String() + "/team"
	kubectl := func(t *testing.T, arguments ...string) string {
		t.Helper()
		output, err := c.RunKubectl(ctx, nil, arguments...)
		must(t, err)
		return string(output)
	}
	defer func() {
		if t.Failed() {
			t.Log(kubectl(t, "get", "pods,events", "--all-namespaces"))
		}
	}()

	commands := installCommands(t, page, prefix)
	if page == readme {
		docker, err := c.Podman(ctx)
		must(t, err)
		// In a first attempt the nodes find no image, so Helm times out.
		failing := "docker() { :; }\n" + commands + " --timeout 5s"
		commands = fmt.Sprintf("PATH=%q:$PATH\nif (%s); then exit 1; fi\n%s\n%s", filepath.Dir(docker), failing, commands, upgradeCommands(t))
	}
	kubectl(t, "taint", "nodes", "--all", "nvidia.com/gpu=present:NoSchedule")
	shell := exec.CommandContext(ctx, "bash", "-euxc", commands)
	shell.Dir, shell.Env, shell.Stdout, shell.Stderr = repository, userEnvironment(t, c, certificates), t.Output(), t.Output()
	archs := []string{"amd64", "arm64"}
	if testing.Short() {
		archs = []string{runtime.GOARCH}
		shell.Env = append(shell.Env, "ARCHS="+runtime.GOARCH)
	}
	must(t, shell.Run())
	kubectl(t, "taint", "nodes", "--all", "nvidia.com/gpu-")

	images := strings.Fields(kubectl(t, "get", "daemonsets,deployments", "--namespace", cluster.DriverNamespace, "-o", "jsonpath={..spec..image}"))
	if images = slices.Compact(images); len(images) != 1 || !strings.HasPrefix(images[0], prefix+"/apportion:") {
		t.Fatalf("the driver's pods have the images %q, want one from %s", images, prefix)
	}
	if page != readme && !slices.Equal(architecturesOf(t, server, images[0]), archs) {
		t.Errorf("the image is not for %q", archs)
	}

	wantPodsWithAGPU(t, c)
	wantCommitInImage(t, c)

	// Time slices and MPS run the fake driver's shell scripts in the image.
	said := kubectl(t, "exec", "--namespace", cluster.DriverNamespace, pluginPod(t, c), "--", "sh", "-c", "mkfifo /dev/shm/fifo && cat /etc/os-release")
	if !strings.Contains(said, "VERSION_ID=") {
		t.Errorf("the image's shell says %q", said)
	}
}

func pluginPod(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	client, err := c.Client()
	must(t, err)
	pod, err := c.Nodes()[0].PluginPod(t.Context(), client)
	must(t, err)
	return pod.Name
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	must(t, err)
	return path
}

func architecturesOf(t *testing.T, server *httptest.Server, image string) []string {
	t.Helper()
	reference, err := name.ParseReference(image)
	must(t, err)
	index, err := remote.Index(reference, remote.WithContext(t.Context()), remote.WithTransport(server.Client().Transport))
	must(t, err)
	manifest, err := index.IndexManifest()
	must(t, err)
	var archs []string
	for _, entry := range manifest.Manifests {
		archs = append(archs, entry.Platform.Architecture)
	}
	return archs
}
