package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/client"
)

const (
	// answerWithin is how long a node driver that accepts calls may take to answer.
	answerWithin = 10 * time.Second
	// staleCheck is the time between checks that the driver still answers.
	staleCheck = 2 * time.Second
)

var errNoAnswer = fmt.Errorf("it did not answer within %s: see its log", answerWithin)

// NodeClient is the part of [client.Client] that is used here.
type NodeClient interface {
	// Run calls changed with each new snapshot until the context ends.
	Run(ctx context.Context, changed func(ownership.Snapshot))
	// Current is the last snapshot, and why it may be stale.
	Current() (ownership.Snapshot, error)
}

// DialNode makes a client for a socket on which a process listens: the client itself
// would wait forever for one, which nobody at a terminal wants.
func DialNode(socket string) (NodeClient, error) {
	connection, err := net.Dial("unix", socket)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("there is no socket %s: is the kubelet plugin running here, with --ownership? (%w)", socket, err)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("socket %s is for root only (%w)", socket, err)
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, fmt.Errorf("nothing is listening on socket %s: is the kubelet plugin running? (%w)", socket, err)
	case err != nil:
		return nil, fmt.Errorf("open the socket of --socket: %w", err)
	}
	if err := connection.Close(); err != nil {
		return nil, fmt.Errorf("close the socket of --socket: %w", err)
	}
	return client.New(socket), nil
}

// Node asks the driver of the node on which the program runs.
type Node struct {
	Client NodeClient
	// Socket is the client's, for messages. Namespace limits what is shown, empty for
	// all.
	Socket, Namespace string
}

// run runs the client until use returns.
func (s *Node) run(ctx context.Context, use func(ctx context.Context, snapshots <-chan ownership.Snapshot) error) error {
	// The report shows what the client would log.
	ctx, stop := context.WithCancel(klog.NewContext(ctx, klog.Logger{}))
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	snapshots := make(chan ownership.Snapshot, 1)
	running.Go(func() {
		s.Client.Run(ctx, func(snapshot ownership.Snapshot) {
			select {
			case <-snapshots: // Only the newest counts.
			default:
			}
			snapshots <- snapshot // There is room: nobody else sends.
		})
	})
	return use(ctx, snapshots)
}

// first waits for the first snapshot.
func (s *Node) first(ctx context.Context, snapshots <-chan ownership.Snapshot) (ownership.Snapshot, error) {
	timeout := time.NewTimer(answerWithin)
	defer timeout.Stop()
	select {
	case <-ctx.Done():
		return ownership.Snapshot{}, ctx.Err()
	case snapshot := <-snapshots:
		return snapshot, nil
	case <-timeout.C:
		_, err := s.Client.Current()
		return ownership.Snapshot{}, fmt.Errorf("ask the kubelet plugin on %s: %w (%w)", s.Socket, errNoAnswer, err)
	}
}

// Read implements [Source].
func (s *Node) Read(ctx context.Context) (v View, err error) {
	err = s.run(ctx, func(ctx context.Context, snapshots <-chan ownership.Snapshot) error {
		snapshot, err := s.first(ctx, snapshots)
		v = s.view(snapshot, nil)
		return err
	})
	return v, err
}

// Follow implements [Source].
func (s *Node) Follow(ctx context.Context, show func(View) error) error {
	return s.run(ctx, func(ctx context.Context, snapshots <-chan ownership.Snapshot) error {
		snapshot, err := s.first(ctx, snapshots)
		if err != nil {
			return err
		}
		check := time.NewTicker(staleCheck)
		defer check.Stop()
		for {
			current, stale := s.Client.Current()
			// There is no new snapshot if nothing has changed.
			snapshot.Verified = current.Verified
			if err := show(s.view(snapshot, stale)); err != nil {
				return err
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case snapshot = <-snapshots:
			case <-check.C:
			}
		}
	})
}

func (s *Node) view(snapshot ownership.Snapshot, stale error) View {
	v := View{owners: snapshot.Owners, problem: snapshot.Problem, partial: s.Namespace != ""}
	if s.Namespace != "" {
		v.owners = slices.DeleteFunc(slices.Clone(v.owners), func(o ownership.Owner) bool { return o.Claim.Namespace != s.Namespace })
	}
	if stale != nil {
		v.problem = fmt.Sprintf("This may be stale since %s: %v", snapshot.Verified.Local().Format(time.TimeOnly), stale)
	}
	return v
}
