package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/build/image"
)

// DefaultDir is where a cluster keeps its files. It is on a disk, not in /run,
// because images and containers may need more room than a tmpfs has; and it is
// short, because the path of a socket has at most 107 bytes.
const DefaultDir = "/var/lib/apportion-cluster"

// maxDir is the longest folder, in bytes, that leaves the sockets below a node's
// /var/lib/kubelet/plugins_registry room for their names.
const maxDir = 32

// Options say what cluster to run. The zero value is a cluster of two nodes with
// different fake GPUs.
type Options struct {
	// Dir is where the cluster keeps its files; DefaultDir by default, and [KindDir] for
	// one of kind's. There is one cluster for each folder.
	Dir string
	// SourceDir is the root of the repository; by default the one around the
	// current folder.
	SourceDir string
	// BinDir is where the programs are built, and kept for the next time;
	// E2E_BIN_DIR or else e2e/.bin of the repository by default.
	BinDir string
	// Prebuilt says that BinDir has what [Stage] has put there, so nothing is built.
	Prebuilt bool
	// Kind has kind make the cluster in Docker: in the daemon that answers, or if none
	// does in one of the cluster's own.
	Kind bool
	// Kubernetes is the release to run, such as "1.34.4"; KubernetesVersion by default. A
	// release is compiled the first time. Kind has only the default.
	Kubernetes string
	// Nodes are the cluster's nodes; DefaultNodes by default.
	Nodes []NodeSpec
	// FeatureGates are set in all programs of Kubernetes.
	FeatureGates map[string]bool
	// Admission is the API server's AdmissionConfiguration, as YAML; none by default. Kind
	// has none.
	Admission string
	// DefaultRequestRate leaves kube-controller-manager at its 20 requests a second, as kind always does.
	DefaultRequestRate bool
	// Log receives progress messages, one a line; they are discarded by default.
	Log io.Writer
}

