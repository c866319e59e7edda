package v1alpha1

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// found is the set of a pattern's first group in the files, which are relative to the repository.
func found(t *testing.T, pattern string, globs ...string) map[string]bool {
	t.Helper()
	set := map[string]bool{}
	for _, glob := range globs {
		files, err := filepath.Glob("../../../" + glob)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: no files, %v", glob, err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
				set[string(match[1])] = true
			}
		}
	}
	return set
}

func TestTheManualHasEveryReasonAndNoOther(t *testing.T) {
	inCode := found(t, `Reason = "(\w+)"`, "api/fleet/v1alpha1/reasons.go", "pkg/plan/preempt/events.go", "pkg/plan/provision/provision.go")
	maps.Copy(inCode, found(t, `(?:events\.(?:node|pod|claim|recorder\.Eventf?)|warnOff|\.[wW]arn)\([\w., ]*"(\w+)"`, "pkg/node/driver/*.go", "pkg/node/follow/*.go", "pkg/node/nodewriter/*.go"))
	maps.Copy(inCode, found(t, `Warn\{Reason: "(\w+)"`, "pkg/node/follow/*.go"))
	maps.Copy(inCode, found(t, `"([A-Z]\w+)",`, "pkg/node/notice/notice.go"))
	maps.Copy(inCode, found(t, `const \w+ = "(\w+)"`, "pkg/protocol/nodeproblem/events.go"))
	maps.Copy(inCode, found(t, `\w+ += "(\w+)"`, "pkg/protocol/podevent/podevent.go"))
	maps.Copy(inCode, map[string]bool{MigrationFenced: true, MigrationDraining: true, MigrationMigrated: true})

	inManual := map[string]bool{}
	for cell := range found(t, "(?m)^\\| (`[A-Z][^|]+`) \\|", "docs/reference/events.md", "docs/reference/operator.md") {
		for _, reason := range regexp.MustCompile(`\w+`).FindAllString(cell, -1) {
			inManual[reason] = true
		}
	}
	if diff := cmp.Diff(inCode, inManual); diff != "" {
		t.Errorf("(-code +manual):\n%s", diff)
	}
}

func TestTheManualHasEveryKeyAndNoOther(t *testing.T) {
	// A key has no second slash, as the path of a package does.
	const key = `((?:fleet\.|resource\.)?apportion\.dev/[a-z-]+)`
	inCode := found(t, `"`+key+`"`, "[acip]*/*/*.go", "[acip]*/*/*/*.go", "[acip]*/*/*/*/*.go", "[acip]*/*/*/*/*/*.go")
	maps.Copy(inCode, found(t, `(?m)^ *`+key+`:`, "deployments/helm/apportion/templates/*.yaml"))
	maps.Copy(inCode, found(t, `annotations\[\?"`+key+`"`, "deployments/helm/apportion/templates/webhook-configuration.yaml"))
	delete(inCode, "apportion.dev/apportion")
	if diff := cmp.Diff(inCode, found(t, "`"+key+"`", "docs/reference/labels.md")); diff != "" {
		t.Errorf("(-code +manual):\n%s", diff)
	}

	// That page is generated from the device model.
	taints := found(t, "(?m)^\\| `(gpu.apportion.dev/[a-z-]+)`", "docs/reference/attributes.md")
	if diff := cmp.Diff(taints, found(t, "`(gpu.apportion.dev/[a-z-]+)`", "docs/reference/labels.md")); diff != "" {
		t.Errorf("taints of devices (-code +manual):\n%s", diff)
	}
}
