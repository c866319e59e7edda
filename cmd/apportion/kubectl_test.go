package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes/fake"
)

// kubeconfigFor writes a kubeconfig whose context "gpus", with namespace "team", is a server that
// answers paths with JSON, or with status 403 if that is empty. Its current context has no cluster.
func kubeconfigFor(t *testing.T, answers map[string]string) string {
	t.Helper()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, found := answers[r.URL.Path]
		if found && answer == "" {
			http.Error(w, "forbidden", http.StatusForbidden)
			return
		}
		if !found {
			answer = `{"items":[]}`
		}
		w.Header().Set("Content-Type", "application/json")
		if _, err := io.WriteString(w, answer); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(api.Close)
	path := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: other, clusters: [{name: c, cluster: {server: %q}}],
  contexts: [{name: other, context: {cluster: none}}, {name: gpus, context: {cluster: c, namespace: team}}]}`, api.URL)
	if err := os.WriteFile(path, []byte("# YAML\n"+text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func asPlugin(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var out strings.Builder
	code = run(t.Context(), append([]string{"/bin/kubectl-apportion"}, args...), &out, &out)
	return code, strings.Join(strings.Fields(out.String()), " ")
}

func TestCommandsThatReadAClusterHaveKubectlsFlags(t *testing.T) {
	root := newRootCommand("apportion", surroundings{})
	for _, name := range []string{"check", "doctor", "explain pod", "map", "owners", "preflight", "simulate", "top"} {
		cmd, _, err := root.Find(strings.Fields(name))
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.ParseFlags([]string{"--kubeconfig", "k", "--context", "c", "-n", "a", "--namespace", "b"}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := displayName("Kubectl-Apportion.EXE"); got != "kubectl apportion" {
		t.Errorf("on Windows the plugin is called %q", got)
	}
}

func TestExplainFindsThePodAsKubectlDoes(t *testing.T) {
	pod := func(namespace, name string) string {
		return fmt.Sprintf(`{"metadata":{"namespace":%q,"name":%q},"spec":{"containers":[{"name":"c"}]}}`, namespace, name)
	}
	kubeconfig := kubeconfigFor(t, map[string]string{
		"/api/v1/pods": `{"items":[` + strings.Join([]string{pod("default", "p"), pod("default", "q"), pod("team", "p"), pod("lab", "p")}, ",") + `]}`,
	})
	for args, want := range map[string]string{
		"explain pod p":         "team/p",
		"explain pod p -n lab":  "lab/p",
		"-n lab explain pod p":  "lab/p",
		"explain pod q":         "default/q",
		"explain pod q -n team": `there is no pod "q" in namespace team`,
	} {
		_, got := asPlugin(t, strings.Fields("--kubeconfig "+kubeconfig+" --context gpus "+args+" --instance-types g6.xlarge")...)
		if !strings.Contains(got, want) {
			t.Errorf("%s: want %q in %s", args, want, got)
		}
	}
}

func TestDoctorChecksThePluginsPods(t *testing.T) {
	kubeconfig := kubeconfigFor(t, map[string]string{
		"/apis/fleet.apportion.dev/v1alpha1/gpunodes": `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready","driverRoot":"/run/nvidia/driver"}}]}`,
		"/api/v1/nodes":                  `{"items":[{"metadata":{"name":"n"},"status":{"conditions":[{"type":"Ready","status":"True"}]}}]}`,
		"/api/v1/namespaces/closed/pods": "",
	})
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"doctor", 3, "n 2 - - Unknown 0 - PluginNotRunning /run/nvidia/driver"},
		{"doctor -n wrong", 3, "No plugin pod was found in namespace wrong"},
		{"doctor -n closed", 0, "A node whose plugin is dead may be shown as Ready"},
	} {
		code, got := asPlugin(t, strings.Fields(test.args+" --context gpus --kubeconfig "+kubeconfig)...)
		if code != test.code || !strings.Contains(got, test.want) {
			t.Errorf("%s: exit %d, want %d and %q in %s", test.args, code, test.code, test.want, got)
		}
	}
}

func TestCommandsThatNeedANodeSaySoElsewhere(t *testing.T) {
	if err := needNode("linux", "health"); err != nil {
		t.Error(err)
	}
	const want = `"device release" works only on a Linux GPU node, and this is darwin; ` +
		"run it in the plugin's pod on the node: kubectl exec -n NAMESPACE POD -c plugin -- apportion device release"
	if err := needNode("darwin", "device release"); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestCommandsThatNeedNVMLSaySoInABuildWithoutIt(t *testing.T) {
	for args, want := range map[string]string{"fake create --gpus t4:1": `"fake" needs a Linux node and a build with cgo`, "fake --help": ""} {
		root := &cobra.Command{Use: "apportion"}
		root.AddCommand(withoutNVML("fake", fakeShort))
		complete(root, "apportion")
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		root.SetArgs(strings.Fields(args))
		if err := root.Execute(); (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestTheMapAnswersProbesAndStopsCleanly(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	probes := free.Addr().String()
	s := surroundings{connect: func(string, string) (*clients, error) { return &clients{typed: fake.NewSimpleClientset()}, nil }}
	args := []string{"map", "--no-browser", "-n", "team", "--instance-types", "g6.xlarge", "--metrics-address", probes}
	if _, err := execute(t.Context(), s, io.Discard, args...); err == nil || !strings.HasPrefix(err.Error(), "--metrics-address: ") {
		t.Errorf("with an address that is in use: %v", err)
	}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		_, err := execute(ctx, s, out, args...)
		ended <- errors.Join(err, out.CloseWithError(err))
	}()
	if line, err := bufio.NewReader(printed).ReadString('\n'); err != nil || !strings.Contains(line, "/?namespace=team#token=") {
		t.Fatalf("it prints %q, %v", line, err)
	}
	for _, path := range []string{"/healthz", "/metrics"} {
		response, err := http.Get("http://" + probes + path)
		if err != nil {
			t.Fatal(err)
		}
		if err := response.Body.Close(); err != nil || response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", path, response.Status, err)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Errorf("it stops with %v", err)
	}
}
