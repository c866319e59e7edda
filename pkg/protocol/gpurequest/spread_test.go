package gpurequest

import (
	"testing"
)

func TestWhichPodsAreSpread(t *testing.T) {
	const spread = "turn-81xgpu turn-41xgpu turn-21xgpu turn-11xgpu turn-01xgpu"
	on := installed(t, `{"counts": "all", "spread": true}`)
	off := installed(t, `{"counts": "all"}`)

	for name, test := range map[string]struct {
		metadata, spec, limits string
		spreads                bool
	}{
		"one GPU":              {limits: "GPU: 1", spreads: true},
		"an init container":    {spec: "initContainers: [{name: init, resources: {limits: {GPU: 1}}}]", limits: "GPU: 1", spreads: true},
		"two GPUs":             {limits: "GPU: 2"},
		"a sidecar with a GPU": {spec: "initContainers: [{name: side, restartPolicy: Always, resources: {limits: {GPU: 1}}}]", limits: "GPU: 1"},
		"a share":              {limits: "GPU: 1, MEMORY: 1Gi"},
		"a partition":          {limits: "PARTITION: 10Gi"},
		"a MIG resource":       {limits: "nvidia.com/mig-1g.10gb: 1"},
		"Kueue's own pod":      {metadata: "labels: {kueue.x-k8s.io/queue-name: q}", limits: "GPU: 1"},
		"Volcano":              {spec: "schedulerName: volcano", limits: "GPU: 1"},
	} {
		pod := podOf(t, test.metadata, test.spec, test.limits)
		with, err := on.Translate(pod, true)
		if err != nil {
			t.Fatal(err)
		}
		without, err := off.Translate(pod, true)
		if err != nil {
			t.Fatal(err)
		}

		want := outline(without)
		if test.spreads {
			want = spread
		}
		if got := outline(with); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}

		// A backup can be restored after the value was turned off, or on.
		for in, result := range map[*Installation]Result{off: with, on: without} {
			template, err := in.Rebuild(result.Pod, result.Pod.Spec.ResourceClaims[0], true)
			if err != nil || template == nil || template.Name != result.Template.Name {
				t.Errorf("%s: with spread %t, the restored pod gets %v, %v", name, in.Spread, template, err)
			}
		}
	}
}
