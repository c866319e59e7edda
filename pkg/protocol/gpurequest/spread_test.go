package gpurequest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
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

func TestWhichSharesAreSpread(t *testing.T) {
	const (
		annotated = "annotations: {apportion.dev/spread: 'true'}"
		share     = "MEMORY: 1Gi"
		spread    = "turn-81xgpu 1Gi turn-41xgpu 1Gi turn-21xgpu 1Gi turn-11xgpu 1Gi turn-01xgpu 1Gi"
	)
	in := installed(t, `{"counts": "all"}`)

	for name, test := range map[string]struct {
		metadata, spec, limits, warning string
		spreads                         bool
	}{
		"a share":            {metadata: annotated, limits: share, spreads: true},
		"an init container":  {metadata: annotated, spec: "initContainers: [{name: init, resources: {limits: {MEMORY: 1Gi}}}]", limits: share, spreads: true},
		"a Job of Kueue":     {metadata: annotated + ", labels: {kueue.x-k8s.io/podset: main}", limits: share, spreads: true},
		"no annotation":      {limits: share},
		"false":              {metadata: "annotations: {apportion.dev/spread: 'false'}", limits: share},
		"another value":      {metadata: "annotations: {apportion.dev/spread: 'True'}", limits: share, warning: `"true" or "false"`},
		"an empty value":     {metadata: "annotations: {apportion.dev/spread: ''}", limits: share, warning: `"true" or "false"`},
		"no GPU":             {metadata: annotated, limits: "cpu: 1", warning: "without a share"},
		"a whole GPU":        {metadata: annotated, limits: "GPU: 1", warning: "without a share"},
		"a partition":        {metadata: annotated, limits: "PARTITION: 10Gi", warning: "without a share"},
		"shares of two GPUs": {metadata: annotated, limits: "GPU: 2, " + share, warning: "several shares"},
		"a sidecar's share": {
			metadata: annotated, spec: "initContainers: [{name: side, restartPolicy: Always, resources: {limits: {MEMORY: 1Gi}}}]", limits: share, warning: "several shares",
		},
		"Kueue's own pod": {metadata: annotated + ", labels: {kueue.x-k8s.io/queue-name: q}", limits: share, warning: "Kueue manages"},
		"Volcano":         {metadata: annotated, spec: "schedulerName: volcano", limits: share, warning: "Volcano"},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := in.Translate(podOf(t, test.metadata, test.spec, test.limits), true)
			if err != nil {
				t.Fatal(err)
			}
			got := outline(result)
			if (got == spread) != test.spreads || strings.Contains(got, "turn") != test.spreads {
				t.Errorf("got %q", got)
			}
			said := strings.Join(result.Warnings, "\n")
			if (said == "") != (test.warning == "") || !strings.Contains(said, test.warning) {
				t.Errorf("got the warnings %q, want %q", said, test.warning)
			}

			// A later webhook sees the translated pod, and must not take it for one without a share.
			if later := strings.Join(in.SpreadWarnings(result.Pod), "\n"); later != "" && later != said {
				t.Errorf("the translated pod gets the warning %q", later)
			}

			for _, claim := range result.Pod.Spec.ResourceClaims {
				template, err := in.Rebuild(result.Pod, claim, true)
				if err != nil || template == nil || template.Name != result.Template.Name {
					t.Errorf("the restored pod gets %v, %v", template, err)
				}
			}
		})
	}
}

func TestWithoutSpreadUndoesSpread(t *testing.T) {
	plain := resourceapi.DeviceRequest{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: "gpu.apportion.dev", Count: 1, Tolerations: []resourceapi.DeviceToleration{{Key: "example.com/repair"}},
	}}
	spread := *plain.DeepCopy()
	Spread(&spread)
	for i := range spread.FirstAvailable {
		spread.FirstAvailable[i].Tolerations = plain.Exactly.Tolerations
	}
	if diff := cmp.Diff(plain, WithoutSpread(spread)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
