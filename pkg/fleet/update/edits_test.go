package update

import (
	"testing"
	"time"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/stranded"
)

const heldForMPS = "plugin (paused) MPSPodsRemain"

var mpsOnB = []stranded.Pod{{Namespace: "team", Name: "train", Node: "a"}, {Namespace: "team", Name: "server", Node: "b", MPS: true}}

func TestAnEditWaitsForMPSPods(t *testing.T) {
	for name, resolve := range map[string]func(*world){
		"they end":                      func(w *world) { w.holders = mpsOnB[:1] },
		"their node is updated by hand": func(w *world) { w.replace("plugin", w.b) },
		"the chart is rolled back": func(w *world) {
			w.chart = "another"
			w.spec.Image = "older"
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.holders = mpsOnB
			w.spec.Image = "new"
			w.step(heldForMPS)
			w.says("under MPS: team/server;")

			// A change of the chart that leaves the pods alone has asked nobody.
			w.chart = "unrelated"
			w.step(heldForMPS)

			resolve(w)
			w.step("plugin")
		})
	}
}

func TestAChangeOfTheChartIsNotHeldForMPSPods(t *testing.T) {
	w := newWorld(t)
	w.holders = mpsOnB
	w.chart = "another"
	w.spec.Image = "new"

	w.step("plugin")
	w.step("plugin")
}

func TestTheCorrectionOfAHaltedUpdateIsNotHeldForMPSPods(t *testing.T) {
	w := haltedAtA(t)
	w.holders = mpsOnB
	w.step(halted)

	w.spec.Image = "fixed"
	w.step("plugin")
	w.step("plugin")
}

func TestAnEditMovesNoNodeWithMPSPodsToAnotherProfile(t *testing.T) {
	w := newWorld(t)
	w.spec.Profiles = []fleet.Profile{{Name: "big", NodeSelector: map[string]string{"name": "nobody"}}}
	w.step("plugin")
	w.step("plugin plugin-big")
	w.replace("plugin", w.a, w.b, w.c)
	w.wait(time.Hour)

	w.holders = mpsOnB
	w.spec.Profiles[0].NodeSelector["name"] = "b"
	w.step("plugin plugin-big MPSPodsRemain")
	w.profiles("none none none")

	w.holders = nil
	w.step("plugin (paused) plugin-big")
	w.profiles("none big none")
}
