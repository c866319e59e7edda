package provisioner

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/kwok"
)

// dranetAttribute returns the name that a constant of dranet has for an attribute. Importing its package
// would raise this module's cel-go above the version that Kubernetes is built with.
func dranetAttribute(r kwok.Rig, constant string) string {
	download := exec.CommandContext(r.Context(), "go", "mod", "download", "-json", "sigs.k8s.io/dranet@v1.5.0")
	download.Dir = r.TempDir()
	answer, err := download.Output()
	r.Must(err)
	var module struct{ Dir string }
	r.Must(json.Unmarshal(answer, &module))
	source, err := os.ReadFile(filepath.Join(module.Dir, "pkg/apis/attributes.go"))
	r.Must(err)
	found := regexp.MustCompile(`(?s)AttrPrefix = "(.*?)".*\b` + constant + ` += AttrPrefix \+ "/" \+ "(\w+)"`).FindSubmatch(source)
	if found == nil {
		r.Fatalf("dranet has no %s", constant)
	}
	return fmt.Sprintf("%s/%s", found[1], found[2])
}

// layoutOfANode learns an instance type from a node that has a card of dranet's.
func layoutOfANode(r kwok.Rig) {
	s := r.NewSpace("layout")
	r.StartProvisioner(kwok.Direct)
	s.Create(s.Pod("pod", "one"))
	s.UntilPods(1)
	node, kept := s.Pods()[0].Spec.NodeName, dranetAttribute(r, "AttrRDMADevice")
	attributes := kept + ": {string: mlx5_0}"
	for _, address := range []string{"AttrMac", "AttrIPv4", "AttrIPv6"} {
		attributes += ", " + dranetAttribute(r, address) + ": {string: its-own}"
	}
	r.Kubectl(fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: cards}, spec: {driver: dra.net, nodeName: %s,
  pool: {name: cards, generation: 1, resourceSliceCount: 1}, devices: [{name: card, attributes: {%s}}]}}`, node, attributes), "create", "-f", "-")
	r.Cleanup(func() { r.Kubectl("", "delete", "resourceslice/cards") })

	program, err := cluster.Program(r.Context(), "apportion")
	r.Must(err)
	entry, err := exec.CommandContext(r.Context(), program, "templates", "--from-node", node, "--kubeconfig", r.Central.Kubeconfig()).Output()
	r.Must(err)
	file := filepath.Join(r.TempDir(), "types.yaml")
	r.Must(os.WriteFile(file, entry, 0o600))
	published, err := exec.CommandContext(r.Context(), program, "templates", "--instance-types", file).CombinedOutput()
	if text := string(published); err != nil || !strings.Contains(text, kept) || !strings.Contains(text, "NVIDIA L4") || strings.Contains(text, "its-own") {
		r.Errorf("error %v; from\n%s\nnew nodes would publish\n%s", err, entry, text)
	}
}
