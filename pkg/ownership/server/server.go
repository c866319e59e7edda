// Package server publishes who holds what on a node: as a gRPC service on a Unix
// socket, where it can be watched, and as JSON over HTTP.
//
// It keeps only the latest owners, which its caller gives to Set, not their history: each
// watcher is sent what differs from what it was sent before. So a watcher that reads slowly
// misses states in between, and holds up neither Set nor others.
package server

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"

	ownershipv1 "apportion.dev/apportion/api/ownership/v1"
	"apportion.dev/apportion/pkg/ownership"
)

// Server is the ownership service of one process.
type Server struct {
	ownershipv1.UnimplementedOwnershipServer

	// Unnamed, if set, is called before a Go program without a user agent of its own begins to watch.
	Unnamed func(context.Context)

	// setting is held by one Set at a time, so that mu is held only briefly.
	setting sync.Mutex

	mu sync.Mutex
	// snapshot has generation 0 before the first Set. Its owners are never written to.
	snapshot ownership.Snapshot
	// news is closed when the generation or the problem changes.
	news chan struct{}
}

// New returns a server that knows nothing yet, and says so when asked.
func New() *Server {
	return &Server{
		snapshot: ownership.Snapshot{Instance: uuid.NewString(), Owners: []ownership.Owner{}},
		news:     make(chan struct{}),
	}
}

// Set publishes the owners. There is a new generation only if they differ from those
// before. problem says why they may be stale or lack pods, empty if they are right;
// verified is when they were last known to be right. The caller must not change what the
// owners refer to afterwards. Set never waits for a client. It can be called from several
// goroutines.
func (s *Server) Set(owners []ownership.Owner, problem string, verified time.Time) {
	s.setting.Lock()
	defer s.setting.Unlock()
	before := s.Snapshot()
	after := before
	after.Problem, after.Verified = problem, wallClock(verified)
	// Sorted, and without a second owner of the same key, as clients will have them.
	owners = ownership.Apply(nil, owners, nil)
	if before.Generation == 0 || !ownership.Equal(before.Owners, owners) {
		after.Owners, after.Time = owners, wallClock(time.Now())
		after.Generation++
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshot = after
	if after.Generation != before.Generation || after.Problem != before.Problem {
		close(s.news)
		s.news = make(chan struct{})
	}
}

// Snapshot is the last state that was set, with generation 0 before the first Set. Its
// owners must not be changed.
func (s *Server) Snapshot() ownership.Snapshot {
	snapshot, _ := s.now()
	return snapshot
}

// now is the last state, and a channel that is closed when its generation or problem has
// changed.
func (s *Server) now() (ownership.Snapshot, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshot, s.news
}

// wallClock is the time as it is published: without the monotonic clock, which means
// nothing to another process.
func wallClock(t time.Time) time.Time { return t.Round(0).UTC() }
