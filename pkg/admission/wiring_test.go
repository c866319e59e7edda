package admission

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	clienttesting "k8s.io/client-go/testing"
)

func TestTheServerConnectsEveryFeature(t *testing.T) {
	config := hookConfig
	config.Packing = true
	config.Translate = true
	config.MemoryQuota = true
	a := newAPI()
	reviews, status, stop := startServer(t, New(config, a, NewMetrics()))
	waitUntilReady(t, status)
	client := clientTrusting(a.configuration(t).Webhooks[0].ClientConfig.CABundle)

	// The chart's webhook configurations name these paths.
	for _, path := range []string{"/validate", "/pack", "/warn", "/translate", "/translate-counts", "/quota"} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+reviews+path, strings.NewReader(marshal(t, review(resourceClaims, claim()))))
		must(t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := client.Do(request)
		must(t, err)
		must(t, response.Body.Close())
		// Some paths refuse a claim, because they are for other objects.
		if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: %s", path, response.Status)
		}
	}

	err := wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, 20*time.Second, true, func(context.Context) (bool, error) {
		return slices.ContainsFunc(a.Actions(), func(action clienttesting.Action) bool { return action.Matches("watch", "resourcequotas") }), nil
	})
	if err != nil {
		t.Errorf("nobody watches quotas to wake their pods: %v", err)
	}

	client.CloseIdleConnections()
	must(t, stop())
}
