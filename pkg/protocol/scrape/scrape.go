// Package scrape reads the current values of the exporter's metrics: from a Prometheus, or from the
// exporters themselves. It sends no credentials to either, so a cluster's exporters give it UIDs and no names.
package scrape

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
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/protocol/chartpod"
	"apportion.dev/apportion/pkg/protocol/metricstoken"
)

const (
	// mostBytes is how much is read from an exporter, and patience for how long.
	mostBytes = 8 << 20
	patience  = 10 * time.Second
	atOnce    = 8

	componentLabel, component = "app.kubernetes.io/component", "exporter"
	// Selector selects the exporters' pods, and perhaps others.
	Selector = componentLabel + "=" + component
)

// Query evaluates an expression on the Prometheus at a URL.
func Query(ctx context.Context, url, expression string) (model.Vector, error) {
	client, err := api.NewClient(api.Config{Address: url})
	if err != nil {
		return nil, fmt.Errorf("connect to Prometheus: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	value, _, _, err := prometheus.NewAPI(client).Query(ctx, expression, time.Time{})
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", err)
	}
	samples, _ := value.(model.Vector)
	return samples, nil
}

// Exporter is a running pod of the chart's exporter.
type Exporter struct{ namespace, name, address, port string }

// Scraper reads exporters.
type Scraper struct {
	Client kubernetes.Interface
	// Namespace has the exporters, which are then read at their own addresses. If it is empty, they may
	// be in any namespace, and are read through the API server.
	Namespace string
}

// Among returns the exporter among the pods of a node, or nil.
func (s Scraper) Among(pods []*corev1.Pod) *Exporter {
	for _, pod := range pods {
		// The chart's name may be overridden, so if a namespace is given, match on that instead. Labels
		// are anybody's to set, but the host's PID namespace is only for those who are trusted with nodes.
		ours := pod.Namespace == s.Namespace || s.Namespace == "" && pod.Spec.HostPID && pod.Labels["app.kubernetes.io/name"] == "apportion"
		if !ours || pod.Labels[componentLabel] != component || pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil {
			continue
		}
		for _, port := range chartpod.Program(&pod.Spec).Ports {
			if port.Name == "metrics" {
				return &Exporter{pod.Namespace, pod.Name, pod.Status.PodIP, strconv.Itoa(int(port.ContainerPort))}
			}
		}
	}
	return nil
}

// All returns the samples of the wanted metrics. If exporters fail, it returns the error of one, and
// the samples of the others.
func (s Scraper) All(ctx context.Context, exporters []*Exporter, wanted func(metric string) bool) (model.Vector, error) {
	samples := make([]model.Vector, len(exporters))
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i, e := range exporters {
		group.Go(func() (err error) {
			if samples[i], err = s.read(ctx, e, wanted); err != nil {
				return fmt.Errorf("exporter %s: %w; or specify --prometheus", e.name, err)
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.Concat(samples...), err
}

// Local returns all samples of the exporter at a port of the loopback interface.
func Local(ctx context.Context, port int) (model.Vector, error) {
	return Scraper{}.read(ctx, &Exporter{address: "127.0.0.1", port: strconv.Itoa(port)}, func(string) bool { return true })
}

func (s Scraper) read(ctx context.Context, e *Exporter, wanted func(string) bool) (samples model.Vector, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	body, err := s.open(ctx, e)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, body.Close()) }()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(io.LimitReader(body, mostBytes))
	for name, family := range families {
		if err == nil && wanted(name) {
			var more model.Vector
			more, err = expfmt.ExtractSamples(&expfmt.DecodeOptions{}, family)
			samples = append(samples, more...)
		}
	}
	return samples, err
}

func (s Scraper) open(ctx context.Context, e *Exporter) (io.ReadCloser, error) {
	if s.Namespace == "" && s.Client != nil {
		return s.Client.CoreV1().Pods(e.namespace).ProxyGet("http", e.name, e.port, "metrics", map[string]string{metricstoken.OwnParameter: "true"}).Stream(ctx)
	}
	url := "http://" + net.JoinHostPort(e.address, e.port) + "/metrics"
	if s.Namespace != "" {
		url += "?" + metricstoken.OwnParameter + "=true"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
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
