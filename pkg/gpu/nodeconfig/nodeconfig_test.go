package nodeconfig

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

func apply(t *testing.T, chart devicemodel.Policy, text string) (devicemodel.Policy, error) {
	t.Helper()
	var config fleet.NodeConfig
	if err := yaml.UnmarshalStrict([]byte(text), &config); err != nil {
		t.Fatal(err)
	}
	return Apply(chart, config)
}

func TestAProfileReplacesWhatItSets(t *testing.T) {
	chart := devicemodel.Policy{
		NoPartitions: true, Profiles: []string{"1g.*"}, MIGStrategy: "single", IgnoreXIDs: []int{13}, WholeGPUsFirst: true,
		PartitionReplicas: []devicemodel.PartitionReplicas{{Profile: "1g.5gb", Replicas: 2}},
		Sharing:           devicemodel.SharingPolicy{MaxShares: 8, MinMemory: 1 << 30, ReservedMemory: 1 << 20, Replicas: 4, Strategy: "mps", Rename: true},
		Products:          []devicemodel.ProductPolicy{{Product: "T4"}},
	}
	for config, want := range map[string]devicemodel.Policy{
		"{}": chart,
		`{partitions: {enabled: true, wholeGPUsFirst: false, profiles: [3g.40gb], strategy: mixed, replicas: [{profile: 3g.40gb, replicas: 3, rename: true}]},
		  sharing: {enabled: false, maxShares: 0, minMemory: 2Gi, reservedMemory: 0Mi, replicas: 0, strategy: time-slicing, rename: false},
		  products: [{product: L4, replicas: 2, strategy: mps, rename: true, minMemory: 1Mi}, {product: A30, enabled: false}],
		  exclude: [A2], health: {ignoreXIDs: [48]}}`: {
			Profiles: []string{"3g.40gb"}, MIGStrategy: "mixed", NoShares: true, Exclude: []string{"A2"}, IgnoreXIDs: []int{13, 48},
			PartitionReplicas: []devicemodel.PartitionReplicas{{Profile: "3g.40gb", Replicas: 3, Rename: true}},
			Sharing:           devicemodel.SharingPolicy{MinMemory: 2 << 30, Strategy: "time-slicing"},
			Products: []devicemodel.ProductPolicy{
				{Product: "L4", Replicas: 2, Strategy: "mps", Rename: true, MinMemory: 1 << 20},
				{Product: "A30", Disabled: true},
			},
		},
	} {
		got, err := apply(t, chart, strings.ReplaceAll(config, "\t", " "))
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", config, err, diff)
		}
	}
}

func TestAProfileWithWhichThePluginWouldNotStart(t *testing.T) {
	for config, want := range map[string]string{
		"sharing: {minMemory: much}":                       `sharing.minMemory "much"`,
		"products: [{product: a, reservedMemory: little}]": `products, entry 0: reservedMemory "little"`,
		"sharing: {replicas: 3}":                           "3 replicas do not fit in at most 2 shares",
		"health: {effects: {sick: None}}":                  `unknown health state "sick"`,
	} {
		if _, err := apply(t, devicemodel.Policy{Sharing: devicemodel.SharingPolicy{MaxShares: 2}}, config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", config, err, want)
		}
	}
}
