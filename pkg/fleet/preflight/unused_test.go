package preflight

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestTheValuesOfALargeMigration(t *testing.T) {
	podWith := func(limit string) func(*Snapshot, *Options) {
		return func(s *Snapshot, _ *Options) {
			s.Pods = append(s.Pods, decode[corev1.Pod](t, []byte(`{"spec": {"containers": [{"resources": {"limits": {`+limit+`}}}]}}`)))
		}
	}
	policyWith := func(spec string) func(*Snapshot, *Options) {
		return func(s *Snapshot, _ *Options) {
			s.ClusterPolicies = append(s.ClusterPolicies, decode[ClusterPolicy](t, []byte(
				`{"apiVersion": "nvidia.com/v1", "kind": "ClusterPolicy", "metadata": {"name": "p"}, "status": {"namespace": "nv"}, "spec": `+spec+`}`)))
			if !strings.Contains(spec, "configs") {
				return
			}
			s.ConfigMaps = append(s.ConfigMaps, corev1.ConfigMap{Namespace: "nv", Name: "configs", Data: map[string]string{
				"whole": "version: v1",
				"four":  "{version: v1, sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: 4}]}}}",
			}})
		}
	}

	for name, test := range map[string]struct {
		change func(*Snapshot, *Options)
		// off has the top-level keys that are turned off.
		off string
	}{
		"whole GPUs on 1,000 nodes":   {func(*Snapshot, *Options) {}, "sharing partitions"},
		"the GPU Operator's defaults": {policyWith(`{"mig": {"strategy": "single"}}`), "sharing partitions"},
		"without the flag":            {func(_ *Snapshot, o *Options) { o.TurnOffUnused = false }, ""},
		"a small cluster":             {func(s *Snapshot, _ *Options) { s.Nodes = s.Nodes[:20] }, ""},
		"shares are cheap on 1.38":    {func(s *Snapshot, _ *Options) { s.Version.GitVersion = "v1.38.0" }, "partitions"},
		"a pod waits for a partition": {podWith(`"nvidia.com/mig-1g.10gb": 1`), "sharing"},
		"a pod waits for a share":     {podWith(`"apportion.dev/gpu-memory": "1Gi"`), "partitions"},
		"the pods cannot be read":     {func(s *Snapshot, _ *Options) { s.Unread[Pods] = "forbidden" }, ""},
		"a node offers partitions": {func(s *Snapshot, _ *Options) {
			s.Nodes[0].Status.Allocatable["nvidia.com/mig-1g.10gb"] = resource.MustParse("7")
		}, "sharing"},
		"later nodes may get replicas": {policyWith(`{"devicePlugin": {"config": {"name": "configs", "default": "whole"}}}`), "partitions"},
	} {
		t.Run(name, func(t *testing.T) {
			s, o := state{}.snapshot(t)
			o.TurnOffUnused = true
			for i := range 1000 {
				s.Nodes = append(s.Nodes, corev1.Node{
					Name: fmt.Sprint("node-", i), Labels: map[string]string{"nvidia.com/mig.capable": "true", "nvidia.com/gpu.family": "hopper"},
					Status: corev1.NodeStatus{Allocatable: corev1.ResourceList{gpuResource: resource.MustParse("8")}},
				})
			}
			test.change(&s, &o)

			file, err := Check(s, o).ValuesFile()
			if err != nil {
				t.Fatal(err)
			}
			var values struct{ Sharing, Partitions fleet.Sharing }
			if err := yaml.Unmarshal([]byte(file), &values); err != nil {
				t.Fatal(err)
			}

			for key, enabled := range map[string]*bool{"sharing": values.Sharing.Enabled, "partitions": values.Partitions.Enabled} {
				want := strings.Contains(test.off, key)
				if isOff := enabled != nil && !*enabled; isOff != want || strings.Contains(file, key+".enabled") != want {
					t.Errorf("want %s turned off, with a comment: %t; the file is:\n%s", key, want, file)
				}
			}
		})
	}
}
