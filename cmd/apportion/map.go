package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/server"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
)

// feedFlags are those that "map" and "top" have in common.
type feedFlags struct {
	planFlags
	feed feed.Options
}

func (o *feedFlags) add(cmd *cobra.Command) {
	o.addCluster(cmd)
	cmd.Flags().StringVar(&o.feed.Prometheus, "prometheus", "", "URL of a Prometheus with the exporter's metrics; without one, up to 100 exporters are asked.")
}

// follow maps the cluster while use runs.
func (o *feedFlags) follow(ctx context.Context, use func(context.Context, *feed.Feed) error) error {
	if u, err := url.Parse(o.feed.Prometheus); o.feed.Prometheus != "" && (err != nil || u.Host == "") {
		return command.Usagef("--prometheus %q is not a URL; write it like http://localhost:9090", o.feed.Prometheus)
	}
	c, err := o.connect(o.kubeconfig, o.context)
	if err != nil {
		return err
	}
	o.feed.Client, o.feed.GPUNodes, o.feed.Driver = c.typed, c.gpuNodes, o.driverName
	return explainList(feed.Run(ctx, o.feed, use))
}

// mapOptions are the flags of "map".
type mapOptions struct {
	feedFlags
	port              uint16
	noBrowser, shared bool
	hosts, proxies    []string
	proxy             server.Proxy
}

func newMapCommand(s surroundings) *cobra.Command {
	o := &mapOptions{feedFlags: feedFlags{planFlags: newPlanFlags(s.connect)}}
	cmd := &cobra.Command{
		Use:   "map",
		Short: "Show the cluster's GPUs in a browser",
		Long: `Serves a page on this machine that shows every GPU and who holds it, why pods wait, what is
broken or wasted, and what would happen if manifests were applied or a node was drained.
It reads the cluster with your kubeconfig, writes nothing, and ends with Ctrl-C.`,
		Example: `# Open the map
apportion map
# With prices for what-if, and metrics from Prometheus
apportion map --instance-types types.yaml --prometheus http://localhost:9090`,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.add(cmd)
	o.addNewNodes(cmd)
	flags := cmd.Flags()
	flags.Uint16Var(&o.port, "port", 0, "Port to listen on; a free one by default.")
	flags.BoolVar(&o.noBrowser, "no-browser", false, "Only print the address.")
	flags.StringSliceVar(&o.hosts, "hosts", nil, "Names under which the map is reached, beside localhost.")
	flags.BoolVar(&o.shared, "shared", false, "Listen on all addresses, and show each user of the cluster the names that they may see. The chart sets it.")
	flags.StringSliceVar(&o.proxies, "trusted-proxies", nil, "With --shared: networks, such as 10.1.2.0/24, whose user and group headers are believed.")
	flags.StringVar(&o.proxy.UserHeader, "user-header", "X-Forwarded-User", "Header in which a trusted proxy names the user.")
	flags.StringVar(&o.proxy.GroupHeader, "group-header", "X-Forwarded-Groups", "Header in which it names the user's groups.")
	flags.StringVar(&o.feed.ExporterNamespace, "exporter-namespace", "", "Ask the exporters of this namespace at their own addresses, not through the API server.")
	return cmd
}

func (o *mapOptions) run(cmd *cobra.Command) (err error) {
	for _, text := range o.proxies {
		prefix, err := netip.ParsePrefix(text)
		if err != nil || !o.shared {
			return command.Usagef("--trusted-proxies %q: give networks such as 10.1.2.0/24, and --shared", text)
		}
		o.proxy.Addresses = append(o.proxy.Addresses, prefix)
	}
	if o.feed.InstanceTypes, err = o.types(&manifests.Objects{}); err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(25) // Most of the heap is packed objects, which cost the collector little.
	}
	host := "127.0.0.1"
	if o.shared {
		host = ""
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(int(o.port))))
	if err != nil {
		return fmt.Errorf("%w; give another --port", err)
	}
	defer listener.Close()
	return o.follow(cmd.Context(), func(ctx context.Context, f *feed.Feed) error {
		access, address := server.ByCluster(o.feed.Client, o.proxy), "http://"+listener.Addr().String()+"/"
		if !o.shared {
			token := rand.Text()
			access, address = server.ByToken(token), address+"#token="+token
		}
		fmt.Fprintln(cmd.OutOrStdout(), "The map is at", address)
		if !o.shared && !o.noBrowser {
			if err := openBrowser(address); err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "Open it in a browser, as none could be started:", err)
			}
		}
		return server.Serve(ctx, listener, server.Handler(f, access, o.hosts))
	})
}

// openBrowser does nothing without a desktop. It does not wait, as the browser may outlive the map.
func openBrowser(address string) error {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	} else if os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "" {
		return nil
	}
	browser := exec.Command(program, address)
	browser.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of the reach of Ctrl-C
	if err := browser.Start(); err != nil {
		return err
	}
	return browser.Process.Release()
}
