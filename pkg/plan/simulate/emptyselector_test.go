package simulate_test

import (
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// From 1.38, an empty selector counts all pods of the namespace (kubernetes#141340). Before, it counts none.
func TestAnEmptySelectorSpreadsPodsFrom138(t *testing.T) {
	for version, want := range map[string]int{"1.37": 1, "1.38": 3} {
		in := withPods(3, machine("m", 1, "", gpus(4)...))
		in.KubernetesVersion = version
		for _, pod := range in.Pods {
			set(t, &pod.Spec.TopologySpreadConstraints, "[{maxSkew: 1, minDomains: 3, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {}}]")
		}

		plan, err := simulate.Make(t.Context(), in, usual)
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.NodeClaims) != want || len(plan.NotPlaced) > 0 {
			t.Errorf("%s: %d new nodes and %d pods without a place, want %d nodes", version, len(plan.NodeClaims), len(plan.NotPlaced), want)
		}
	}
}
