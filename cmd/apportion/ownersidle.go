package main

import (
	"context"
	"fmt"
	"net/url"

	"github.com/prometheus/common/model"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/ownership/report"
	"apportion.dev/apportion/pkg/protocol/scrape"
	"apportion.dev/apportion/pkg/util/display"
)

// idleFlags are the flags of "owners --idle".
type idleFlags struct {
	enabled    bool
	prometheus string
	options    report.IdleOptions
}

func (f *idleFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.enabled, "idle", false, "Only owners that are not using their devices, the longest idle first.")
	flags.DurationVar(&f.options.AtLeast, "for", 0, "With --idle, only owners that have been idle for at least this long, such as 2h; for a table 1m by default.")
	flags.StringVar(&f.prometheus, "prometheus", "", "With --idle, URL of a Prometheus with the exporter's metrics; without one, the exporters are scraped.")
}

// check refuses flags that do not go together.
func (f *idleFlags) check(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	switch {
	case !f.enabled && (changed("for") || changed("prometheus")):
		return command.Usagef("--for and --prometheus are about idle GPUs: add --idle")
	case !f.enabled:
		return nil
	case changed("by") || changed("watch"):
		return command.Usagef("--idle cannot be combined with --by and --watch")
	case f.options.AtLeast < 0:
		return command.Usagef("--for %s is negative: write it like 2h", f.options.AtLeast)
	case changed("socket") && f.prometheus == "":
		return command.Usagef("the kubelet plugin does not measure GPU utilization: specify --prometheus, or omit --socket")
	}
	// Every pod is idle while it starts. Programs get all, as they always have.
	if output := cmd.Flag("output").Value.String(); !changed("for") && output != "json" && output != "yaml" {
		f.options.AtLeast = gpu.IdleAfter
	}
	return checkPrometheus(f.prometheus)
}

// checkPrometheus checks the value of --prometheus, which may be empty.
func checkPrometheus(address string) error {
	if u, err := url.Parse(address); address != "" && (err != nil || u.Host == "") {
		return command.Usagef("--prometheus %q is not a URL; write it like http://localhost:9090", address)
	}
	return nil
}

// measuring returns the options, which ask Prometheus or else the exporters of the source's cluster.
func (f *idleFlags) measuring(source report.Source) report.IdleOptions {
	options := f.options
	options.Measure = func(ctx context.Context, nodes []string) (model.Vector, error) {
		if cluster, ok := source.(*report.Cluster); ok && f.prometheus == "" {
			return scrapeIdle(ctx, cluster.Typed, nodes)
		}
		return scrape.Query(ctx, f.prometheus, report.IdleMetric)
	}
	return options
}

// scrapeIdle reads the exporters of some nodes.
func scrapeIdle(ctx context.Context, client kubernetes.Interface, nodes []string) (model.Vector, error) {
	list, err := client.CoreV1().Pods("").List(ctx, metav1.ListOptions{LabelSelector: scrape.Selector})
	if err != nil {
		return nil, fmt.Errorf("find the exporters: %w; or specify --prometheus", err)
	}
	pods := map[string][]*corev1.Pod{}
	for i := range list.Items {
		pod := &list.Items[i]
		pods[pod.Spec.NodeName] = append(pods[pod.Spec.NodeName], pod)
	}
	scraper := scrape.Scraper{Client: client}
	var exporters []*scrape.Exporter
	var without []string
	for _, node := range nodes {
		if e := scraper.Among(pods[node]); e != nil {
			exporters = append(exporters, e)
		} else {
			without = append(without, node)
		}
	}
	samples, err := scraper.All(ctx, exporters, func(metric string) bool { return metric == report.IdleMetric })
	if err == nil && len(without) > 0 {
		err = fmt.Errorf("found no running exporter on %s: set the chart's exporter.enabled, or specify --prometheus", display.Some(without, 3))
	}
	return samples, err
}
