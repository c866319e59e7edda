// Package webhook runs the chart's webhook in a test's process, for a control plane without nodes.
package webhook

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/admission"
	"apportion.dev/apportion/pkg/protocol/allowclaims"
)

// Account is the webhook's.
const Account = "system:serviceaccount:apportion-system:apportion-webhook"

var service = regexp.MustCompile(`service:[\s{]+namespace: \S+\s+name: \S+\s+path: ([/\w-]+)}?`)

// Start applies the chart with values in YAML, and serves with the chart's permissions until stop is
// called or the test ends.
func Start(t testing.TB, central *cluster.Central, text string) (stop func()) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	dir := t.TempDir()
	certificate, key, err := cert.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	must(errors.Join(err, os.WriteFile(dir+"/tls.crt", certificate, 0o600), os.WriteFile(dir+"/tls.key", key, 0o600)))
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	address := free.Addr().String()

	// A server may emulate an older release, and then lacks the newer APIs.
	server, err := discovery.NewDiscoveryClientForConfig(central.Config)
	must(err)
	version, err := server.ServerVersion()
	must(err)
	release := central.Kubernetes
	if version.EmulationMinor != version.Minor {
		release = "1." + version.EmulationMinor + ".0"
	}

	var values map[string]any
	root, err := image.FindRepository()
	must(errors.Join(err, yaml.Unmarshal([]byte(text), &values)))
	manifests, err := chart.Render(root+"/deployments/helm/apportion", chart.Release{Name: cluster.DriverRelease, Namespace: cluster.DriverNamespace, KubeVersion: release}, values)
	must(err)
	manifests = service.ReplaceAll(manifests, fmt.Appendf(nil, `{url: "https://%s$1", caBundle: %s}`, address, base64.StdEncoding.EncodeToString(certificate)))
	manifests = fmt.Appendf(nil, "apiVersion: v1\nkind: Namespace\nmetadata: {name: %s}\n%s", cluster.DriverNamespace, manifests)
	_, err = central.RunKubectl(t.Context(), manifests, "apply", "--server-side", "--force-conflicts", "--validate=false", "--filename=-")
	must(errors.Join(err, free.Close()))

	account := rest.CopyConfig(central.Config)
	account.Impersonate.UserName = Account
	client, err := kubernetes.NewForConfig(account)
	must(err)
	config := admission.Config{DriverName: "gpu.apportion.dev", CertificateDir: dir, Address: address, CertificateLifetime: time.Hour, Packing: true, Translate: true}
	config.MemoryQuota = bytes.Contains(manifests, []byte("--memory-quota"))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- admission.New(config, client, admission.NewMetrics()).Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		must(<-ended)
	})
	t.Cleanup(stop)

	const probe = "apiVersion: v1\nkind: Pod\nmetadata: {name: probe}\nspec: {containers: [{name: a, image: a, resources: {limits: {apportion.dev/partition-memory: 1Gi}}}]}"
	must(cluster.Eventually(ctx, "the webhook translates", func(ctx context.Context) (bool, error) {
		pod, err := central.RunKubectl(ctx, []byte(probe), "create", "--dry-run=server", "--validate=false", "--output=yaml", "--filename=-")
		if err != nil && strings.Contains(err.Error(), allowclaims.Refusal("default")) {
			return true, nil // Only a translated pod gets that refusal.
		}
		return bytes.Contains(pod, []byte("resourceClaims")), err
	}))
	return stop
}
