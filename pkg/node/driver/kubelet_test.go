package driver

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	drahealthpb "k8s.io/kubelet/pkg/apis/dra-health/v1"
)

// reportingDriver passes on the helper's errors after the driver has handled them.
type reportingDriver struct {
	*Driver
	handled chan error
}

func (d reportingDriver) HandleError(ctx context.Context, err error, msg string) {
	d.Driver.HandleError(ctx, err, msg)
	d.handled <- err
}

func TestLateHealthIsNoFailureToPublish(t *testing.T) {
	if testing.Short() {
		t.Skip("the helper takes up to 40 seconds to find health late")
	}
	t.Parallel()

	r := newStoppedRig(t, nil, "t4")
	d := reportingDriver{New(r.config, Providers{Source: hungSource{}, Client: r.client, Metrics: NewMetrics()}), make(chan error, 1)}
	d.publisher.unpublished.Store(nil)
	r.must(os.MkdirAll(r.config.Dir(), 0o750))
	helper, err := kubeletplugin.Start(t.Context(), d, d.helperOptions()...)
	r.must(err)
	defer helper.Stop()

	kubelet := drahealthpb.NewDRAResourceHealthClient(r.connect(r.config.pluginSocket()))
	_, err = kubelet.NodeWatchResources(t.Context(), &drahealthpb.NodeWatchResourcesRequest{}, grpc.WaitForReady(true))
	r.must(err)
	select {
	case err := <-d.handled:
		t.Logf("the helper reports: %v", err)
	case <-time.After(2 * time.Minute):
		t.Fatal("the helper does not report that health is late")
	}

	if why := d.publisher.unpublished.Load(); why != nil {
		t.Errorf("the devices count as not published: %s", *why)
	}
	scraped := httptest.NewRecorder()
	httpHandler(r.config, d.Metrics).ServeHTTP(scraped, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	if want := `apportion_publish_errors_total{reason="other"} 0`; !strings.Contains(scraped.Body.String(), want) {
		t.Errorf("the metrics have no %s", want)
	}
}
