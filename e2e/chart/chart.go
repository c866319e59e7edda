// Package chart renders the project's Helm chart through helm's own library,
// as "helm template" does, so that a test cluster without the helm program gets
// the very manifests that helm would install. It talks to no cluster.
package chart

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	helmrelease "helm.sh/helm/v4/pkg/release/v1"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
)

// kubeVersion is the Kubernetes version that the manifests are rendered for by default.
const kubeVersion = "v1.37.4"

// Release is what "helm install NAME --namespace NAMESPACE" says of a release.
type Release struct {
	Name, Namespace string
	// KubeVersion is the cluster's version, such as v1.34.4; that of the test cluster if empty.
	KubeVersion string
	// APIVersions are the APIs that the cluster serves, such as v1/Pod, as helm asks them
	// of a cluster; those that helm knows if there are none.
	APIVersions []string
}

// Render renders the chart in chartDir for a first installation, with values
// over the chart's own, into one YAML stream in the order in which helm
// installs. As with helm, neither the namespace nor the CRDs are among the manifests,
// and the hooks of upgrades, rollbacks and uninstalls are left out.
// Values that the chart's schema does not allow are an error that names them.
func Render(chartDir string, r Release, values map[string]any) ([]byte, error) {
	manifests, err := render(chartDir, r, values)
	if err != nil {
		return nil, fmt.Errorf("render chart %s: %w", chartDir, err)
	}
	return manifests, nil
}

func render(chartDir string, r Release, values map[string]any) ([]byte, error) {
	hooks, manifests, err := renderAll(chartDir, r, values)
	if err != nil {
		return nil, err
	}
	for _, hook := range hooks {
		if slices.Contains(hook.Events, "pre-install") || slices.Contains(hook.Events, "post-install") {
			return nil, fmt.Errorf("%s is an install hook, which only helm itself can run", hook.Path)
		}
	}
	var stream bytes.Buffer
	for _, manifest := range manifests {
		fmt.Fprintf(&stream, "---\n# Source: %s\n%s\n", manifest.Name, manifest.Content)
	}
	return stream.Bytes(), nil
}

func renderAll(chartDir string, r Release, values map[string]any) ([]*helmrelease.Hook, []releaseutil.Manifest, error) {
	chart, err := loader.LoadDir(chartDir)
	if err != nil {
		return nil, nil, err
	}
	// No registry has the default image. Test clusters import it.
	if image, found := chart.Values["image"].(map[string]any); found {
		image["pullPolicy"] = "Never"
	}
	// The chart requires this value, which few tests are about. A parent chart lacks it.
	if _, found := chart.Values["claimNamespaces"]; found {
		chart.Values["claimNamespaces"] = "all"
	}
	version, err := common.ParseKubeVersion(cmp.Or(r.KubeVersion, kubeVersion))
	if err != nil {
		return nil, nil, err
	}
	if wants := chart.Metadata.KubeVersion; wants != "" && !chartutil.IsCompatibleRange(wants, version.String()) {
		return nil, nil, fmt.Errorf("the chart wants Kubernetes %s, which %s is not", wants, version)
	}
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.KubeVersion = *version
	if len(r.APIVersions) > 0 {
		capabilities.APIVersions = r.APIVersions
	}

	if err := chartutil.ProcessDependencies(chart, values); err != nil {
		return nil, nil, err
	}
	options := common.ReleaseOptions{Name: r.Name, Namespace: r.Namespace, Revision: 1, IsInstall: true}
	all, err := util.ToRenderValues(chart, values, options, capabilities)
	if err != nil {
		return nil, nil, err
	}
	files, err := engine.Render(chart, all)
	if err != nil {
		return nil, nil, err
	}
	for name := range files {
		if path.Base(name) == "NOTES.txt" {
			delete(files, name)
		}
	}
	return releaseutil.SortManifests(files, capabilities.APIVersions, releaseutil.InstallOrder)
}

// CRDs returns the chart's CustomResourceDefinitions as one YAML stream.
func CRDs(chartDir string) ([]byte, error) {
	chart, err := loader.LoadDir(chartDir)
	if err != nil {
		return nil, err
	}
	var stream []byte
	for _, crd := range chart.CRDObjects() {
		stream = append(stream, crd.File.Data...) // Each begins with a separator.
	}
	return stream, nil
}
