// Package metricstoken keeps the names of tenants' objects from those who scrape without a token.
package metricstoken

import (
	"crypto/subtle"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"k8s.io/klog/v2"
)

// OwnParameter marks the requests of Apportion's commands. They find owners by UIDs, and are no scrapers.
const OwnParameter = "anonymous"

// Gate decides who gets names.
type Gate struct {
	// TokenFile has the bearer token. Without one, everybody gets names.
	TokenFile string
	// Mark, if set, notes scrapes without the token.
	Mark Mark

	// marked is when that was last done.
	marked atomic.Pointer[time.Time]
}

// Handler serves the named metrics to those with the token, and the public ones without names to all others.
// Each kind has its own limit of requests, so that other clients cannot keep Prometheus out.
func (g *Gate) Handler(named, public prometheus.Gatherer, options promhttp.HandlerOpts) http.Handler {
	withNames := promhttp.HandlerFor(named, options)
	anonymous := promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := public.Gather()
		return withoutNames(families), err
	}), options)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has(OwnParameter) && g.admits(r) {
			withNames.ServeHTTP(w, r)
			return
		}
		anonymous.ServeHTTP(w, r)
	})
}

// admits reads the file each time, because the kubelet fills it after the pod has started, and may replace it.
func (g *Gate) admits(r *http.Request) bool {
	if g.TokenFile == "" {
		return true
	}

	content, err := os.ReadFile(g.TokenFile)
	token, sent := strings.TrimSpace(string(content)), r.Header.Get("Authorization")
	switch {
	case token != "" && subtle.ConstantTimeCompare([]byte(sent), []byte("Bearer "+token)) == 1:
		return true
	case sent != "" && errors.Is(err, fs.ErrNotExist):
		return false // The scraper may have got the token before the kubelet.
	}

	if last := g.marked.Load(); g.Mark != "" && (last == nil || time.Since(*last) > markLasts/2) && g.marked.CompareAndSwap(last, new(time.Now())) {
		klog.FromContext(r.Context()).Info("A client scrapes without the token, so it gets no names and no bill", "client", r.RemoteAddr, "problem", errors.Join(err, g.Mark.set()))
	}
	return false
}

// Mark is a file by which the exporter tells the kubelet plugin of scrapes without the token.
type Mark string

const markLasts = 10 * time.Minute

// MarkBeside is the mark in the directory of the ownership socket, which both programs have.
func MarkBeside(socket string) Mark {
	return Mark(filepath.Join(filepath.Dir(socket), "scraped-without-token"))
}

func (m Mark) set() error { return os.WriteFile(string(m), nil, 0o600) }

// IsSet reports whether there was such a scrape in the last five to ten minutes.
func (m Mark) IsSet(now time.Time) bool {
	file, err := os.Stat(string(m))
	return err == nil && now.Sub(file.ModTime()).Abs() < markLasts
}

// isTenants reports whether a tenant has chosen a label's value.
func isTenants(label *dto.LabelPair) bool {
	names := []string{"namespace", "pod", "container", "claim", "request", "workload", "workload_kind"}
	return slices.Contains(names, label.GetName()) || strings.HasPrefix(label.GetName(), "label_")
}

// withoutNames does not change its argument. Of series that only names tell apart, it keeps the largest.
func withoutNames(families []*dto.MetricFamily) []*dto.MetricFamily {
	value := func(m *dto.Metric) float64 { return m.GetGauge().GetValue() + m.GetCounter().GetValue() }
	public := make([]*dto.MetricFamily, len(families))
	for i, f := range families {
		public[i] = &dto.MetricFamily{Name: f.Name, Help: f.Help, Type: f.Type}
		places := map[string]int{}
		for _, m := range f.GetMetric() {
			m = &dto.Metric{Label: slices.DeleteFunc(slices.Clone(m.GetLabel()), isTenants), Gauge: m.Gauge, Counter: m.Counter, Histogram: m.Histogram}
			var key strings.Builder
			for _, label := range m.GetLabel() {
				key.WriteString(label.GetName() + "\x00" + label.GetValue() + "\x00")
			}

			switch place, seen := places[key.String()]; {
			case !seen:
				places[key.String()] = len(public[i].Metric)
				public[i].Metric = append(public[i].Metric, m)
			case value(m) > value(public[i].Metric[place]):
				public[i].Metric[place] = m
			}
		}
	}
	return public
}
