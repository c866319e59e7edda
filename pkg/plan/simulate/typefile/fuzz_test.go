package typefile_test

import (
	"os"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate/typefile"
)

func FuzzLoad(f *testing.F) {
	demo, err := os.ReadFile("../../../../demo/simulate/types.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(demo)
	for _, text := range []string{
		"\ufeffinstanceTypes:\r- &a {name: g6.xlarge, price: 1, allocatable: {cpu: '3e0', pods: 9}}\r- {<<: *a, name: g5.xlarge}\r",
		`{"instanceTypes": [{"name": "own", "product": "l4", "gpus": 2, "labels": {"a\/b": ["c"]}, "volumeLimits": {"d": 1}}]}`,
		"instanceTypes: [{name: g6.xlarge, offerings: [{zone: a, capacityType: reserved, reservation: r, count: 1, price: 0}]}]",
		"instanceTypes: [{name: g6.xlarge, allocatable: {cpu: '1e-2000000000', memory: -1Gi}}]",
	} {
		f.Add([]byte(text))
	}
	path := filepath.Join(f.TempDir(), "types.yaml")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		types, err := typefile.Load([]string{path}, typefile.Options{})
		if err == nil && len(types) == 0 {
			t.Error("neither types nor an error")
		}
		for _, it := range types {
			if it.Name == "" || it.Price < 0 {
				t.Errorf("type %q has the price %v", it.Name, it.Price)
			}
			for name, amount := range it.Allocatable {
				if amount.Sign() < 0 {
					t.Errorf("type %s has %s of %s", it.Name, &amount, name)
				}
			}
		}
	})
}
