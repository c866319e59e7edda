// Package demo tests on a cluster of its own that is like the one of "make demo".
package demo

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
)

var must = shell.Must

func run(t *testing.T, dir string, argv ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "NO_PROXY=*", "no_proxy=*")
	output, err := cmd.CombinedOutput()
	t.Logf("%s\n%s", cmd, output)
	return string(output), err
}

// TestTheCheckPassesBesideTheDemosPods installs with Helm, so that "helm test" has a release.
func TestTheCheckPassesBesideTheDemosPods(t *testing.T) {
	repository, err := image.FindRepository()
	must(t, err)
	c := shell.Start(t, "demo", cluster.DemoNodes...).Cluster
	kubectl := func(t *testing.T, command string) string {
		t.Helper()
		return shell.Kubectl(t, c, "", strings.Fields("--namespace "+cluster.DriverNamespace+" "+command)...)
	}
	helm, err := c.HelmProgram(t.Context())
	must(t, err)
	must(t, c.InstallDriver(t.Context(), nil))
	must(t, c.Helm(t.Context(), helm, "install"))
	kubectl(t, "rollout status daemonset,deployment --timeout=5m")
	must(t, c.ApplyDemo(t.Context(), filepath.Join(repository, "demo")))
	program, err := cluster.Program(t.Context(), "apportion")
	must(t, err)

	const allPassed = "7 passed, 0 failed, 2 skipped."
	t.Run("as a command", func(t *testing.T) {
		started := time.Now()
		output, err := run(t, "", program, "check", "--kubeconfig", c.Kubeconfig())
		t.Logf("the check took %s", time.Since(started).Round(time.Second))
		if err != nil || !strings.Contains(output, allPassed) {
			t.Errorf("the check ended with %v, want %q", err, allPassed)
		}
	})
	helmTest := func(t *testing.T) (string, error) {
		t.Helper()
		output, err := run(t, "", helm, "test", cluster.DriverRelease, "--logs", "--namespace", cluster.DriverNamespace, "--kubeconfig", c.Kubeconfig())
		if left := kubectl(t, "get serviceaccounts,roles,rolebindings,clusterroles,clusterrolebindings --selector=apportion.dev/hook=test --output=name"); left != "" {
			t.Errorf("helm test has left %s", left)
		}
		return output, err
	}
	t.Run("as helm test", func(t *testing.T) {
		if output, err := helmTest(t); err != nil || !strings.Contains(output, allPassed) {
			t.Errorf("helm test ended with %v, want %q", err, allPassed)
		}
	})
	t.Run("helm test fails with the check", func(t *testing.T) {
		for pod := range strings.FieldsSeq(kubectl(t, "get pods --selector=app.kubernetes.io/component=kubelet-plugin --output=name")) {
			kubectl(t, "exec "+pod+" --container=plugin -- /usr/bin/apportion fake --machine="+cluster.MachineDir+" limits not-enforced")
		}
		if output, err := helmTest(t); err == nil || !regexp.MustCompile(`(?m)^share +fail `).MatchString(output) {
			t.Errorf("helm test ended with %v, want a failure in the share's row", err)
		}
	})
	t.Run("the uninstall removes the test's pod", func(t *testing.T) {
		for _, namespace := range cluster.DemoNamespaces {
			kubectl(t, "delete pods --all --namespace="+namespace)
		}
		must(t, c.Helm(t.Context(), helm, "uninstall"))
		kubectl(t, "wait --for=delete --timeout=1m pods --selector=apportion.dev/hook=test")
	})

	client, err := c.Client()
	must(t, err)
	certificate, key, err := cert.GenerateSelfSignedCertKey("exporter", nil, nil)
	must(t, err)
	const tls = "tls_server_config: {cert_file: tls.crt, key_file: tls.key}\n"
	secrets, secret := client.CoreV1().Secrets(cluster.DriverNamespace), &corev1.Secret{
		Name: "web",
		Data: map[string][]byte{"web-config.yml": []byte(tls), "tls.crt": certificate, "tls.key": key},
	}
	wantCheck := func(t *testing.T, want string) {
		t.Helper()
		kubectl(t, "rollout status daemonset,deployment --timeout=5m")
		if output, err := run(t, "", program, "check", "--kubeconfig", c.Kubeconfig()); err != nil || !strings.Contains(output, want) {
			t.Errorf("the check ended with %v, want %q", err, want)
		}
	}
	t.Run("with another driver name and TLS", func(t *testing.T) {
		for _, n := range c.Nodes() {
			machine, _, err := workload.Machine(n)
			must(t, err)
			must(t, machine.SetLimitsEnforced(true))
		}
		_, err := secrets.Create(t.Context(), secret, metav1.CreateOptions{})
		must(t, err)
		must(t, c.Helm(t.Context(), helm, "install", "--skip-crds", "--set=driverName=gpu.nvidia.com,exporter.webConfigSecret=web"))
		wantCheck(t, allPassed)
	})
	t.Run("with a password for the exporter", func(t *testing.T) {
		secret.Data["web-config.yml"] = []byte(tls + "basic_auth_users: {prometheus: '$2a$04$HNmolqzM3oNGMHzdrQ0KPOAVh/9K9JQXMYpWvxuAgH1TSMRf2HOq.'}\n")
		_, err := secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
		must(t, err)
		kubectl(t, "rollout restart daemonset/apportion-exporter")
		wantCheck(t, "the exporter wants a password")
	})
}
