package chart

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheChartIsAConditionalSubchart(t *testing.T) {
	parent := t.TempDir()
	const file = "{apiVersion: v2, name: platform, version: 1.0.0, dependencies: [{name: apportion, version: '*', condition: apportion.enabled}]}"
	if err := os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(filepath.Join(parent, "charts/apportion"), os.DirFS(chartDir)); err != nil {
		t.Fatal(err)
	}
	for values, want := range map[string]bool{"{enabled: true}": true, "{enabled: true, operator: {enabled: true}}": true, "{enabled: false}": false} {
		manifests, err := Render(parent, release, parseValues(t, "apportion: {image: {pullPolicy: Never}, claimNamespaces: all, "+values[1:]))
		if err != nil || strings.Contains(string(manifests), "kind: DaemonSet") != want {
			t.Errorf("with %s: %v, and %d bytes", values, err, len(manifests))
		}
	}
}
