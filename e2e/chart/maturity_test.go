package chart

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Each experimental feature of docs/scope.md says so in its guide, its value and its help.
func TestExperimentalFeaturesSaySoWhereUsersMeetThem(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	// help has, for each source file, the beginning of the line with the help.
	features := map[string]struct {
		value string
		help  map[string]string
	}{
		"making-room":      {"preemption", map[string]string{"apportion-operator/preemption.go": `"preemption",`, "apportion/defrag.go": "Short:"}},
		"provisioner":      {"provisioner", map[string]string{"apportion-provisioner/main.go": "Short:"}},
		"nvlink":           {"computeDomains", map[string]string{"internal/sharing/sharing.go": `"compute-domains",`}},
		"virtual-machines": {"passthrough", map[string]string{"internal/sharing/sharing.go": `"passthrough",`}},
	}

	row := regexp.MustCompile(`(?m)^\| Experimental .*`).FindString(read("docs/scope.md"))
	guides := regexp.MustCompile(`guides/([\w-]+)\.md`).FindAllStringSubmatch(row, -1)
	if len(guides) != len(features) {
		t.Errorf("docs/scope.md has %d experimental features, and this test %d", len(guides), len(features))
	}

	for _, guide := range guides {
		feature := features[guide[1]]
		introduction, _, _ := strings.Cut(read("docs/"+guide[0]), "\n## ")
		places := map[string]string{
			"its guide": introduction,
			"its value": regexp.MustCompile(`(?m)(^# .*\n)+` + feature.value + `:`).FindString(read("deployments/helm/apportion/values.yaml")),
		}
		for file, start := range feature.help {
			places[file] = regexp.MustCompile(start + ".*").FindString(read("cmd/" + file))
		}

		for place, text := range places {
			if !strings.Contains(strings.ToLower(text), "experimental") {
				t.Errorf("%s: %s does not say that it is experimental", guide[1], place)
			}
		}
	}
}
