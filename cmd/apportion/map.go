package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/server"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/plan/assume"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// feedFlags are those that "map" and "top" have in common.
type feedFlags struct {
	planFlags
	feed feed.Options
}

func (o *feedFlags) add(cmd *cobra.Command, namespaceUsage string) {
	o.addCluster(cmd, namespaceUsage)
	cmd.Flags().StringVar(&o.feed.Prometheus, "prometheus", "", "URL of a Prometheus with the exporter's metrics; without one, up to 100 exporters are scraped.")
}

// follow maps the cluster while use runs.
func (o *feedFlags) follow(ctx context.Context, use func(context.Context, *feed.Feed) error) error {
	if err := checkPrometheus(o.feed.Prometheus); err != nil {
		return err
	}
	c, err := o.connect(o.kubeconfig, o.context)
	if err != nil {
		return err
	}
	o.feed.Client, o.feed.GPUNodes, o.feed.Driver = c.typed, c.gpuNodes, o.driverName

	if c.noDriver {
		o.feed.Notice = noDriverNotice
	}
	o.foreignDriver = c.foreignDriver
	if o.foreignDriver {
		o.feed.GPUNodes = gpunode.Client{}
		o.feed.Notice = foreignNotice(o.driverName) + " Health is unknown."
		if o.feed.Prometheus == "" {
			o.feed.Notice += " Utilization is unknown without --prometheus."
		}
	}

	// Instance types depend on the driver's name, which is known only now.
	if o.feed.Explain {
		if o.nodeSettings != nil && !o.nodeSettings.Changed("compute-domains") {
			o.sharing.ComputeDomains, _ = assume.Channels(c.classes, &manifests.Objects{}, true) // It warns only of manifests.
		}
		if o.feed.Assumptions, err = o.adoptSettings(c.classes, nil); err != nil {
			return err
		}
		o.feed.OwnCloudOnly = len(o.instanceTypes) == 0
		if o.feed.InstanceTypes, err = o.types(&manifests.Objects{}); err != nil {
			return err
		}
	}
	return explainList(feed.Run(ctx, o.feed, use))
}

// mapOptions are the flags of "map".
type mapOptions struct {
	feedFlags
	port              uint16
	noBrowser, shared bool
	hosts, proxies    []string
	proxy             server.Proxy
	metricsAddress    string
}

func newMapCommand(s surroundings) *cobra.Command {
	o := &mapOptions{planFlags: newPlanFlags(s.connect), feed: feed.Options{Explain: true}}
	cmd := &cobra.Command{
		Use:   "map",
		Short: "Show the cluster's GPUs in a browser",
		Long: `Serves a page on this machine that shows every GPU and who holds it, why pods wait, what is
broken or wasted, and what would happen if manifests were applied or a node was drained.
It reads the cluster with your kubeconfig, writes nothing, and stops on Ctrl-C.`,
		Example: `# Open the map
apportion map
# With prices for what-if, and metrics from Prometheus
apportion map --instance-types types.yaml --prometheus http://localhost:9090`,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.add(cmd, "Open the page filtered to this namespace.")
	o.addNewNodes(cmd)
	flags := cmd.Flags()
	flags.Uint16Var(&o.port, "port", 0, "Port to listen on; a free one by default.")
	flags.StringVar(&o.metricsAddress, "metrics-address", "", "Address for /healthz, /readyz and /metrics, such as :8081; disabled if empty.")
	flags.BoolVar(&o.noBrowser, "no-browser", false, "Only print the address.")
	flags.StringSliceVar(&o.hosts, "hosts", nil, "Host names at which the map may be reached, in addition to localhost.")
	flags.BoolVar(&o.shared, "shared", false, "Listen on all addresses, and show each user only the names that the user's permissions in the cluster allow. The Helm chart sets this flag.")
	flags.StringSliceVar(&o.proxies, "trusted-proxies", nil, "With --shared: networks, such as 10.1.2.0/24, whose user and group headers are trusted.")
	flags.StringVar(&o.proxy.UserHeader, "user-header", "X-Forwarded-User", "Header in which a trusted proxy names the user.")
	flags.StringVar(&o.proxy.GroupHeader, "group-header", "X-Forwarded-Groups", "Header in which a trusted proxy names the user's groups.")
	flags.StringVar(&o.feed.ExporterNamespace, "exporter-namespace", "", "Scrape the exporters of this namespace at their own addresses, not through the API server.")
	return cmd
}

func (o *mapOptions) run(cmd *cobra.Command) error {
	for _, text := range o.proxies {
		prefix, err := netip.ParsePrefix(text)
		if err != nil || !o.shared {
			return command.Usagef("--trusted-proxies %q: specify networks such as 10.1.2.0/24, and --shared", text)
		}
		o.proxy.Addresses = append(o.proxy.Addresses, prefix)
	}
	host := "127.0.0.1"
	if o.shared {
		host = ""
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(int(o.port))))
	if err != nil {
		return fmt.Errorf("%w; specify another --port", err)
	}
	defer listener.Close()
	monitor := server.NewMonitor()
	group, ctx := errgroup.WithContext(cmd.Context())
	if o.metricsAddress != "" {
		probes, err := net.Listen("tcp", o.metricsAddress)
		if err != nil {
			return fmt.Errorf("--metrics-address: %w", err)
		}
		group.Go(func() error { return server.Serve(ctx, probes, monitor) })
	}
	group.Go(func() error {
		err := o.follow(ctx, func(ctx context.Context, f *feed.Feed) error { return o.serve(ctx, cmd, listener, f, monitor) })
		if cmd.Context().Err() != nil && errors.Is(err, context.Canceled) {
			return nil // It was stopped before it had read the cluster.
		}
		return err
	})
	return group.Wait()
}

// serve prints the map's address and answers there until ctx ends.
func (o *mapOptions) serve(ctx context.Context, cmd *cobra.Command, listener net.Listener, f *feed.Feed, monitor *server.Monitor) error {
	address := url.URL{Scheme: "http", Host: listener.Addr().String(), Path: "/"}
	if o.namespace != "" {
		address.RawQuery = url.Values{"namespace": {o.namespace}}.Encode()
	}
	access := server.ByCluster(o.feed.Client, o.proxy)
	if !o.shared {
		token := rand.Text()
		access, address.Fragment = server.ByToken(token), "token="+token
	}
	if _, err := fmt.Fprintln(cmd.OutOrStdout(), "The map is at", &address); err != nil {
		return err
	}
	if !o.shared && !o.noBrowser {
		if err := openBrowser(address.String()); err != nil {
			if err := warn(cmd.ErrOrStderr(), []string{"No browser could be started, so open the address yourself: " + err.Error()}); err != nil {
				return err
			}
		}
	}
	return monitor.Serve(ctx, listener, f, server.Handler(f, access, o.hosts))
}
