package bill

import (
	"math"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
)

// origin is the time at which histories begin in the storage.
var origin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// server is one Prometheus. It keeps its scrapes until the virtual time is over.
type server struct {
	interval time.Duration

	series map[string]*series
	cache  map[seriesKey]*series
	db     *tsdb.DB
}

type series struct {
	labels labels.Labels
	points []promql.FPoint
}

// seriesKey finds a series without reading its labels, which the exporter does not allocate again.
type seriesKey struct {
	name, address string
	labels        **dto.LabelPair
}

func newServer(interval time.Duration) *server {
	return &server{interval: interval, series: map[string]*series{}, cache: map[seriesKey]*series{}}
}

// events are the scrapes. Each address has its own offset within the interval.
func (s *server) events(n *node) (all []event) {
	offsets := map[string]time.Duration{}
	for i := range n.h.exporters {
		life := &n.h.exporters[i]
		if _, ok := offsets[life.address]; !ok {
			offsets[life.address] = time.Duration(n.h.random.Int64N(s.interval.Milliseconds())) * time.Millisecond
		}

		var last []*series
		first := max(life.from, life.found)
		for at := first.Truncate(s.interval) + offsets[life.address]; at < life.to+s.interval; at += s.interval {
			if at <= first || n.h.outages.have(at) {
				continue
			}
			all = append(all, event{at, func() {
				var families []*dto.MetricFamily
				if p := n.running[life]; p != nil {
					families = scrape(n.t, p)
				}
				last = s.add(life.address, at, families, last)
			}})
		}
	}
	return all
}

func scrape(t *testing.T, p *process) []*dto.MetricFamily {
	families, err := p.exporter.Gather()
	must(t, err)
	return families
}

// add notes a scrape, and marks what the scrape before had and this one lacks.
func (s *server) add(address string, at time.Duration, families []*dto.MetricFamily, before []*series) (now []*series) {
	ms := origin.Add(at).UnixMilli()
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "apportion_namespace_") && !strings.HasPrefix(f.GetName(), "apportion_workload_") {
			continue
		}
		for _, m := range f.Metric {
			key := seriesKey{name: *f.Name, address: address}
			if len(m.Label) > 0 {
				key.labels = &m.Label[0]
			}
			if s.cache[key] == nil {
				pairs := []string{"__name__", *f.Name, "job", "apportion-exporter", "instance", address, "node", nodeName}
				for _, l := range m.Label {
					pairs = append(pairs, *l.Name, *l.Value)
				}
				s.cache[key] = s.get(pairs...)
			}
			s.cache[key].add(ms, m.Counter.GetValue()+m.Gauge.GetValue())
			now = append(now, s.cache[key])
		}
	}

	for _, one := range before {
		one.add(ms, math.Float64frombits(value.StaleNaN))
	}
	return now
}

func (s *server) get(pairs ...string) *series {
	l := labels.FromStrings(pairs...)
	key := string(l.Bytes(nil))
	if s.series[key] == nil {
		s.series[key] = &series{labels: l}
	}
	return s.series[key]
}

func (s *series) add(ms int64, v float64) {
	if len(s.points) == 0 || s.points[len(s.points)-1].T < ms {
		s.points = append(s.points, promql.FPoint{T: ms, F: v})
	}
}

// store moves the scrapes to Prometheus' storage.
func (s *server) store(t *testing.T) {
	o := tsdb.DefaultOptions()
	o.WALSegmentSize = -1
	o.StripeSize = 64
	o.IsolationDisabled = true
	o.MinBlockDuration = (100 * day).Milliseconds()
	o.MaxBlockDuration = (100 * day).Milliseconds()
	o.RetentionDuration = 0
	var err error
	s.db, err = tsdb.Open(t.TempDir(), nil, nil, o, nil)
	must(t, err)
	t.Cleanup(func() { must(t, s.db.Close()) })
	s.db.DisableCompactions()

	for _, one := range s.series {
		a := s.db.Appender(t.Context())
		ref := storage.SeriesRef(0)
		for _, p := range one.points {
			if ref, err = a.Append(ref, one.labels, p.T, p.F); err != nil {
				t.Fatal(err)
			}
		}
		must(t, a.Commit())
	}
	s.series = nil
	s.cache = nil
}

// engine has Prometheus' default limit of samples.
var engine = promql.NewEngine(promql.EngineOpts{MaxSamples: 50_000_000, Timeout: hour, Parser: parser.NewParser(parser.Options{})})

// sums are a query's values for each workload or namespace, times a factor.
func (s *server) sums(t *testing.T, query string, at time.Duration, factor float64) map[workload]float64 {
	t.Helper()
	q, err := engine.NewInstantQuery(t.Context(), s.db, nil, query, origin.Add(at))
	must(t, err)
	defer q.Close()
	vector, err := q.Exec(t.Context()).Vector()
	must(t, err)

	sums := map[workload]float64{}
	for _, one := range vector {
		if l := one.Metric; l.Has("namespace") {
			sums[workload{l.Get("namespace"), l.Get("workload_kind"), l.Get("workload")}] += one.F * factor
		}
	}
	return sums
}

// find returns the first line of a file that matches, as the pattern's group.
func find(t *testing.T, path, pattern string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + path)
	must(t, err)
	match := regexp.MustCompile("(?m)" + pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has no %s", path, pattern)
	}
	return strings.NewReplacer(`\"`, `"`, "$namespace", ".*", "$workload", ".*", "$node", ".*", "$__range", "1d").Replace(string(match[1]))
}
