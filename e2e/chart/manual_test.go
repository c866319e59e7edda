package chart

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// guideValues is a block of a page that holds values of the chart.
type guideValues struct {
	page, text string
	// file is the name in the block's first line.
	file string
}

var yamlBlock = regexp.MustCompile("(?ms)^```yaml\n((?:# (\\S+\\.yaml))?.*?)^```")

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func loadValues(t *testing.T, text string) map[string]any {
	t.Helper()
	values, err := loader.LoadValues(strings.NewReader(text))
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return values
}

// valuesOfTheGuides includes blocks without a file name, if they begin with a value of the chart.
func valuesOfTheGuides(t *testing.T) []guideValues {
	t.Helper()
	pages, err := filepath.Glob("../../docs/guides/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no guides (%v)", err)
	}
	defaults := loadValues(t, readText(t, filepath.Join(chartDir, "values.yaml")))

	var blocks []guideValues
	for _, page := range append(pages, "../../docs/install.md") {
		for _, match := range yamlBlock.FindAllStringSubmatch(readText(t, page), -1) {
			block := guideValues{page: filepath.Base(page), text: match[1], file: match[2]}
			firstKey, _, _ := strings.Cut(block.text, ":")
			_, beginsWithAValue := defaults[firstKey]
			if beginsWithAValue || block.file == "change.yaml" || strings.HasSuffix(block.file, "values.yaml") {
				blocks = append(blocks, block)
			}
		}
	}
	return blocks
}

func TestTheValuesOfTheGuidesRender(t *testing.T) {
	for _, block := range valuesOfTheGuides(t) {
		t.Run(block.page, func(t *testing.T) {
			// The guide to GitOps completes the values of a first installation.
			if block.file != "change.yaml" && block.page != "gitops.md" {
				t.Errorf("these values must begin with # change.yaml, the file that upgrade.md applies:\n%s", block.text)
			}
			decode(t, mustRender(t, release, block.text))
		})
	}
}

// leaves returns all values that are not maps, by their dotted names.
func leaves(prefix string, values map[string]any) map[string]any {
	found := map[string]any{}
	for key, value := range values {
		if inner, isMap := value.(map[string]any); isMap {
			maps.Copy(found, leaves(prefix+key+".", inner))
		} else {
			found[prefix+key] = value
		}
	}
	return found
}

// saysItReplaces reports whether a comment in the line of the named value has the word "replaces".
func (g guideValues) saysItReplaces(name string) bool {
	key := name[strings.LastIndex(name, ".")+1:]
	return regexp.MustCompile(`(?m)^ *` + regexp.QuoteMeta(key) + `:.*#.* replaces `).MatchString(g.text)
}

func TestAGuideKeepsTheValuesOfEveryEarlierGuide(t *testing.T) {
	commands := regexp.MustCompile("<!-- change -->\n```sh\nhelm get values .* > (\\S+) &&\n(helm upgrade [^`]*)```").FindStringSubmatch(readText(t, "../../docs/upgrade.md"))
	if commands == nil {
		t.Fatal("docs/upgrade.md must have, after <!-- change -->, a block that saves the release's values and then runs helm upgrade")
	}
	savedFile := commands[1]
	valuesFlags := regexp.MustCompile(`--values (\S+)`).FindAllStringSubmatch(commands[2], -1)

	// apply merges the files of the command with the function that Helm uses for --values.
	apply := func(installed map[string]any, change guideValues) map[string]any {
		files := map[string]map[string]any{savedFile: installed}
		files[change.file] = loadValues(t, change.text)
		merged := map[string]any{}
		for _, flag := range valuesFlags {
			merged = loader.MergeMaps(merged, files[flag[1]])
		}
		return merged
	}

	changes := slices.DeleteFunc(valuesOfTheGuides(t), func(g guideValues) bool { return g.page == "gitops.md" })
	for _, first := range changes {
		firstValues := leaves("", loadValues(t, first.text))
		for _, second := range changes {
			got := leaves("", apply(apply(nil, first), second))
			for name, want := range firstValues {
				if !reflect.DeepEqual(got[name], want) && !second.saysItReplaces(name) {
					t.Errorf("%s sets %s to %v, but after %s it is %v", first.page, name, want, second.page, got[name])
				}
			}
			for name, want := range leaves("", loadValues(t, second.text)) {
				if !reflect.DeepEqual(got[name], want) {
					t.Errorf("after %s, %s does not set %s to %v", first.page, second.page, name, want)
				}
			}
		}
	}
}
