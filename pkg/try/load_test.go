package try

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoadRefusesWhatTheFakeNodesWouldIgnore(t *testing.T) {
	const (
		pod = "{apiVersion: v1, kind: Pod, metadata: {name: own}, spec: {containers: [{name: main, image: none}], %s}}\n---\n"
		dra = "{apiVersion: resource.k8s.io/v1, metadata: {name: own}, %s}"
	)
	besideAPod := func(object string) string { return fmt.Sprintf(pod+dra, "", object) }

	for _, test := range []struct{ manifest, want string }{
		{besideAPod("kind: DeviceTaintRule, spec: {taint: {key: broken, effect: NoSchedule}}"), "the nodes here are fixed"},
		{besideAPod("kind: ResourceSlice, spec: {driver: a.example.com, nodeName: a, pool: {name: a, resourceSliceCount: 1}}"), "the nodes here are fixed"},
		{besideAPod("kind: ResourceClaim, status: {allocation: {}}"), "default/own is allocated already"},
		{fmt.Sprintf(pod, "nodeName: node-a"), "default/own has a node already"},
	} {
		file := filepath.Join(t.TempDir(), "own.yaml")
		if err := os.WriteFile(file, []byte(test.manifest), 0o600); err != nil {
			t.Fatal(err)
		}

		if _, err := Load(t.Context(), []string{file}); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: got %v, want %q", test.manifest, err, test.want)
		}
	}
}
