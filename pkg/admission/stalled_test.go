package admission

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

func TestAClientThatStallsIsDisconnected(t *testing.T) {
	// The API server waits at most this long for any webhook.
	const longestTimeout = 30 * time.Second

	for where, sent := range map[string]string{
		"header": "POST / HTTP/1.1\r\n",
		"body":   "POST / HTTP/1.1\r\nHost: hook\r\nContent-Length: 2\r\n\r\n{",
	} {
		synctest.Test(t, func(t *testing.T) {
			listener := bufconn.Listen(4096)
			server := new(Server).server(t.Context(), http.NotFoundHandler())
			go func() {
				if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
					t.Error(err)
				}
			}()

			client, err := listener.Dial()
			must(t, err)
			must(t, client.SetReadDeadline(time.Now().Add(longestTimeout)))
			_, err = io.WriteString(client, sent)
			must(t, err)

			if _, err := io.ReadAll(client); err != nil {
				t.Errorf("a client that stalls in the %s is still connected: %v", where, err)
			}
			must(t, errors.Join(client.Close(), server.Shutdown(t.Context())))
		})
	}
}

func TestClientsThatStallDoNotDelayAReview(t *testing.T) {
	withTeam(t, func(r team) {
		for _, length := range []int64{100, -1, 1 << 20} {
			for range 64 {
				body, sender := io.Pipe()
				defer func() { r.must(sender.Close()) }()
				request := httptest.NewRequestWithContext(r.Context(), http.MethodPost, quotaPath, body)
				request.Header.Set("Content-Type", "application/json")
				request.ContentLength = length
				go r.handler.ServeHTTP(httptest.NewRecorder(), request)
			}
		}
		synctest.Wait()

		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		if got := r.review(ctx, claimOf(r.T, "pod", 1)); got == nil || !got.Allowed {
			r.Errorf("the answer is %v", got)
		}
	})
}
