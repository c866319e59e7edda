package server

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	ownershipv1 "apportion.dev/apportion/api/ownership/v1"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/wire"
)

const (
	// heartbeat is the longest time between two events of a watch: half of what the
	// service promises, for busy machines.
	heartbeat = 5 * time.Second
	// patience is how long a watch that begins before the first Set waits for it.
	patience = 5 * time.Second
)

var errUnknown = status.Error(codes.Unavailable, "who holds what is not known yet: the plugin is starting; ask again")

// List implements the service.
func (s *Server) List(context.Context, *ownershipv1.ListRequest) (*ownershipv1.ListResponse, error) {
	snapshot := s.Snapshot()
	if snapshot.Generation == 0 {
		return nil, errUnknown
	}
	return &ownershipv1.ListResponse{Snapshot: wire.SnapshotToProto(snapshot)}, nil
}

// Watch implements the service.
func (s *Server) Watch(request *ownershipv1.WatchRequest, stream grpc.ServerStreamingServer[ownershipv1.WatchResponse]) error {
	agent := metadata.ValueFromIncomingContext(stream.Context(), "user-agent")
	if s.Unnamed != nil && strings.HasPrefix(strings.Join(agent, ""), "grpc-go/") {
		s.Unnamed(stream.Context())
	}

	sent, news := s.now()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	if sent.Generation == 0 {
		select {
		case <-news:
			sent, news = s.now()
		case <-timer.C:
			return errUnknown
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		}
	}
	event := &ownershipv1.WatchResponse{Event: &ownershipv1.WatchResponse_Snapshot{Snapshot: wire.SnapshotToProto(sent)}}
	if request.GetInstance() == sent.Instance && request.GetGeneration() == sent.Generation {
		event = difference(sent, sent)
	}
	for {
		if err := stream.Send(event); err != nil {
			return err
		}
		timer.Reset(heartbeat)
		select {
		case <-news:
		case <-timer.C:
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		}
		before := sent
		sent, news = s.now()
		event = difference(before, sent)
	}
}

// difference is the change from one snapshot to another or, if the owners are the same, when
// they were verified and the problem.
func difference(before, after ownership.Snapshot) *ownershipv1.WatchResponse {
	if before.Generation == after.Generation {
		return &ownershipv1.WatchResponse{Event: &ownershipv1.WatchResponse_Verified{Verified: wire.VerifiedToProto(after)}}
	}
	return &ownershipv1.WatchResponse{Event: &ownershipv1.WatchResponse_Change{Change: wire.ChangeToProto(before, after)}}
}
