package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"apportion.dev/apportion/pkg/node/mps"
)

// serveStatus serves probes and metrics until stop is called. A server that fails meanwhile does
// not stop the supervisor, because that would end the work of MPS clients.
func serveStatus(ctx context.Context, address string, supervisor *mps.Supervisor) (stop func() error, err error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another --http-address", err)
	}
	server := &http.Server{Handler: statusHandler(supervisor), ReadHeaderTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	return func() error {
		closed := server.Close()
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			return errors.Join(closed, fmt.Errorf("serve --http-address: %w", err))
		}
		return closed
	}, nil
}

func statusHandler(supervisor *mps.Supervisor) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(daemonCollector(supervisor.List), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	// Listing takes the supervisor's lock, so the probe times out if the supervisor hangs. A daemon
	// that fails is no reason to restart those of the other GPUs.
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) { supervisor.List() })
	// During an update the previous pod answers at the socket until this one takes over.
	client := mps.New(supervisor.Socket())
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if _, err := client.List(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return mux
}

var (
	daemonState  = prometheus.NewDesc("apportion_mps_daemon_state", "1 for the state that the MPS control daemon of a GPU is in.", []string{"uuid", "state"}, nil)
	daemonClaims = prometheus.NewDesc("apportion_mps_daemon_claims", "Claims that use the MPS control daemon of a GPU.", []string{"uuid"}, nil)
)

// daemonCollector is a [prometheus.Collector] of the daemons that it lists.
type daemonCollector func() []mps.GPU

func (daemonCollector) Describe(out chan<- *prometheus.Desc) {
	out <- daemonState
	out <- daemonClaims
}

func (list daemonCollector) Collect(out chan<- prometheus.Metric) {
	for _, gpu := range list() {
		out <- prometheus.MustNewConstMetric(daemonState, prometheus.GaugeValue, 1, gpu.UUID, string(gpu.State))
		out <- prometheus.MustNewConstMetric(daemonClaims, prometheus.GaugeValue, float64(len(gpu.Claims)), gpu.UUID)
	}
}
