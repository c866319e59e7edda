package preflight

import (
	"fmt"
	"testing"
)

func TestWorkloadsThatSelectALabelThatIsTurnedOff(t *testing.T) {
	const (
		on      = `nvidia.com/gpu.deploy.device-plugin: "true"`
		manager = `nvidia.com/gpu.deploy.mig-manager: "true"`
		byLabel = "nodeSelector: {" + on + "}"
		terms   = "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [%s]}}}"
		term    = "{matchExpressions: [{key: nvidia.com/gpu.deploy.device-plugin, operator: %s}]}"

		withoutPartitions = "\n- {kind: DeviceClass, metadata: {name: gpu.apportion.dev, annotations: {apportion.dev/requests: '{\"noPartitions\": true}'}}}"
	)
	node := func(name, labels string) string {
		return fmt.Sprintf("\n- {kind: Node, metadata: {name: %s, labels: {nvidia.com/gpu.present: 'true', %s}}, status: {allocatable: {nvidia.com/gpu: 1}}}", name, labels)
	}
	pod := func(meta, spec string) string {
		return fmt.Sprintf("\n- {kind: Pod, metadata: {name: p, %s}, spec: {%s}}", meta, spec)
	}
	set := func(meta, spec string) string {
		return fmt.Sprintf("\n- {kind: DaemonSet, metadata: {name: %s}, spec: {template: {spec: {%s}}}}", meta, spec)
	}
	affinity := func(operator string) string { return fmt.Sprintf(terms, fmt.Sprintf(term, operator)) }
	kept := node("kept", on+", apportion.dev/migrate: 'false'")

	for name, test := range map[string]struct{ objects, want string }{
		"a pod without a GPU":       {pod("", "nodeName: a, "+byLabel), "Pod p"},
		"a waiting pod":             {pod("", affinity("In, values: ['true']")), "Pod p"},
		"a DaemonSet":               {set("cache", byLabel), "DaemonSet cache"},
		"the MIG Manager's label":   {set("cache", "nodeSelector: {"+manager+"}"), "DaemonSet cache"},
		"that label, no partitions": {set("cache", "nodeSelector: {"+manager+"}") + withoutPartitions, "!Blocker"},
		"another label":             {pod("", "nodeName: a, nodeSelector: {nvidia.com/gpu.present: 'true'}"), "!Blocker"},
		"any value":                 {pod("", affinity("Exists")) + set("cache", affinity("Exists")), "!Blocker"},
		"only migrated nodes":       {set("cache", affinity("In, values: ['false']")), "!Blocker"},
		"a pod on a kept node":      {kept + pod("", "nodeName: kept, "+byLabel), "!Blocker"},
		"a pod that may wait there": {kept + pod("", byLabel), "!Blocker"},
		"a terminating pod":         {pod("deletionTimestamp: '2027-01-01T00:00:00Z'", "nodeName: a, "+byLabel), "!Blocker"},
		"a DaemonSet told to leave": {set("cache", affinity("NotIn, values: ['false']")), "!Blocker"},
		"the device plugin":         {fmt.Sprintf(pluginWith, "plugin", "v0.20.0", byLabel), "!Blocker"},
		"its MPS daemon":            {set("nvdp-mps-control-daemon", byLabel), "!Blocker"},
		"a companion":               {set("labels", byLabel+", containers: [{image: 'nvidia/k8s-device-plugin:v0.20.0'}]"), "!Blocker"},
		"the GPU Operator's":        {set("operand, ownerReferences: [{apiVersion: nvidia.com/v1, kind: ClusterPolicy, controller: true}]", byLabel), "!Blocker"},
		"a DaemonSet's pod": {
			pod("ownerReferences: [{kind: DaemonSet, controller: true}]", "nodeName: a, containers: [{resources: {limits: {nvidia.com/gpu: 1}}}], "+byLabel), "!Blocker",
		},
	} {
		t.Run(name, func(t *testing.T) { wantSaid(t, SelectedLabels, node("a", on+", "+manager)+test.objects, test.want) })
	}

	// A claim turns the label off where no device plugin runs, too.
	unserved := "\n- {kind: Node, metadata: {name: a, labels: {nvidia.com/gpu.present: 'true', " + on + "}}}"
	wantSaid(t, SelectedLabels, unserved+set("cache", byLabel), "MigrationBlocker", "DaemonSet cache", "nvidia.com/gpu.present=true")
}
