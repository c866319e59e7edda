package operator

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

var (
	conditionMetric = prometheus.NewDesc("apportion_operator_fleet_condition", "1 if a condition of the GPUFleet is true, else 0.", []string{"type", "reason"}, nil)
	nodesMetric     = prometheus.NewDesc("apportion_operator_nodes", "Nodes with NVIDIA GPUs, by the stage of their GPUNode.", []string{"stage"}, nil)
)

// fleetMetrics exports the status of the GPUFleet. Only the leader has one.
type fleetMetrics struct {
	status atomic.Pointer[fleet.GPUFleetStatus]
}

func (m *fleetMetrics) Describe(descriptions chan<- *prometheus.Desc) {
	descriptions <- conditionMetric
	descriptions <- nodesMetric
}

func (m *fleetMetrics) Collect(samples chan<- prometheus.Metric) {
	status := m.status.Load()
	if status == nil {
		return
	}
	for _, condition := range status.Conditions {
		value := 0.0
		if condition.Status == metav1.ConditionTrue {
			value = 1
		}
		samples <- prometheus.MustNewConstMetric(conditionMetric, prometheus.GaugeValue, value, condition.Type, condition.Reason)
	}
	for _, stage := range fleet.Stages {
		samples <- prometheus.MustNewConstMetric(nodesMetric, prometheus.GaugeValue, float64(status.Stages[stage]), stage)
	}
}
