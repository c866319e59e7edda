package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/ownership/report"
)

// ownersOptions are the flags of "owners".
type ownersOptions struct {
	clusterFlags
	shown                report.Options
	socket               string
	watch, allNamespaces bool
	idle                 idleFlags
	surroundings
}

func newOwnersCommand(s surroundings) *cobra.Command {
	o := &ownersOptions{surroundings: s, shown: report.Options{Now: s.now, Terminal: s.terminal}}
	output := newOutputFlag(report.Table, report.Wide, report.JSON, report.YAML)
	by := &outputFlag{allowed: []string{report.ByNamespace, report.ByWorkload, report.ByNode}}
	cmd := &cobra.Command{
		Use:   "owners",
		Short: "Show who holds which GPU, partition or share",
		Long: `Shows which claims hold which GPUs, partitions and shares, and the pods and containers
that use them: of the whole cluster or, with --node, of one node, from the API server;
with --socket, of the node on which it runs, from the kubelet plugin itself.

GPUS is the part of a GPU that is held, MEMORY the memory of that part. A claim that
several pods use has a line for each. In a narrow terminal, less important columns are
left out; -o wide shows all. --by sums up the parts of GPUs, and SHARE is the
percentage of all GPUs, or of a node's.

--idle shows who does not use what they hold, and for how long, as the exporter has
measured it.`,
		Example: `# Who holds what?
apportion owners
# Who is on this GPU, or on a partition of it?
apportion owners --gpu GPU-4f3a1b2c-8d0e-4c55-9d3b-0f6a7c1e2d34
# Where does this pod run, and who else is there?
apportion owners --pod team-a/train-0 -o wide
# How much does each team use, and how much is free?
apportion owners --by namespace
# Who has held a GPU for two hours without using it?
apportion owners --idle --for 2h
# On a node, without the API server
apportion owners --socket /var/lib/kubelet/plugins/gpu.apportion.dev/ownership/ownership.sock`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.shown.By, o.shown.Output, o.shown.Program = by.value, output.value, cmd.Root().DisplayName()
			if err := o.complete(cmd); err != nil {
				return err
			}
			return o.run(cmd)
		},
	}
	flags := cmd.Flags()
	o.addClusterFlags(flags, "Only claims in this namespace; all namespaces by default.")
	flags.BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "Claims in all namespaces, even with --namespace.")
	flags.StringVar(&o.shown.Driver, "driver-name", "gpu.apportion.dev", "Name of the DRA driver, if not the installed one.")
	flags.StringVar(&o.socket, "socket", "", "Socket of the plugin's ownership service, in place of the API server.")
	flags.StringVar(&o.shown.Node, "node", "", "Only the GPUs of this node.")
	flags.StringVar(&o.shown.Pod, "pod", "", "Only what this pod uses, as name or namespace/name.")
	flags.StringVar(&o.shown.GPU, "gpu", "", "Only this GPU with its partitions and shares, or only this partition: UUID or device name.")
	flags.Var(by, "by", "Sum up by namespace, workload or node.")
	flags.VarP(output, "output", "o", "Output format.")
	flags.BoolVarP(&o.watch, "watch", "w", false, "Print again after every change.")
	o.idle.add(flags)
	return cmd
}

// complete checks the flags and fills in what follows from them.
func (o *ownersOptions) complete(cmd *cobra.Command) error {
	for _, name := range []string{"kubeconfig", "context", "node", "driver-name"} {
		if o.socket != "" && cmd.Flags().Changed(name) {
			return command.Usagef("specify only one of --socket and --%s", name)
		}
	}
	// An unset shell variable must not widen what is shown.
	for _, name := range []string{"socket", "node", "namespace", "pod", "gpu", "driver-name"} {
		if f := cmd.Flags().Lookup(name); f.Changed && f.Value.String() == "" {
			return command.Usagef("--%s is empty: specify a value, or omit the flag", name)
		}
	}
	if err := o.idle.check(cmd); err != nil {
		return err
	}
	if !o.allNamespaces {
		o.shown.Namespace = o.namespace
	}
	if o.shown.By != "" && (o.shown.Pod != "" || o.shown.GPU != "") {
		return command.Usagef("--by cannot be combined with --pod and --gpu, as what they leave out would be missing from the sums")
	}
	namespace, name, qualified := strings.Cut(o.shown.Pod, "/")
	switch {
	case !qualified:
		return nil
	case namespace == "" || name == "" || strings.Contains(name, "/"):
		return command.Usagef("--pod %q is neither a name nor namespace/name", o.shown.Pod)
	case o.shown.Namespace != "" && o.shown.Namespace != namespace:
		return command.Usagef("--pod %q is not in --namespace %q", o.shown.Pod, o.shown.Namespace)
	}
	o.shown.Namespace = namespace // No other namespace needs to be read.
	return nil
}

func (o *ownersOptions) run(cmd *cobra.Command) error {
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	go new(memorySaver).run(ctx, ownersHeap)

	source, err := o.source(cmd.Context(), cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	if o.idle.enabled {
		return o.shown.ShowIdle(cmd.Context(), source, o.idle.measuring(source), cmd.OutOrStdout(), cmd.ErrOrStderr())
	}
	if o.watch {
		return o.shown.Watch(cmd.Context(), source, cmd.OutOrStdout())
	}
	return o.shown.Show(cmd.Context(), source, cmd.OutOrStdout(), cmd.ErrOrStderr())
}

func (o *ownersOptions) source(ctx context.Context, notes io.Writer) (report.Source, error) {
	if o.socket != "" {
		client, err := o.dial(o.socket)
		return &report.Node{Client: client, Socket: o.socket, Namespace: o.shown.Namespace}, err
	}
	clients, err := o.connect(o.kubeconfig, o.context)
	if errors.Is(err, errNoCluster) {
		return nil, fmt.Errorf("%w: specify --kubeconfig, or --socket on a node", errNoCluster)
	} else if err != nil {
		return nil, err
	}

	if clients.foreignDriver && o.idle.enabled {
		return nil, fmt.Errorf("it is not known which GPUs are idle, because the driver %s does not measure that: omit --idle", o.shown.Driver)
	}
	if clients.foreignDriver {
		err = warn(notes, []string{foreignNotice(o.shown.Driver)})
	}
	if clients.noDriver {
		o.shown.NoDriver = true
		err = warn(notes, []string{noDriverNotice})
	}
	if o.shown.Namespace == "" && !o.allNamespaces && ownersForbidden(ctx, clients, "") && !ownersForbidden(ctx, clients, clients.namespace) {
		o.shown.Namespace = clients.namespace
		err = errors.Join(err, warn(notes, []string{onlyNamespace(clients.namespace)}))
	}
	return &report.Cluster{Typed: clients.typed, Metadata: clients.metadata, Options: &o.shown}, err
}

// ownersForbidden is false after any other error, with which the command's own requests fail too.
func ownersForbidden(ctx context.Context, c *clients, namespace string) bool {
	_, err := c.typed.ResourceV1().ResourceClaims(namespace).List(ctx, metav1.ListOptions{Limit: 1})
	if err == nil {
		_, err = c.typed.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{Limit: 1})
	}
	return apierrors.IsForbidden(err)
}
