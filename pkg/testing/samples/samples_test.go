package samples

import (
	"encoding/json"
	"io/fs"
	"path"
	"testing"

	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/deployments/helm"
)

type failures struct {
	testing.TB
	count int
}

func (f *failures) Errorf(string, ...any) { f.count++ }

func TestWhole(t *testing.T) {
	for loaded, want := range map[string]int{
		`{"a": [{"b": 1}]}`:                 0,
		`{"a": [{"b": 1, "c": 2}], "d": 3}`: 0,
		`{"a": [{"b": 2}]}`:                 1,
		`{"a": [{"renamed": 1}]}`:           1,
		`{"a": []}`:                         1,
		`null`:                              1,
	} {
		f := &failures{TB: t}
		Whole(f, []byte(`{"a": [{"b": 1}]}`), json.RawMessage(loaded))
		if f.count != want {
			t.Errorf("%s: %d failures, want %d", loaded, f.count, want)
		}
	}
}

func TestReleasedObjectsLoadWholeAndFitTheCRDs(t *testing.T) {
	for name, typed := range map[string]any{
		"first/gpufleet": &fleet.GPUFleet{}, "first/gpunode": &fleet.GPUNode{}, "e74c5e7/gpunode": &fleet.GPUNode{},
		"c57d7602/gpunode": &fleet.GPUNode{}, "7d9ce34c/gpunode": &fleet.GPUNode{},
	} {
		kind := path.Base(name)
		sample := Read(t, name+".json")
		var object any
		for _, into := range []any{typed, &object} {
			if err := json.Unmarshal(sample, into); err != nil {
				t.Fatal(err)
			}
		}
		Whole(t, sample, typed)

		schema := servedSchema(t, "apportion/crds/fleet.apportion.dev_"+kind+"s.yaml", "v1alpha1")
		forbidUnknown(schema)
		if err := validate.AgainstSchema(schema, object, strfmt.Default); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// Server-side apply makes null of an object or a list that loses its last member, as the spec does in
// a rollback to 0.3.0.
func TestEachPartOfAGPUFleetMayBecomeEmpty(t *testing.T) {
	var check func(path string, s spec.Schema)
	check = func(path string, s spec.Schema) {
		if (s.Type.Contains("object") || s.Type.Contains("array")) && !s.Nullable {
			t.Errorf("%s needs the marker +nullable", path)
		}
		if s.Items != nil {
			s = *s.Items.Schema
		}
		for name, property := range s.Properties {
			check(path+"."+name, property)
		}
	}
	check("spec", servedSchema(t, "apportion/crds/fleet.apportion.dev_gpufleets.yaml", "v1alpha1").Properties["spec"])
}

func servedSchema(t *testing.T, file, version string) *spec.Schema {
	t.Helper()
	data, err := fs.ReadFile(helm.CRDs, file)
	if err != nil {
		t.Fatal(err)
	}
	var crd struct {
		Spec struct {
			Versions []struct {
				Name   string
				Served bool
				Schema struct{ OpenAPIV3Schema *spec.Schema }
			}
		}
	}
	if err := yaml.Unmarshal(data, &crd); err != nil {
		t.Fatal(err)
	}
	for _, v := range crd.Spec.Versions {
		if v.Name == version && v.Served {
			return v.Schema.OpenAPIV3Schema
		}
	}
	t.Fatalf("%s does not serve %s", file, version)
	return nil
}

// forbidUnknown makes an error of each field that the API server would prune.
func forbidUnknown(s *spec.Schema) {
	for name, property := range s.Properties {
		s.AdditionalProperties = &spec.SchemaOrBool{}
		forbidUnknown(&property)
		s.Properties[name] = property
	}
	if s.Items != nil {
		forbidUnknown(s.Items.Schema)
	}
}
