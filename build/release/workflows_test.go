package release

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// forTheRunner are the commands that prepare GitHub's machine, and check nothing of the project.
var forTheRunner = []string{"find /unused -mindepth 2 -delete", "git describe --always --dirty"}

func TestWorkflowsRunOnlyTargetsOfTheMakefile(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	must(t, err)
	files, err := filepath.Glob("../../.github/workflows/*")
	must(t, err)
	call := regexp.MustCompile(`^make (\S+)( [A-Z_]+="[^"]*")*$`)
	var targets []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		var workflow struct {
			Jobs map[string]struct {
				Strategy struct{ Matrix struct{ Gate []string } }
				Steps    []struct{ Run string }
			}
		}
		must(t, yaml.Unmarshal(text, &workflow))
		for _, job := range workflow.Jobs {
			for _, step := range job.Steps {
				switch match := call.FindStringSubmatch(step.Run); {
				case step.Run == "" || slices.Contains(forTheRunner, step.Run):
				case step.Run == "make ${{ matrix.gate }}":
					targets = append(targets, job.Strategy.Matrix.Gate...)
				case match == nil:
					t.Errorf("%s runs %q, which is not one make target", file, step.Run)
				default:
					targets = append(targets, match[1])
				}
			}
		}
	}
	slices.Sort(targets)
	for _, target := range slices.Compact(slices.Clone(targets)) {
		if !strings.Contains(string(makefile), "\n"+target+":") {
			t.Errorf("the Makefile has no target %s", target)
		}
	}
	for _, target := range []string{"check", "vulncheck", "e2e-long", "release", "push"} {
		if !slices.Contains(targets, target) {
			t.Errorf("no workflow runs make %s", target)
		}
	}
}