// NodeSpec is one node to run.
type NodeSpec struct {
	Name string `json:"name"`
	// FakeGPUs are the products of the node's fake GPUs, such as
	// "h100-sxm5-80gb:2". Only InstallDriver uses them.
	FakeGPUs string            `json:"fakeGPUs,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	// DefaultTimers leaves the kubelet's retries as slow as they are in a user's cluster.
	DefaultTimers bool `json:"defaultTimers,omitempty"`
	// HostPIDs leaves the node in the host's PID namespace, whose IDs the NVIDIA driver reports.
	HostPIDs bool `json:"hostPIDs,omitempty"`
}

// DefaultNodes are two nodes with different products, as ParseNodes reads them.
const DefaultNodes = "node-a=h100-sxm5-80gb:8,node-b=a100-sxm4-40gb:2"

// Cluster is a running cluster, or one that is being started or stopped.
type Cluster struct {
	// hasOtherSource is true once the driver of another checkout, such as an old release, was installed.
	hasOtherSource bool
	dir            string
	state          state
	snapshotter    string
	controlPlane   machine
	nodes          []*Node
	log            io.Writer
}

// state is what a cluster's folder says about it. It is written before anything is
// made, so that what a killed program left behind can be found.
type state struct {
	Kind         bool            `json:"kind,omitempty"`
	Kubernetes   string          `json:"kubernetes"`
	Nodes        []NodeSpec      `json:"nodes"`
	FeatureGates map[string]bool `json:"featureGates,omitempty"`
	Admission    string          `json:"admission,omitempty"`
	BinDir       string          `json:"binDir"`
	SourceDir    string          `json:"sourceDir"`
	// DefaultRequestRate is as in [Options].
	DefaultRequestRate bool `json:"defaultRequestRate,omitempty"`
	// Network is -1 for a cluster in a Docker daemon that was there.
	Network int `json:"network"`
}

// inDocker says whether kind made the cluster in a Docker daemon that was there.
func (s state) inDocker() bool { return s.Kind && s.Network < 0 }

// Names in a cluster's folder.
const (
	stateFile  = "cluster.json"
	logsFolder = "logs"
	pidsFolder = "pids"
)

func statePath(dir string) string { return filepath.Join(dir, stateFile) }

// ErrNotUp says that no cluster is up in a folder.
var ErrNotUp = errors.New("no cluster is up")

// Attach returns the cluster that is up in a folder (DefaultDir if empty), or
// ErrNotUp. It does not check that all its programs run: WriteStatus shows that.
func Attach(dir string) (*Cluster, error) {
	if dir == "" {
		dir = DefaultDir
	}
	recorded, err := readState(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s: start one with localcluster up", ErrNotUp, dir)
	} else if err != nil {
		return nil, err
	}
	c := newCluster(dir, recorded, io.Discard)
	if c.controlPlane.holder.pid() == 0 {
		return nil, fmt.Errorf("%w in %s any more: start one with localcluster up", ErrNotUp, dir)
	}
	return c, nil
}

func readState(dir string) (state, error) {
	var recorded state
	data, err := os.ReadFile(statePath(dir))
	if err != nil {
		return recorded, err
	}
	if err := json.Unmarshal(data, &recorded); err != nil {
		return recorded, fmt.Errorf("read %s: %w", statePath(dir), err)
	}
	return recorded, nil
}

func newCluster(dir string, s state, log io.Writer) *Cluster {
	c := &Cluster{dir: dir, state: s, controlPlane: newMachine(dir, s.BinDir, controlPlaneName), log: log}
	for index, spec := range s.Nodes {
		node := &Node{
			Name: spec.Name, FakeGPUs: spec.FakeGPUs, labels: spec.Labels,
			cluster: c, index: index, machine: newMachine(dir, s.BinDir, spec.Name),
		}
		if spec.HostPIDs {
			node.machine.namespaces &^= unix.CLONE_NEWPID
			node.machine.group = []string{groupName(dir), spec.Name + ".system"}
		}
		if s.Kind {
			node.container = containerName(index)
		}
		c.nodes = append(c.nodes, node)
	}
	return c
}

func (c *Cluster) writeState() error {
	data, err := json.MarshalIndent(c.state, "", "  ")
	if err != nil {
		return err
	}
	return writeFile(statePath(c.dir), append(data, '\n'), 0o644)
}

// Kubeconfig is the path of the administrator's kubeconfig.
func (c *Cluster) Kubeconfig() string { return filepath.Join(c.dir, "kubeconfig") }

// RESTConfig is the administrator's configuration for client-go, without client-side
// rate limits and without a proxy.
func (c *Cluster) RESTConfig() (*rest.Config, error) {
	config, err := clientcmd.BuildConfigFromFlags("", c.Kubeconfig())
	if err != nil {
		return nil, err
	}
	config.QPS = -1
	config.Proxy = func(*http.Request) (*url.URL, error) { return nil, nil }
	return config, nil
}

func (c *Cluster) client() (*kubernetes.Clientset, error) {
	config, err := c.RESTConfig()
	if err != nil {
		return nil, err
	}
	return kubernetes.NewForConfig(config)
}

// Nodes are the cluster's nodes in the order of the options.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// Node returns a node by name, or nil.
func (c *Cluster) Node(name string) *Node {
	if i := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return c.nodes[i]
	}
	return nil
}

// SignalAPIServer freezes it with SIGSTOP, and thaws it with SIGCONT.
func (c *Cluster) SignalAPIServer(signal syscall.Signal) error {
	pid := c.process(apiServer).pid()
	if pid == 0 {
		return errors.New("the API server does not run")
	}
	return syscall.Kill(pid, signal)
}

func (c *Cluster) process(name string) process { return process{name: name, dir: c.dir} }

func (c *Cluster) binary(name string) string { return filepath.Join(c.state.BinDir, name) }

// kubernetes is the program of e2e/kube with the release that the cluster runs.
func (c *Cluster) kubernetes() string { return c.binary(kubeProgram(c.state.Kubernetes)) }

func (c *Cluster) network() network { return network{number: c.state.Network} }

// machines lists all machines, the control plane's last.
func (c *Cluster) machines() []machine {
	var list []machine
	for _, node := range c.nodes {
		list = append(list, node.machine)
	}
	return append(list, c.controlPlane)
}

// processes lists all long-lived programs, in the order in which they are started.
func (c *Cluster) processes() []process {
	if c.state.inDocker() {
		return nil
	}
	list := []process{c.controlPlane.holder}
	if c.state.Kind {
		return append(list, c.process(docker))
	}
	for _, program := range c.controlPlanePrograms() {
		list = append(list, c.process(program.name))
	}
	for _, node := range c.nodes {
		list = append(list, node.machine.holder, node.containerd(), node.kubelet())
	}
	return list
}

func (c *Cluster) say(format string, values ...any) {
	// Progress is for the reader; that it cannot be written changes nothing.
	_, _ = fmt.Fprintf(c.log, format+"\n", values...)
}

// withDefaults checks the options and fills in what they leave out.
func (o Options) withDefaults() (_ Options, err error) {
	if o.Log == nil {
		o.Log = io.Discard
	}
	if o.Dir == "" && o.Kind {
		o.Dir = KindDir()
	} else if o.Dir == "" {
		o.Dir = DefaultDir
	}
	if o.Kubernetes, err = checkRelease(o.Kubernetes); err != nil {
		return o, err
	}
	if o.Kind && o.Kubernetes != KubernetesVersion {
		return o, fmt.Errorf("kind's nodes have Kubernetes %s here: run %s without kind", KubernetesVersion, o.Kubernetes)
	}
	if o.Kind && o.Admission != "" {
		return o, errors.New("kind's API server takes no admission configuration here: run without kind")
	}
	if len(o.Nodes) == 0 {
		if o.Nodes, err = ParseNodes(DefaultNodes); err != nil {
			return o, err
		}
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return o, err
	}
	if err := checkDir(o.Dir); err != nil {
		return o, err
	}
	if err := checkNodes(o.Nodes); err != nil {
		return o, err
	}
	if o.SourceDir == "" {
		if o.SourceDir, err = image.FindRepository(); err != nil {
			return o, err
		}
	}
	o.BinDir = cmp.Or(o.BinDir, os.Getenv("E2E_BIN_DIR"), filepath.Join(o.SourceDir, "e2e", ".bin"))
	o.BinDir, err = filepath.Abs(o.BinDir)
	return o, err
}

func checkDir(dir string) error {
	if len(dir) > maxDir {
		return fmt.Errorf("the cluster's folder %s is too long for the sockets in it: use one of at most %d bytes", dir, maxDir)
	}
	for _, folder := range nodeFolders {
		if dir == folder || strings.HasPrefix(dir, folder+"/") {
			return fmt.Errorf("the cluster's folder must not be in %s, which each node has for itself", folder)
		}
	}
	return nil
}

func (c *Cluster) matches(o Options) bool {
	return c.state.Kind == o.Kind && c.state.Kubernetes == o.Kubernetes && reflect.DeepEqual(c.state.Nodes, o.Nodes) && maps.Equal(c.state.FeatureGates, o.FeatureGates) &&
		c.state.Admission == o.Admission
}
