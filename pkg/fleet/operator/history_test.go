package operator

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// These tests check the operator's promises in docs/development/reliability.md. The real reconciler runs
// in virtual time, over a simulation of the API server, its caches and five nodes. A tick is a minute.

var (
	histories    = flag.Int("histories", 200, "how many random histories to run")
	firstHistory = flag.Int("first-history", 1, "the seed of the first random history")
)

type kind string

// What an administrator does.
const (
	upgrade   kind = "upgrade"
	newer     kind = "newer"
	downgrade kind = "downgrade"
	cancel    kind = "cancel"
	replace   kind = "replace"
	twoAtOnce kind = "twoAtOnce"
	evictLate kind = "evictLate"
	pause     kind = "pause"
	goBack    kind = "goBack"
	cordon    kind = "cordon"
	uncordon  kind = "uncordon"
	resetGPU  kind = "resetGPU"
	// pluginDisabled is a change of the GPU Operator's ClusterPolicy. At its end, the device plugin is enabled again.
	pluginDisabled kind = "pluginDisabled"
	// moveByHand sets the off label.
	moveByHand kind = "moveByHand"
)

// Faulty versions, which the administrator corrects at the incident's end.
const (
	// typo cannot be installed.
	typo kind = "typo"
	// crashing hangs a node three minutes after it was uncordoned.
	crashing kind = "crashing"
	// sickening leaves half of a node's GPUs unhealthy.
	sickening kind = "sickening"
	// fatal keeps the kubelet plugin from running.
	fatal kind = "fatal"
)

// Pods and faults.
const (
	job            kind = "job"
	jobWithBudget  kind = "jobWithBudget"
	staleNodes     kind = "staleNodes"
	staleStatus    kind = "staleStatus"
	operatorDown   kind = "operatorDown"
	failedWrite    kind = "failedWrite"
	lostAnswer     kind = "lostAnswer"
	failedList     kind = "failedList"
	installerFails kind = "installerFails"
	nodeDown       kind = "nodeDown"
	pluginDown     kind = "pluginDown"
	recreated      kind = "recreated"
	joinsLater     kind = "joinsLater"
	oneGPUFails    kind = "oneGPUFails"
	allGPUsFail    kind = "allGPUsFail"
)

var (
	versions       = map[kind]string{downgrade: "580", upgrade: "590", newer: "595", cancel: "", typo: "509", crashing: "591", sickening: "592", fatal: "593"}
	faultyVersions = []kind{typo, crashing, sickening, fatal}
)

// incident has its start and length in minutes.
type incident struct {
	kind                kind
	start, length, node int
}

const nodeCount = 5

func drawHistory(seed int) []incident {
	dice := rand.New(rand.NewPCG(uint64(seed), 3))
	first := append([]kind{upgrade, upgrade, upgrade, replace, replace, replace, pluginDisabled, pluginDisabled}, faultyVersions...)
	others := []kind{
		upgrade, newer, downgrade, cancel, replace, twoAtOnce, evictLate, evictLate, pause, pause, goBack, goBack, cordon, uncordon, resetGPU,
		job, job, job, jobWithBudget, jobWithBudget, staleNodes, staleStatus, operatorDown, failedWrite, lostAnswer, failedList,
		installerFails, nodeDown, pluginDown, recreated, joinsLater, oneGPUFails, allGPUsFail, pluginDisabled, moveByHand,
	}

	history := []incident{{first[dice.IntN(len(first))], 2, 1 + dice.IntN(80), 0}}
	for range 3 + dice.IntN(10) {
		longest := []int{3, 12, 70}[dice.IntN(3)]
		history = append(history, incident{others[dice.IntN(len(others))], dice.IntN(25), 1 + dice.IntN(longest), dice.IntN(nodeCount)})
	}
	return history
}

func TestThePromisesHoldInRandomHistories(t *testing.T) {
	for seed := *firstHistory; seed < *firstHistory+*histories; seed++ {
		history := drawHistory(seed)
		broken := play(t, history).broken
		if broken == "" {
			continue
		}

		for i := range slices.Backward(history) {
			if fewer := slices.Delete(slices.Clone(history), i, i+1); play(t, fewer).broken == broken {
				history = fewer
			}
		}
		t.Errorf("seed %d: %s, with only %v", seed, broken, history)
		if *histories == 1 {
			t.Log(strings.Join(play(t, history).log, "\n"))
		}
	}
}

func TestThePromisesHoldInFixedHistories(t *testing.T) {
	for name, history := range map[string][]incident{
		"a driver crashes nodes":                        {{crashing, 1, 60, 0}},
		"a release makes a working node look broken":    {{crashing, 1, 57, 0}, {resetGPU, 21, 1, 2}},
		"a version is corrected late":                   {{typo, 1, 66, 0}},
		"an installer is repaired late":                 {{upgrade, 1, 1, 0}, {installerFails, 0, 45, 0}},
		"the operator is turned off":                    {{typo, 1, 90, 0}, {operatorDown, 25, 60, 0}},
		"a version is corrected under a pod":            {{typo, 1, 50, 0}, {operatorDown, 5, 40, 0}, {uncordon, 38, 1, 0}, {job, 40, 30, 0}},
		"an upgrade is paused before its deadline":      {{job, 1, 40, 0}, {evictLate, 1, 1, 0}, {upgrade, 2, 1, 0}, {pause, 3, 20, 0}},
		"a migration is paused before its deadline":     {{job, 1, 40, 0}, {evictLate, 1, 1, 0}, {replace, 2, 1, 0}, {pause, 3, 20, 0}},
		"the cache lacks a write whose answer was lost": {{pluginDown, 1, 3, 0}, {upgrade, 2, 1, 0}, {lostAnswer, 2, 1, 1}, {staleNodes, 2, 5, 0}},
		"the device plugin is enabled again":            {{pluginDisabled, 1, 30, 0}, {joinsLater, 0, 10, 1}, {job, 15, 40, 1}},
		"a return without the label is called off":      {{failedList, 14, 11, 3}, {pluginDisabled, 14, 6, 2}, {goBack, 17, 2, 1}},
		"an upgraded node dies for another reason":      {{upgrade, 1, 1, 0}, {nodeDown, 10, 90, 0}},
	} {
		if w := play(t, history); w.broken != "" {
			t.Errorf("%s: %s\n%s", name, w.broken, strings.Join(w.log, "\n"))
		}
	}
}
