package server

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"
)

// stuckTime is how long a source may go without a new map. A working one publishes every few
// seconds, even while the API server is unreachable.
const stuckTime = 5 * time.Minute

// Monitor answers /healthz, /readyz and /metrics for a map. It needs no login, and reveals nothing
// about the cluster.
type Monitor struct {
	http.Handler
	requests *prometheus.CounterVec
	inFlight prometheus.Gauge
	stale    prometheus.Gauge
	// updated is when the newest map came, nil while no map is served.
	updated atomic.Pointer[time.Time]
}

// NewMonitor returns a monitor that is healthy, and ready only during [Monitor.Serve].
func NewMonitor() *Monitor {
	m := &Monitor{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "apportion_map_requests_total", Help: "HTTP requests that the map has answered, by status code."}, []string{"code"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{Name: "apportion_map_requests_in_flight", Help: "Open HTTP requests, including one event stream for each viewer."}),
		stale:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "apportion_map_stale", Help: "1 while the map is out of date because a watch of the cluster fails."}),
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(m.requests, m.inFlight, m.stale, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if updated := m.updated.Load(); updated != nil && time.Since(*updated) > stuckTime {
			http.Error(w, "the map has not been updated since "+updated.Format(time.RFC3339), http.StatusInternalServerError)
		}
	})
	// A stale map stays ready: all replicas are stale together, and the page says so.
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if m.updated.Load() == nil {
			http.Error(w, "the map is still reading the cluster, or is stopping", http.StatusServiceUnavailable)
		}
	})
	m.Handler = mux
	return m
}

// Serve is [Serve] for the handler of a source's map, which it monitors.
func (m *Monitor) Serve(ctx context.Context, listener net.Listener, source Source, handler http.Handler) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { m.follow(ctx, source); return nil })
	group.Go(func() error {
		return Serve(ctx, listener, promhttp.InstrumentHandlerInFlight(m.inFlight, promhttp.InstrumentHandlerCounter(m.requests, handler)))
	})
	return group.Wait()
}

func (m *Monitor) follow(ctx context.Context, source Source) {
	defer m.updated.Store(nil)
	for {
		current, newer := source.Map()
		if current.StaleSince.IsZero() {
			m.stale.Set(0)
		} else {
			m.stale.Set(1)
		}
		m.updated.Store(new(time.Now()))
		select {
		case <-newer:
		case <-ctx.Done():
			return
		}
	}
}
