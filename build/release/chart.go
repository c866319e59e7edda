package release

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"

	helmchart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"sigs.k8s.io/yaml"
)

// sourceRepository is the image that the chart names in the repository.
const sourceRepository = "apportion.dev/apportion"

// packagedChart is a chart as "helm package" makes it, and its Chart.yaml as JSON.
type packagedChart struct{ archive, metadata []byte }

func loadChart(repoRoot string) (*helmchart.Chart, error) {
	chart, err := loader.LoadDir(filepath.Join(repoRoot, "deployments", "helm", "apportion"))
	if err != nil {
		return nil, fmt.Errorf("load the chart: %w", err)
	}
	return chart, nil
}

// packageChart gives the chart a version, and repository:version as its default image.
func packageChart(chart *helmchart.Chart, repository, version string) (packaged packagedChart, err error) {
	metadata := *chart.Metadata
	metadata.Version, metadata.AppVersion = version, version
	var members []member
	for _, file := range chart.Raw {
		content := file.Data
		switch file.Name {
		case "Chart.yaml":
			content, err = yaml.Marshal(metadata)
		case "values.yaml":
			content, err = withRepository(content, repository)
		}
		if err != nil {
			return packaged, fmt.Errorf("package the chart's %s: %w", file.Name, err)
		}
		members = append(members, member{name: file.Name, mode: 0o644, content: content})
	}
	if packaged.metadata, err = json.Marshal(metadata); err != nil {
		return packaged, err
	}
	packaged.archive, err = tarGz(metadata.Name, members)
	return packaged, err
}

// withRepository edits the text, so that "helm show values" keeps its comments.
func withRepository(values []byte, repository string) ([]byte, error) {
	line := []byte("\n  repository: " + sourceRepository + "\n")
	if count := bytes.Count(values, line); count != 1 {
		return nil, fmt.Errorf("it must have the line %q once, and has it %d times", bytes.TrimSpace(line), count)
	}
	return bytes.Replace(values, line, fmt.Appendf(nil, "\n  repository: %q\n", repository), 1), nil
}
