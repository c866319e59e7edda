package try

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"apportion.dev/apportion/e2e/cluster"
)

const oneServer = `apiVersion: apps/v1
kind: Deployment
metadata: {name: serve}
spec:
  replicas: 1
  selector: {matchLabels: {app: serve}}
  template:
    metadata: {labels: {app: serve}}
    spec:
      containers: [{name: main, image: server, resources: {limits: {nvidia.com/gpu: 1}}}]
`

func TestKubectlBuildsKustomizations(t *testing.T) {
	apportion, err := cluster.Program(t.Context(), "apportion")
	must(t, err)
	tools := t.TempDir()
	must(t, cluster.LinkKubectl(t.Context(), tools))
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))

	dir := t.TempDir()
	must(t, os.CopyFS(dir, fstest.MapFS{
		"base/serve.yaml":           {Data: []byte(oneServer)},
		"base/kustomization.yaml":   {Data: []byte("resources: [serve.yaml]")},
		"prod/kustomization.yaml":   {Data: []byte("{resources: [../base], namePrefix: prod-, replicas: [{name: serve, count: 3}]}")},
		"--help/kustomization.yaml": {Data: []byte("{resources: [../base], openapi: {path: schema.json}}")},
		"--help/schema.json":        {Data: []byte(`{"definitions": {}}`)},
		"chart/kustomization.yaml":  {Data: []byte("helmCharts: [{name: app}]")},
		"broken/kustomization.yaml": {Data: []byte("resources: [missing.yaml]")},
	}))

	for _, test := range []struct {
		args, want string
		status     int
	}{
		{"-k prod", "^3 pods: 0 on nodes that exist, 3 on 3 new nodes ", 0},
		{"-f prod", "^3 pods: ", 0},
		{"-k prod -f base/serve.yaml", "^4 pods: ", 0},
		{"-k prod -k base", "^4 pods: ", 0},
		{"--kustomize=--help", "^1 pod: ", 0},
		{"-k chart", "has a Helm chart.*kubectl kustomize --enable-helm .* with -f -", 2},
		{"-k broken", "the kustomization in broken: kubectl kustomize failed.*missing.yaml", 2},
	} {
		simulate := exec.CommandContext(t.Context(), apportion, strings.Fields("simulate --instance-types g6.xlarge "+test.args)...)
		simulate.Dir = dir
		output, err := simulate.CombinedOutput()
		if simulate.ProcessState.ExitCode() != test.status {
			t.Errorf("%s: got %v, want the exit status %d", test.args, err, test.status)
		}
		wantLines(t, output, test.want)
	}

	try := makeTry(t, "")
	try.Args = append(try.Args, "FILES="+filepath.Join(dir, "prod"))
	output, err := try.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	wantLines(t, output, ` whole .* prod-serve-\S+ +Running`)
}
