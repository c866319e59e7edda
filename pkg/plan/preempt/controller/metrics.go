package controller

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"apportion.dev/apportion/pkg/plan/preempt"
)

type metrics struct {
	attempts, evictions *prometheus.CounterVec
	reserved, waiting   prometheus.Gauge
	rounds, errors      prometheus.Counter
	planning            prometheus.Histogram
}

func newMetrics() *metrics {
	m := &metrics{
		attempts:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "apportion_preemption_attempts_total", Help: "Attempts to make room for a pod, by how they ended."}, []string{"result"}),
		evictions: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "apportion_preemption_evictions_total", Help: "Pods that were evicted, or in a dry run would have been."}, []string{"dry_run"}),
		reserved:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "apportion_preemption_reserved_nodes", Help: "Nodes that are reserved for pods of higher priority."}),
		waiting:   prometheus.NewGauge(prometheus.GaugeOpts{Name: "apportion_preemption_waiting_pods", Help: "Unschedulable pods that may preempt and outrank a pod with a claim."}),
		rounds:    prometheus.NewCounter(prometheus.CounterOpts{Name: "apportion_preemption_rounds_total", Help: "Rounds without an error. A leader has at least one a minute."}),
		errors:    prometheus.NewCounter(prometheus.CounterOpts{Name: "apportion_preemption_errors_total", Help: "Rounds in which a read or a write failed."}),
		planning:  prometheus.NewHistogram(prometheus.HistogramOpts{Name: "apportion_preemption_plan_duration_seconds", Help: "Time to read the cluster and search for victims."}),
	}
	for _, result := range preempt.Results {
		m.attempts.WithLabelValues(string(result))
	}
	m.evictions.WithLabelValues("false")
	m.evictions.WithLabelValues("true")
	return m
}

func (m *metrics) register(r prometheus.Registerer) error {
	return errors.Join(r.Register(m.attempts), r.Register(m.evictions), r.Register(m.reserved), r.Register(m.waiting),
		r.Register(m.rounds), r.Register(m.errors), r.Register(m.planning))
}
