package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	ownershipv1 "apportion.dev/apportion/api/ownership/v1"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/wire"
)

// text describes an event: "snapshot 1: a=1/p", "change 1-2: +a=1/p -b".
func text(t *testing.T, event *ownershipv1.WatchResponse) string {
	t.Helper()
	problem := func(p string) string {
		if p == "" {
			return ""
		}
		return " (" + p + ")"
	}
	switch e := event.GetEvent().(type) {
	case *ownershipv1.WatchResponse_Snapshot:
		s, err := wire.SnapshotFromProto(e.Snapshot)
		if err != nil {
			t.Error(err)
		}
		return strings.TrimSpace(fmt.Sprintf("snapshot %d: %s", s.Generation, described(s.Owners))) + problem(s.Problem)
	case *ownershipv1.WatchResponse_Change:
		var parts []string
		for _, o := range e.Change.GetChanged() {
			parts = append(parts, fmt.Sprintf(" +%s=%s/%s", o.GetDevice().GetName(), o.GetClaim().GetName(), o.GetConsumers()[0].GetName()))
		}
		for _, k := range e.Change.GetRemoved() {
			parts = append(parts, " -"+k.GetDevice())
		}
		return fmt.Sprintf("change %d-%d:%s%s", e.Change.GetFrom(), e.Change.GetGeneration(), strings.Join(parts, ""), problem(e.Change.GetProblem()))
	case *ownershipv1.WatchResponse_Verified:
		return "verified " + e.Verified.GetVerified().AsTime().Format("15:04:05") + problem(e.Verified.GetProblem())
	default:
		return fmt.Sprintf("%T", e)
	}
}

// fakeStream takes what is sent, by the bubble's clock.
type fakeStream struct {
	grpc.ServerStream
	t     *testing.T
	ctx   context.Context
	start time.Time
	sent  []string
	// fail is what Send returns, once busy, if not nil, is closed.
	fail error
	busy chan struct{}
}

func newFakeStream(t *testing.T, ctx context.Context) *fakeStream {
	return &fakeStream{t: t, ctx: ctx, start: time.Now()}
}

func (f *fakeStream) Context() context.Context { return f.ctx }

func (f *fakeStream) Send(event *ownershipv1.WatchResponse) error {
	f.sent = append(f.sent, fmt.Sprintf("%s %s", time.Since(f.start), text(f.t, event)))
	if f.busy != nil {
		<-f.busy
	}
	return f.fail
}

func TestWatchSpeaksInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		s.Set(owners(owner("a", "1", "p")), "", noon)
		ctx, cancel := context.WithCancel(t.Context())
		stream := newFakeStream(t, ctx)
		done := make(chan error, 1)
		go func() { done <- s.Watch(&ownershipv1.WatchRequest{}, stream) }()
		at := func(d time.Duration, do func()) {
			time.Sleep(time.Until(stream.start.Add(d)))
			do()
			synctest.Wait()
		}
		// Verified again without news: the next heartbeat says so.
		at(3*time.Second, func() { s.Set(owners(owner("a", "1", "p")), "", noon.Add(3*time.Second)) })
		// A change restarts the wait for the heartbeat.
		at(7*time.Second, func() { s.Set(owners(owner("b", "2", "p")), "", noon.Add(7*time.Second)) })
		// A problem is told at once, and again with the next change, then that it is over.
		at(13*time.Second, func() { s.Set(owners(owner("b", "2", "p")), "pods: gone", noon.Add(7*time.Second)) })
		at(14*time.Second, func() { s.Set(nil, "pods: gone", noon.Add(7*time.Second)) })
		at(15*time.Second, func() { s.Set(nil, "", noon.Add(15*time.Second)) })
		at(21*time.Second, cancel)
		if err := <-done; status.Code(err) != codes.Canceled {
			t.Errorf("watch ended with %v", err)
		}
		want := []string{
			"0s snapshot 1: a=1/p",
			"5s verified 12:00:03",
			"7s change 1-2: +b=2/p -a",
			"12s verified 12:00:07",
			"13s verified 12:00:07 (pods: gone)",
			"14s change 2-3: -b (pods: gone)",
			"15s verified 12:00:15",
			"20s verified 12:00:15",
		}
		if got, want := strings.Join(stream.sent, "\n"), strings.Join(want, "\n"); got != want {
			t.Errorf("was sent\n%s\nwant\n%s", got, want)
		}
	})
}

func TestWatchBeforeAnythingIsKnown(t *testing.T) {
	for _, test := range []struct {
		name     string
		known    time.Duration
		wantCode codes.Code
		wantSent string
	}{
		{"it becomes known soon", 3 * time.Second, codes.DeadlineExceeded, "3s snapshot 1: a=1/p"},
		{"it does not", time.Minute, codes.Unavailable, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New()
				ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
				defer cancel()
				stream := newFakeStream(t, ctx)
				known := time.AfterFunc(test.known, func() { s.Set(owners(owner("a", "1", "p")), "", noon) })
				defer known.Stop()
				err := s.Watch(&ownershipv1.WatchRequest{}, stream)
				if code := status.Code(err); code != test.wantCode {
					t.Errorf("got error %v", err)
				}
				if got := strings.Join(stream.sent, "\n"); got != test.wantSent {
					t.Errorf("was sent %q, want %q", got, test.wantSent)
				}
			})
		})
	}
}

