package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"k8s.io/apimachinery/pkg/util/wait"
)

// scheduler is a kube-scheduler at a URL.
type scheduler struct{ url string }

// counts are read from the scheduler's metrics.
type counts struct {
	// processor is in seconds, memory is resident bytes, and scheduled counts pods.
	processor, memory, scheduled float64
}

// client takes the certificate that the scheduler made for itself.
var client = &http.Client{
	Timeout:   10 * time.Second,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
}

func (s scheduler) get(ctx context.Context, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read %s of the scheduler: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// started returns when the scheduler knows all objects.
func (s scheduler) started(ctx context.Context) (counts, error) {
	var last error
	err := wait.PollUntilContextTimeout(ctx, 250*time.Millisecond, 10*time.Minute, true, func(ctx context.Context) (bool, error) {
		_, last = s.get(ctx, "/readyz")
		return last == nil, nil
	})
	if err != nil {
		return counts{}, fmt.Errorf("wait for the scheduler: %w; %w", err, last)
	}
	return s.read(ctx)
}

func (s scheduler) read(ctx context.Context) (counts, error) {
	text, err := s.get(ctx, "/metrics")
	if err != nil {
		return counts{}, err
	}
	return countsIn(text)
}

func countsIn(text []byte) (counts, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		return counts{}, fmt.Errorf("read metrics: %w", err)
	}
	sum := func(name, label string, values ...string) float64 {
		var total float64
		for _, m := range families[name].GetMetric() {
			if has(m, label, values) {
				total += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
		return total
	}
	return counts{
		processor: sum("process_cpu_seconds_total", ""),
		memory:    sum("process_resident_memory_bytes", ""),
		scheduled: sum("scheduler_schedule_attempts_total", "result", "scheduled"),
	}, nil
}

// has says whether a label has one of some values, and is true without a label.
func has(m *dto.Metric, label string, values []string) bool {
	for _, pair := range m.GetLabel() {
		for _, value := range values {
			if pair.GetName() == label && pair.GetValue() == value {
				return true
			}
		}
	}
	return label == ""
}

// placed returns when that many pods have been scheduled.
func (s scheduler) placed(ctx context.Context, scheduled int) (counts, error) {
	var now counts
	var last error
	// Each look costs the scheduler some of the time that is measured.
	err := wait.PollUntilContextTimeout(ctx, 250*time.Millisecond, 30*time.Minute, true, func(ctx context.Context) (bool, error) {
		now, last = s.read(ctx)
		return last == nil && int(now.scheduled) == scheduled, nil
	})
	if err != nil {
		return now, fmt.Errorf("wait until %d pods are scheduled: %w; now %+v, %w", scheduled, err, now, last)
	}
	return now, nil
}
