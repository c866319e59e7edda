package server_test

import (
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/server"
)

// manualSource has the maps that a test publishes.
type manualSource struct {
	server.Source
	mutex   sync.Mutex
	current *gpumap.Map
	newer   chan struct{}
}

func newManualSource() *manualSource {
	return &manualSource{current: &gpumap.Map{Nodes: []*gpumap.Node{}}, newer: make(chan struct{})}
}

func (s *manualSource) Map() (*gpumap.Map, <-chan struct{}) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.current, s.newer
}

func (s *manualSource) publish(m *gpumap.Map) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	close(s.newer)
	s.current, s.newer = m, make(chan struct{})
}

// idleListener has no connections, and no socket that would keep synctest's clock from advancing.
type idleListener chan struct{}

func (l idleListener) Accept() (net.Conn, error) { <-l; return nil, net.ErrClosed }
func (l idleListener) Close() error              { close(l); return nil }
func (l idleListener) Addr() net.Addr            { return &net.TCPAddr{} }

func TestAMapIsSentAsItsPlainJSON(t *testing.T) {
	check := func(t *testing.T, source server.Source) {
		m, _ := source.Map()
		plain, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		var got, want map[string]any
		if err := json.Unmarshal(plain, &want); err != nil {
			t.Fatal(err)
		}
		sent := ask(server.Handler(source, server.ByToken("right"), nil), "GET", api+"map", "", token).Body.String()
		if err := json.Unmarshal([]byte(sent), &got); err != nil {
			t.Fatalf("%v in %s", err, sent)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
		if n := strings.Count(sent, `"nodes":[{`) + strings.Count(sent, `"nodes":[]`); n != 1 {
			t.Errorf("the list of nodes is sent %d times", n)
		}
	}
	check(t, newManualSource())
	follow(t, func(t *testing.T, _ *fake.Clientset, f *feed.Feed) {
		time.Sleep(time.Second)
		synctest.Wait()
		check(t, f)
	})
}

func TestEveryFileOfThePageIsServed(t *testing.T) {
	h, web := server.Handler(newManualSource(), server.ByToken("right"), nil), os.DirFS("web")
	err := fs.WalkDir(web, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		want, err := fs.ReadFile(web, path)
		if got := ask(h, "GET", "http://localhost/"+strings.TrimSuffix(path, "index.html"), ""); got.Code != 200 || got.Body.String() != string(want) {
			t.Errorf("%s: %d with %d bytes, want %d bytes", path, got.Code, got.Body.Len(), len(want))
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestProbesFollowTheMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, monitor := newManualSource(), server.NewMonitor()
		want := func(when string, health, ready int, stale string) {
			t.Helper()
			synctest.Wait()
			gotHealth, gotReady := ask(monitor, "GET", "/healthz", "").Code, ask(monitor, "GET", "/readyz", "").Code
			if gotHealth != health || gotReady != ready {
				t.Errorf("%s: /healthz is %d and /readyz %d, want %d and %d", when, gotHealth, gotReady, health, ready)
			}
			if !strings.Contains(ask(monitor, "GET", "/metrics", "").Body.String(), "\napportion_map_stale "+stale+"\n") {
				t.Errorf("%s: apportion_map_stale is not %s", when, stale)
			}
		}
		time.Sleep(time.Hour)
		want("while the cluster is read", 200, 503, "0")

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- monitor.Serve(ctx, make(idleListener), source, http.NotFoundHandler()) }()
		want("with a map", 200, 200, "0")
		source.publish(&gpumap.Map{StaleSince: time.Now()})
		want("while the API server is unreachable", 200, 200, "1")
		time.Sleep(6 * time.Minute)
		want("when no more maps come", 500, 200, "1")
		source.publish(&gpumap.Map{})
		want("when they come again", 200, 200, "0")
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		want("after the stop", 200, 503, "0")
	})
}

func TestAStopEndsStreamsAndFinishesOtherRequests(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	source, monitor, finish := newManualSource(), server.NewMonitor(), make(chan struct{})
	mux := http.NewServeMux()
	mux.Handle("/", server.Handler(source, func(*http.Request) (gpumap.Viewer, error) { return func(string) bool { return true }, nil }, nil))
	mux.HandleFunc("/slow", func(w http.ResponseWriter, _ *http.Request) {
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		<-finish
		if _, err := io.WriteString(w, "whole"); err != nil {
			t.Error(err)
		}
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- monitor.Serve(ctx, listener, source, mux) }()
	open := func(path string) io.Reader {
		response, err := http.Get("http://" + listener.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := response.Body.Close(); err != nil {
				t.Error(err)
			}
		})
		return response.Body
	}
	wantMetric := func(line string) {
		t.Helper()
		if got := ask(monitor, "GET", "/metrics", "").Body.String(); !strings.Contains(got, "\n"+line+"\n") {
			t.Errorf("the metrics lack %q:\n%s", line, got)
		}
	}
	stream, slow := open("/api/v1/events"), open("/slow")
	wantMetric("apportion_map_requests_in_flight 2")

	stop()
	if got, err := io.ReadAll(stream); err != nil || !strings.HasPrefix(string(got), "event: map\n") {
		t.Errorf("the stream ends with %v after %q", err, got)
	}
	close(finish)
	if got, err := io.ReadAll(slow); err != nil || string(got) != "whole" {
		t.Errorf("the request in flight ends with %v after %q", err, got)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	wantMetric(`apportion_map_requests_total{code="200"} 2`)
}
