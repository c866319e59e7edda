package nodewriter

import "testing"

// After a rollback, a plugin removes the labels of its own managers, which its admission policy must allow.
func TestLabelsOfTheStrategySingleHaveAManagerThatOlderPluginsLack(t *testing.T) {
	for label, want := range map[string]string{
		"nvidia.com/gpu.multiprocessors":         "apportion-labels-3",
		"nvidia.com/gpu.slices.gi":               "apportion-labels-3",
		"nvidia.com/gpu.engines.ofa":             "apportion-labels-3",
		"nvidia.com/gpu.product":                 "apportion-labels",
		"nvidia.com/mig-1g.10gb.multiprocessors": "apportion-labels",
	} {
		if got := managerOf(label); got != want {
			t.Errorf("%s has the manager %s, want %s", label, got, want)
		}
	}
}