func TestWatchEndsWhenSendingFails(t *testing.T) {
	broken := errors.New("broken pipe")
	s := New()
	s.Set(owners(owner("a", "1", "p")), "", noon)
	known := s.Snapshot()
	s.Set(owners(owner("b", "1", "p")), "", noon)
	for _, request := range []*ownershipv1.WatchRequest{
		{},
		{Instance: known.Instance, Generation: known.Generation},
		{Instance: known.Instance, Generation: known.Generation + 1},
	} {
		stream := newFakeStream(t, t.Context())
		stream.fail = broken
		if err := s.Watch(request, stream); !errors.Is(err, broken) || len(stream.sent) != 1 {
			t.Errorf("watch after generation %d sent %q and ended with %v", request.GetGeneration(), stream.sent, err)
		}
	}
}

// firstEvents are what a watcher that knows a generation is sent at once.
func firstEvents(t *testing.T, s *Server, instance string, generation uint64) []string {
	ctx, cancel := context.WithCancel(t.Context())
	stream := newFakeStream(t, ctx)
	done := make(chan error, 1)
	go func() { done <- s.Watch(&ownershipv1.WatchRequest{Instance: instance, Generation: generation}, stream) }()
	synctest.Wait()
	cancel()
	<-done
	return stream.sent
}

// What a watcher hears at first depends on what it knows.
func TestResume(t *testing.T) {
	const snapshot = "0s snapshot 3: a=1/q b=2/r"
	for _, test := range []struct {
		name       string
		instance   string
		generation uint64
		want       string
	}{
		{name: "nothing known", want: snapshot},
		{name: "another process's generation", instance: "other", generation: 3, want: snapshot},
		{name: "this process, no generation", instance: "this", want: snapshot},
		{name: "an older generation", instance: "this", generation: 2, want: snapshot},
		{name: "up to date", instance: "this", generation: 3, want: "0s verified 12:00:00"},
		{name: "a generation to come", instance: "this", generation: 4, want: snapshot},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New()
				s.Set(owners(owner("a", "1", "p")), "", noon)
				s.Set(owners(owner("a", "1", "q")), "", noon)
				s.Set(owners(owner("a", "1", "q"), owner("b", "2", "r")), "", noon)
				if test.instance == "this" {
					test.instance = s.Snapshot().Instance
				}
				if got := strings.Join(firstEvents(t, s, test.instance, test.generation), "\n"); got != test.want {
					t.Errorf("was sent %q, want %q", got, test.want)
				}
			})
		})
	}
}

// A watcher that resumes is told about a problem, and also when one is over.
func TestResumeTellsTheProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		instance := s.Snapshot().Instance
		for _, test := range []struct{ problem, want string }{{"pods: gone", "0s verified 12:00:00 (pods: gone)"}, {"", "0s verified 12:00:00"}} {
			s.Set(owners(owner("a", "1", "p")), test.problem, noon)
			if got := strings.Join(firstEvents(t, s, instance, 1), "\n"); got != test.want {
				t.Errorf("was sent %q, want %q", got, test.want)
			}
		}
	})
}

// What changed and changed back while a watcher read nothing is sent as one change.
func TestAWatcherThatReadsLateIsSentOneChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		s.Set(owners(owner("a", "1", "p"), owner("b", "2", "q")), "", noon)
		ctx, cancel := context.WithCancel(t.Context())
		stream := newFakeStream(t, ctx)
		stream.busy = make(chan struct{})
		done := make(chan error, 1)
		go func() { done <- s.Watch(&ownershipv1.WatchRequest{}, stream) }()
		synctest.Wait()
		s.Set(owners(owner("c", "3", "r")), "pods: gone", noon)
		s.Set(owners(owner("b", "2", "q"), owner("c", "3", "r")), "", noon)
		close(stream.busy)
		synctest.Wait()
		cancel()
		<-done
		want := "0s snapshot 1: a=1/p b=2/q\n0s change 1-3: +c=3/r -a"
		if got := strings.Join(stream.sent, "\n"); got != want {
			t.Errorf("was sent\n%s\nwant\n%s", got, want)
		}
	})
}

func TestList(t *testing.T) {
	s := New()
	if _, err := s.List(t.Context(), nil); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "not known yet") {
		t.Errorf("before the first Set: %v", err)
	}
	s.Set(owners(owner("a", "1", "p")), "", noon)
	response, err := s.List(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	snapshot, err := wire.SnapshotFromProto(response.GetSnapshot())
	if err != nil {
		t.Fatal(err)
	}
	if got, want := snapshot, s.Snapshot(); got.Instance != want.Instance || got.Generation != 1 || got.Time != want.Time ||
		got.Verified != noon || !ownership.Equal(got.Owners, owners(owner("a", "1", "p"))) {
		t.Errorf("got %+v", got)
	}
}
