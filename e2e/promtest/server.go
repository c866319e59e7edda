// Package promtest runs a real Prometheus for tests.
//
// It knows how Prometheus is configured, started and queried, but nothing about what is
// scraped.
package promtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/api"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/util/child"
)

// Options say what to run. All fields but Job must be set.
type Options struct {
	// Binary is the path of the program.
	Binary string
	// Dir is a folder for its configuration, data and log.
	Dir string
	// Interval is how often each target is scraped, and how long a scrape may take.
	Interval time.Duration
	// Targets are the hosts and ports to scrape, all of one job; the path is /metrics.
	Targets []string
	// Job has further fields of the scrape config.
	Job map[string]any
}

// Server is a Prometheus that runs until Stop.
type Server struct {
	options Options
	http    *http.Client
	client  api.Client
	process *child.Process
	log     string
}

// Start starts Prometheus and returns when it answers. It listens on a free port of
// the loopback. If this process is killed, Prometheus is too.
func Start(ctx context.Context, o Options) (*Server, error) {
	config, err := configuration(o)
	if err != nil {
		return nil, fmt.Errorf("start Prometheus: %w", err)
	}
	path := filepath.Join(o.Dir, "prometheus.yml")
	if err := os.WriteFile(path, config, 0o644); err != nil {
		return nil, fmt.Errorf("start Prometheus: %w", err)
	}
	cmd := exec.Command(o.Binary,
		"--config.file="+path,
		"--storage.tsdb.path="+filepath.Join(o.Dir, "data"),
		"--web.listen-address=127.0.0.1:0",
		"--log.format=json", // as listening expects it
	)
	cmd.Dir = o.Dir
	// Targets and this server are near, whatever proxy is set.
	s := &Server{options: o, log: filepath.Join(o.Dir, "prometheus.log"), http: &http.Client{Transport: &http.Transport{}}}
	if s.process, err = child.Start(cmd, s.log); err != nil {
		return nil, err
	}
	if err := s.waitReady(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start Prometheus: %w", err), s.process.Stop(os.Kill))
	}
	return s, nil
}

// waitReady waits until Prometheus says that it is ready.
func (s *Server) waitReady(ctx context.Context) error {
	var last error
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		select {
		case <-s.process.Ended():
			return false, s.process.Failure()
		default:
		}
		last = s.ready(ctx)
		return last == nil, nil
	})
	if wait.Interrupted(err) {
		return fmt.Errorf("it is not ready: %w%s", last, child.Tail(s.log, 5))
	}
	return err
}

var listening = regexp.MustCompile(`"msg":"Listening on",.*"address":"([^"]+)"`)

func (s *Server) ready(ctx context.Context) error {
	if s.client == nil {
		log, err := os.ReadFile(s.log)
		if err != nil {
			return err
		}
		match := listening.FindSubmatch(log)
		if match == nil {
			return errors.New("it does not listen")
		}
		if s.client, err = api.NewClient(api.Config{Address: "http://" + string(match[1]), Client: s.http}); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.client.URL("/-/ready", nil).String(), nil)
	if err != nil {
		return err
	}
	response, body, err := s.client.Do(ctx, request)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}

// Stop ends Prometheus and waits for its end. The data and the log stay in the folder.
// It may be called several times.
func (s *Server) Stop() error {
	err := s.process.Stop(syscall.SIGTERM)
	s.http.CloseIdleConnections()
	return err
}

// configuration says what Prometheus scrapes.
func configuration(o Options) ([]byte, error) {
	interval := fmt.Sprintf("%dms", o.Interval.Milliseconds())
	job := map[string]any{
		"job_name":       "test",
		"honor_labels":   true, // keeps the pod of a series, as a ServiceMonitor of the chart does
		"static_configs": []any{map[string]any{"targets": o.Targets}},
	}
	maps.Copy(job, o.Job)
	return yaml.Marshal(map[string]any{"global": map[string]any{"scrape_interval": interval, "scrape_timeout": interval}, "scrape_configs": []any{job}})
}

// Sending is an [Options.Job] that sends a bearer token.
func Sending(token string) map[string]any {
	return map[string]any{"authorization": map[string]any{"credentials": token}}
}
