// Package helm gives the operator and the pre-upgrade hook the chart's CustomResourceDefinitions,
// which Helm installs but never upgrades.
package helm

import "embed"

// CRDs has one YAML file for each.
//
//go:embed apportion/crds/*.yaml
var CRDs embed.FS
