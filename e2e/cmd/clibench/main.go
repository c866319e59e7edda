// Command clibench measures each command of the CLI that reads a cluster, and one preemption, beside
// kubectl. The API server is real, and its nodes, pods and claims are only objects.
package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/busycluster"
)

func main() {
	nodes := flag.Int("nodes", 1000, "how many nodes of 8 GPUs there are")
	programs := flag.String("programs", "", "directories with apportion and apportion-operator, separated by commas")
	keep := flag.Bool("keep", false, "leave the cluster running until Ctrl-C")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *nodes, strings.FieldsFunc(*programs, func(r rune) bool { return r == ',' }), *keep)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "clibench:", err)
		os.Exit(1)
	}
}

// row is a command line, and the text on its standard output that ends it, if it does not end by itself.
type row struct {
	args, until string
	member      bool
}

var rows = []row{
	{args: "owners --pod serve-3-1"},
	{args: "owners --node node-3"},
	{args: "owners"},
	{args: "owners -n team-0"},
	{args: "owners --watch", until: "serve-0-0"},
	{args: "explain waiting -n team-0", member: true},
	{args: "explain waiting -n team-0"},
	{args: "defrag"},
	{args: "top --once"},
	{args: "doctor"},
	{args: "preflight"},
	{args: "support-bundle"},
}

type bench struct {
	dir     string
	central *cluster.Central
	client  kubernetes.Interface
}

func run(ctx context.Context, nodes int, programs []string, keep bool) (err error) {
	var b bench
	// The directory of a cluster must have a short path.
	if b.dir, err = os.MkdirTemp("", "cb-"); err != nil {
		return err
	}
	if b.central, err = cluster.StartCentral(ctx, cluster.Options{Dir: b.dir, Log: os.Stderr}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.central.Stop(), os.RemoveAll(b.dir)) }()
	if b.client, err = kubernetes.NewForConfig(b.central.Config); err != nil {
		return err
	}
	if err := errors.Join(busycluster.Populate(ctx, b.client, busycluster.Options{Nodes: nodes, Mixed: true}), b.addMember(ctx), b.addGPUNodes(ctx, nodes)); err != nil {
		return err
	}

	fmt.Printf("%-48s %8s %9s %9s\n", fmt.Sprint(nodes, " nodes"), "CPU, s", "Peak, MiB", "Requests")
	for _, kind := range []string{"resourceclaims", "pods"} {
		err = errors.Join(err, b.measure(ctx, "kubectl", row{args: "get " + kind + " -A"}))
	}
	for _, dir := range programs {
		fmt.Println(dir)
		for _, r := range rows {
			err = errors.Join(err, b.measure(ctx, filepath.Join(dir, "apportion"), r))
		}
		err = errors.Join(err, b.preempt(ctx, filepath.Join(dir, "apportion-operator")))
	}

	if keep {
		fmt.Println(b.central.Kubeconfig())
		<-ctx.Done()
	}
	return err
}

func (b *bench) memberConfig() string { return filepath.Join(b.dir, "member") }

// addMember adds a user who may read one namespace, and the slices and classes.
func (b *bench) addMember(ctx context.Context) error {
	for _, args := range []string{
		"create clusterrole member --verb=get,list --resource=pods,events,resourcequotas,resourceclaims,resourceclaimtemplates",
		"create rolebinding member -n team-0 --clusterrole=member --user=member",
		"create clusterrole devices --verb=list --resource=resourceslices,deviceclasses",
		"create clusterrolebinding devices --clusterrole=devices --user=member",
	} {
		if _, err := b.central.RunKubectl(ctx, nil, strings.Fields(args)...); err != nil {
			return err
		}
	}

	config, err := clientcmd.LoadFromFile(b.central.Kubeconfig())
	if err != nil {
		return err
	}
	for _, user := range config.AuthInfos {
		user.Impersonate = "member"
	}
	return clientcmd.WriteToFile(*config, b.memberConfig())
}

// addGPUNodes adds what doctor begins with.
func (b *bench) addGPUNodes(ctx context.Context, nodes int) error {
	for _, args := range []string{"create -f ../deployments/helm/apportion/crds", "wait --for=condition=Established crd --all"} {
		if _, err := b.central.RunKubectl(ctx, nil, strings.Fields(args)...); err != nil {
			return err
		}
	}

	var objects []byte
	for n := range nodes {
		objects = fmt.Appendf(objects, "---\napiVersion: fleet.apportion.dev/v1alpha1\nkind: GPUNode\nmetadata: {name: node-%d}\nstatus: {gpus: 8, healthyGPUs: 8}\n", n)
	}
	_, err := b.central.RunKubectl(ctx, objects, "create", "-f", "-")
	return err
}

// measure runs a command, and prints its row. The exit status is an answer too, except 1 and 2.
func (b *bench) measure(ctx context.Context, program string, r row) error {
	name, kubeconfig := filepath.Base(program)+" "+r.args, b.central.Kubeconfig()
	if r.member {
		name, kubeconfig = name+", as a member", b.memberConfig()
	}

	cmd := exec.CommandContext(ctx, program, strings.Fields(r.args)...) //nolint:gosec // The caller names the programs.
	cmd.Env = []string{"KUBECONFIG=" + kubeconfig, "HOME=" + b.dir}
	cmd.Dir = b.dir
	return b.report(ctx, name, cmd, func() error { return runUntil(cmd, r.until) })
}

// runUntil interrupts a command once it has printed a text, unless that is empty.
func runUntil(cmd *exec.Cmd, text string) error {
	var notes bytes.Buffer
	cmd.Stderr = &notes
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		return err
	}

	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		if text != "" && strings.Contains(lines.Text(), text) {
			text = ""
			err = cmd.Process.Signal(os.Interrupt)
		}
	}
	if failure := cmd.Wait(); failure != nil && cmd.ProcessState.ExitCode() < 3 {
		return fmt.Errorf("%w: %s", failure, &notes)
	}
	return errors.Join(err, lines.Err())
}

// report prints what a command costs while run runs it.
func (b *bench) report(ctx context.Context, name string, cmd *exec.Cmd, run func() error) error {
	before, beforeErr := b.requests(ctx)
	// A child's peak begins at that of its parent, which this resets.
	debug.FreeOSMemory()
	resetErr := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)
	runErr := run()
	after, afterErr := b.requests(ctx)
	if err := errors.Join(beforeErr, resetErr, runErr, afterErr); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	state := cmd.ProcessState
	fmt.Printf("%-48s %8.1f %9d %9.0f\n", name, (state.UserTime() + state.SystemTime()).Seconds(), state.SysUsage().(*syscall.Rusage).Maxrss>>10, after-before)
	return nil
}

var requestCount = regexp.MustCompile(`(?m)^apiserver_request_total\{.*\bresource="(\w+)".*\} (\S+)$`)

// requests counts those for objects, without the API server's own for its leases and endpoints.
func (b *bench) requests(ctx context.Context) (total float64, _ error) {
	metrics, err := b.client.Discovery().RESTClient().Get().AbsPath("/metrics").SetHeader("Accept", "text/plain").DoRaw(ctx)
	for _, sample := range requestCount.FindAllStringSubmatch(string(metrics), -1) {
		count, parseErr := strconv.ParseFloat(sample[2], 64)
		err = errors.Join(err, parseErr)
		if sample[1] != "leases" && !strings.HasPrefix(sample[1], "endpoint") {
			total += count
		}
	}
	return total, err
}
