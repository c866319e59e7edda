package feed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/api"
	prometheus "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpumap"
)

const (
	measureInterval = 10 * time.Second
	// mostExporters limits how many exporters are scraped, and mostBytes how much is read from each.
	mostExporters = 100
	mostBytes     = 8 << 20
)

// exporter is one of the chart's exporter pods.
type exporter struct{ namespace, name, address, port string }

func (f *Feed) exporterAmong(pods []*corev1.Pod) *exporter {
	for _, pod := range pods {
		// The chart's name may be overridden, so if a namespace is given, match on that instead. Labels
		// are anybody's to set, but the host's PID namespace is only for those who are trusted with nodes.
		ours := pod.Namespace == f.options.ExporterNamespace || f.options.ExporterNamespace == "" && pod.Spec.HostPID && pod.Labels["app.kubernetes.io/name"] == "apportion"
		if !ours || pod.Labels["app.kubernetes.io/component"] != "exporter" || pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil {
			continue
		}
		for _, port := range pod.Spec.Containers[0].Ports {
			if port.Name == "metrics" {
				return &exporter{pod.Namespace, pod.Name, pod.Status.PodIP, strconv.Itoa(int(port.ContainerPort))}
			}
		}
	}
	return nil
}

func (f *Feed) keepMeasuring(ctx context.Context) {
	for ok := true; ok; ok = pause(ctx, measureInterval) {
		f.measure(ctx)
	}
}

// Measured waits for a map that was made after an attempt to read metrics.
func (f *Feed) Measured(ctx context.Context) *gpumap.Map {
	f.measure(ctx)
	_, newer := f.Map()
	wake(f.toMap)
	select {
	case <-newer:
	case <-ctx.Done():
	}
	m, _ := f.Map()
	return m
}

func (f *Feed) measure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, measureInterval)
	defer cancel()
	read := f.scrapeAll
	if f.options.Prometheus != "" {
		read = f.query
	}
	samples, err := read(ctx)
	usage := gpumap.UsageOf(samples)
	f.warn("Utilization is not known everywhere", err)
	f.change(func() { f.usage = usage })
}

func (f *Feed) query(ctx context.Context) (model.Vector, error) {
	client, err := api.NewClient(api.Config{Address: f.options.Prometheus})
	if err != nil {
		return nil, err
	}
	value, _, err := prometheus.NewAPI(client).Query(ctx, gpumap.UsageQuery, time.Time{})
	samples, _ := value.(model.Vector)
	if err == nil && len(samples) == 0 {
		err = errors.New("no exporter's metrics are in Prometheus")
	}
	return samples, err
}

// scrapeAll returns what it got, even with an error.
func (f *Feed) scrapeAll(ctx context.Context) (model.Vector, error) {
	var exporters []*exporter
	for _, n := range f.allNodes() {
		if n.node != nil && n.exporter != nil {
			exporters = append(exporters, n.exporter)
		}
	}
	if len(exporters) > mostExporters {
		return nil, fmt.Errorf("there are more than %d exporters: specify --prometheus", mostExporters)
	}
	samples := make([]model.Vector, len(exporters))
	var group errgroup.Group
	group.SetLimit(8)
	for i, e := range exporters {
		group.Go(func() (err error) {
			if samples[i], err = f.scrape(ctx, e); err != nil {
				return fmt.Errorf("exporter %s: %w; or specify --prometheus", e.name, err)
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.Concat(samples...), err
}

func (f *Feed) scrape(ctx context.Context, e *exporter) (samples model.Vector, _ error) {
	body, err := f.open(ctx, e)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(io.LimitReader(body, mostBytes))
	for name, family := range families {
		if err == nil && gpumap.IsUsage(name) {
			var more model.Vector
			more, err = expfmt.ExtractSamples(&expfmt.DecodeOptions{}, family)
			samples = append(samples, more...)
		}
	}
	return samples, err
}

func (f *Feed) open(ctx context.Context, e *exporter) (io.ReadCloser, error) {
	if f.options.ExporterNamespace == "" {
		return f.options.Client.CoreV1().Pods(e.namespace).ProxyGet("http", e.name, e.port, "metrics", nil).Stream(ctx)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(e.address, e.port)+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, errors.Join(errors.New(response.Status), response.Body.Close())
	}
	return response.Body, nil
}
