package chart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// A guide says how to undo its values with "apply `a: {b: c}` and `d: e`". Where no value means
// "off", it says "delete `a.b` and `c` from the saved values".
var (
	undoStep = regexp.MustCompile("[Aa]pply((?:,? (?:and )?`\\w+: [^`]+`)+)")
	codeSpan = regexp.MustCompile("`([^`]+)`")
	deletion = regexp.MustCompile("delete `([\\w.]+)`(?: and `([\\w.]+)`)? from the saved values")
)

const (
	operatorStays = "The operator stays enabled"
	withOperator  = "operator: {enabled: true}\n"
	classConfig   = "deviceClasses: {gpu: {config: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, %s}}}"
)

// leftByUndo has the values that remain in effect, and the words with which the guide says so.
var leftByUndo = map[string]struct{ values, explanation string }{
	"driver-upgrades.md": {withOperator, operatorStays},
	"health.md":          {"healthEffects: {lost: NoSchedule}", "which is the default"},
	"host-devices.md":    {fmt.Sprintf(classConfig, "hostDevices: {use: [], allowed: []}"), "The DeviceClass keeps"},
	"memory.md":          {withOperator + fmt.Sprintf(classConfig, "memory: {limitPercent: 100}"), operatorStays + ", and the DeviceClass keeps"},
	"operator.md":        {"operator: {enabled: true, fleet: {profiles: []}}", operatorStays},
	"replicas.md":        {"operator: {enabled: true, fleet: {profiles: []}}", operatorStays},
	"large-clusters.md":  {"operator: {enabled: true, fleet: {profiles: []}}", operatorStays},
}

func TestEachGuidesUndoStepUndoesItsValues(t *testing.T) {
	applied := map[string]map[string]any{}
	for _, block := range valuesOfTheGuides(t) {
		applied[block.page] = loader.MergeMaps(applied[block.page], loadValues(t, block.text))
	}
	// An installation is undone by an uninstall. suite/parity follows a migration's way back.
	for _, page := range []string{"install.md", "gitops.md", "migration.md"} {
		delete(applied, page)
	}

	for page, values := range applied {
		t.Run(page, func(t *testing.T) {
			text := readText(t, "../../docs/guides/"+page)
			for _, step := range undoStep.FindAllStringSubmatch(text, -1) {
				for _, span := range codeSpan.FindAllStringSubmatch(step[1], -1) {
					values = loader.MergeMaps(values, loadValues(t, span[1]))
				}
			}
			for _, step := range deletion.FindAllStringSubmatch(text, -1) {
				for _, name := range step[1:] {
					unstructured.RemoveNestedField(values, strings.Split(name, ".")...)
				}
			}

			got, err := Render(chartDir, release, values)
			if err != nil {
				t.Fatal(err)
			}

			left := leftByUndo[page]
			if difference := cmp.Diff(string(mustRender(t, release, left.values)), string(got)); difference != "" {
				t.Errorf("(-before the guide +after its undo step):\n%.1500s", difference)
			}
			if !strings.Contains(text, left.explanation) {
				t.Errorf("the guide does not say %q", left.explanation)
			}
		})
	}
}
