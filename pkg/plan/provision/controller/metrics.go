package controller

import (
	"errors"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	runtimemetrics "sigs.k8s.io/controller-runtime/pkg/metrics"

	"apportion.dev/apportion/pkg/plan/provision"
)

type metrics struct {
	pending, reserved     prometheus.Gauge
	bound, errors, rounds prometheus.Counter
	pauses                *prometheus.GaugeVec
	events                *prometheus.CounterVec
	planning              prometheus.Histogram
}

func newMetrics() *metrics {
	m := &metrics{
		pending:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "apportion_provisioner_pending_pods", Help: "Pods with claims that kube-scheduler could not place."}),
		reserved: prometheus.NewGauge(prometheus.GaugeOpts{Name: "apportion_provisioner_reserved_nodeclaims", Help: "NodeClaims that wait for their node or their pods."}),
		bound:    prometheus.NewCounter(prometheus.CounterOpts{Name: "apportion_provisioner_bound_pods_total", Help: "Planned pods that were on their new nodes when those were released."}),
		errors:   prometheus.NewCounter(prometheus.CounterOpts{Name: "apportion_provisioner_errors_total", Help: "Rounds in which a read or a write failed."}),
		rounds:   prometheus.NewCounter(prometheus.CounterOpts{Name: "apportion_provisioner_rounds_total", Help: "Rounds without an error or an overdue plan. A leader has at least one a minute."}),
		pauses:   prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "apportion_provisioner_pauses", Help: "Offerings and workloads that are paused because new nodes failed or went unused."}, []string{"kind"}),
		events:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: "apportion_provisioner_events_total", Help: "Nodes planned, launched, failed and so on, by the reason of their Events."}, []string{"reason"}),
		planning: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "apportion_provisioner_plan_duration_seconds", Help: "Time to read the cluster and make a plan."}),
	}
	for _, reason := range slices.Concat(provision.NormalReasons, provision.WarningReasons) {
		m.events.WithLabelValues(string(reason))
	}
	return m
}

func (m *metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.pending, m.reserved, m.bound, m.errors, m.rounds, m.pauses, m.events, m.planning}
}

func (m *metrics) register() error {
	var errs []error
	for _, c := range m.all() {
		errs = append(errs, runtimemetrics.Registry.Register(c))
	}
	return errors.Join(errs...)
}

func (m *metrics) unregister() {
	for _, c := range m.all() {
		runtimemetrics.Registry.Unregister(c)
	}
}

func (m *metrics) observe(p *provision.Provisioner, now time.Time, waiting int) {
	offerings, workloads := p.Paused(now)
	m.pauses.WithLabelValues("offering").Set(float64(offerings))
	m.pauses.WithLabelValues("workload").Set(float64(workloads))
	m.pending.Set(float64(waiting))
	m.reserved.Set(float64(p.Reserved()))
}
