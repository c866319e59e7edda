package requests

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/e2e/cluster"
)

var (
	quotaTimeout = flag.Int("quota-timeout", 0, "the seconds for which the API server waits for the quota's webhook, in place of the chart's")
	listers      = flag.Int("listers", 16, "how many clients keep the API server busy")
)

const burstOfPods = 500

// startTeam starts a plane whose namespace "team" has the quotas of the guide, and whose namespace "free" has none.
func startTeam(b *testing.B) plane {
	p := startPlane(b, "memoryQuota: {enabled: true, largestGPU: 80Gi}")
	p.startScheduling()
	for i := range 10 {
		p.addNode(fmt.Sprint("node-", i), nil)
	}

	p.want("created", "", "create priorityclass borrowed --value=-10")
	p.want("created", "", "create namespace free")
	p.want("created", "{apiVersion: v1, kind: Namespace, metadata: {name: team, labels: {apportion.dev/memory-quota: 'true'}}}", "create -f -")
	for _, operator := range []string{"In", "NotIn"} {
		p.want("created", fmt.Sprintf(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: %s}, spec: {hard: {limits.apportion.dev/gpu-memory: 2Ti},
			scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: %s, values: [borrowed]}]}}}`, strings.ToLower(operator), operator), "create -n team -f -")
	}
	if *quotaTimeout > 0 {
		p.changeQuotaWebhook(fmt.Sprintf(`"timeoutSeconds": %d`, *quotaTimeout))
	}
	return p
}

func (p plane) changeQuotaWebhook(fields string) {
	patch := `{"webhooks": [{"name": "memory-quota.gpu.apportion.dev", ` + fields + `}]}`
	_, err := p.client.AdmissionregistrationV1().ValidatingWebhookConfigurations().Patch(p.Context(), cluster.DriverRelease+"-webhook", types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
	p.must(err)
}

// createShares creates pods from 20 clients. Every second one borrows.
func (p plane) createShares(namespace string, count int) {
	var creators errgroup.Group
	creators.SetLimit(20)
	for i := range count {
		pod := p.parse(podText(fmt.Sprint("p", i), "apportion.dev/gpu-memory: 4Gi"))
		pod.Spec.PriorityClassName = []string{"", "borrowed"}[i%2]
		creators.Go(func() error {
			// A controller tries again too, as after a webhook's timeout.
			return cluster.Eventually(p.Context(), "the pod is created", func(ctx context.Context) (bool, error) {
				_, err := p.client.CoreV1().Pods(namespace).Create(ctx, pod, metav1.CreateOptions{})
				return err == nil, err
			})
		})
	}
	p.must(creators.Wait())
}

// secondsToBind is the time from the creation of the first pod to the binding of the last.
func (p plane) secondsToBind(namespace string, count int) float64 {
	began := time.Now()
	p.createShares(namespace, count)
	p.Logf("%s: %d pods were created in %.0f s", namespace, count, time.Since(began).Seconds())

	p.must(wait.PollUntilContextTimeout(p.Context(), time.Second, 10*time.Minute, true, func(ctx context.Context) (bool, error) {
		pods, err := p.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName="})
		return err == nil && len(pods.Items) == 0, err
	}))
	return time.Since(began).Seconds()
}

// BenchmarkBurstUnderQuotas compares the time to bind 500 pods without and with a team's quotas, while other
// clients keep the API server busy. Run it with -benchtime=1x.
func BenchmarkBurstUnderQuotas(b *testing.B) {
	p := startTeam(b)
	ctx, stop := context.WithCancel(b.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for range *listers {
		load.Go(func() {
			for ctx.Err() == nil {
				p.client.ResourceV1().RESTClient().Get().Resource("resourceslices").SetHeader("Accept", "application/yaml").Do(ctx)
			}
		})
	}

	without, with := p.secondsToBind("free", burstOfPods), p.secondsToBind("team", burstOfPods)
	b.ReportMetric(without, "s/without")
	b.ReportMetric(with, "s/with")
	b.ReportMetric(with/without, "ratio")

	failures, err := p.client.CoreV1().Events("team").List(ctx, metav1.ListOptions{FieldSelector: "reason=FailedResourceClaimCreation,type=" + corev1.EventTypeWarning})
	p.must(err)
	b.ReportMetric(float64(len(failures.Items)), "failures")
}

// BenchmarkHangingQuotaWebhook measures how long a pod of another namespace waits, just after a team has
// created 500 pods whose reviews all hang. Run it with -benchtime=1x.
func BenchmarkHangingQuotaWebhook(b *testing.B) {
	p := startTeam(b)
	// Three readiness probes of five seconds fail, after which the Service has no endpoint.
	unready := sync.OnceValue(func() time.Time { return time.Now().Add(20 * time.Second) })
	hanging := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if time.Now().After(unready()) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			<-r.Context().Done()
		}
	}))
	hanging.StartTLS()
	b.Cleanup(hanging.Close)

	bundle := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hanging.Certificate().Raw}))
	p.changeQuotaWebhook(fmt.Sprintf(`"clientConfig": {"url": %q, "caBundle": %q}`, hanging.URL, bundle))
	p.createShares("team", burstOfPods)
	b.ReportMetric(p.secondsToBind("free", 1), "s/other")
	p.want("deleted", "", "delete validatingwebhookconfigurations --all")
}
