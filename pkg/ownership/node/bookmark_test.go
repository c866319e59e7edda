package node

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"k8s.io/client-go/kubernetes/fake"

	ownershipv1 "apportion.dev/apportion/api/ownership/v1"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/client"
	"apportion.dev/apportion/pkg/ownership/journal"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runPlugin returns when this release's client has been answered.
func runPlugin(t *testing.T, socket string) (stop func()) {
	t.Helper()
	o := New(Options{NodeName: "node-a", Client: fake.NewClientset(), Socket: socket, Held: func() ([]ownership.Owner, error) { return nil, nil }})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { o.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)

	watching, answered := context.WithCancel(ctx)
	defer answered()
	client.New(socket).Run(watching, func(ownership.Snapshot) { answered() })
	return stop
}

func watchWith(t *testing.T, socket string, options ...grpc.DialOption) {
	t.Helper()
	connection, err := grpc.NewClient("unix:"+socket, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	must(t, err)
	stream, err := ownershipv1.NewOwnershipClient(connection).Watch(t.Context(), &ownershipv1.WatchRequest{})
	must(t, err)
	_, err = stream.Recv()
	must(t, err)
	must(t, connection.Close())
}

// Release 0.17.0 charges without moving the bookmark. Its exporter sets no user agent, and its plugin replaces the socket.
func TestARollbackVoidsTheBookmark(t *testing.T) {
	for name, test := range map[string]struct {
		whileUp, whileDown func(*testing.T, string)
		stays              bool
	}{
		"only this release": {stays: true},
		"another program":   {whileUp: func(t *testing.T, s string) { watchWith(t, s, grpc.WithUserAgent("grpcurl/1.9")) }, stays: true},
		"an old exporter":   {whileUp: func(t *testing.T, s string) { watchWith(t, s) }},
		"an old plugin":     {whileDown: func(t *testing.T, s string) { must(t, os.Remove(s)) }},
		"a killed one":      {whileDown: func(t *testing.T, s string) { must(t, os.Chmod(s, 0o600)) }},
	} {
		t.Run(name, func(t *testing.T) {
			socket := filepath.Join(t.TempDir(), "s")
			bookmark := journal.Journal{Socket: socket}.BookmarkFile()
			stop := runPlugin(t, socket)
			must(t, os.WriteFile(bookmark, []byte("{}"), 0o600))

			if test.whileUp != nil {
				test.whileUp(t, socket)
			}
			stop()
			if test.whileDown != nil {
				test.whileDown(t, socket)
			}
			runPlugin(t, socket)

			if _, err := os.Stat(bookmark); (err == nil) != test.stays {
				t.Errorf("looking for the bookmark gave %v", err)
			}
		})
	}
}
