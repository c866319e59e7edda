package daemonsets

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/nodeconfig"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/protocol/chartpod"
)

// annotationExtendedClasses is on the plugin's template if the chart has deviceClasses.extended.enabled.
const annotationExtendedClasses = "apportion.dev/extended-classes"

// chartPolicy is the part of the chart's policy that a profile's settings may clash with.
func chartPolicy(plugin *appsv1.DaemonSet) (devicemodel.Policy, error) {
	var p devicemodel.Policy
	var replicas []fleet.PartitionReplicas
	var entries []nodeconfig.Product
	values := map[string]any{
		"SHARING_MAX_SHARES": &p.Sharing.MaxShares, "SHARING_REPLICAS": &p.Sharing.Replicas, "SHARING_RENAME": &p.Sharing.Rename,
		"SHARING_PRODUCTS": &entries, "PARTITION_REPLICAS": &replicas,
	}
	for _, variable := range chartpod.Program(&plugin.Spec.Template.Spec).Env {
		switch into := values[variable.Name]; {
		case variable.Name == "SHARING_STRATEGY":
			p.Sharing.Strategy = devicemodel.SharingStrategy(variable.Value)
		case variable.Name == "PARTITION_STRATEGY":
			p.MIGStrategy = devicemodel.MIGStrategy(variable.Value)
		case into != nil && variable.Value != "":
			if err := json.Unmarshal([]byte(variable.Value), into); err != nil {
				return p, fmt.Errorf("the chart's variable %s of the plugin: %w", variable.Name, err)
			}
		}
	}
	products, err := nodeconfig.ProductPolicies(entries)
	if err != nil {
		return p, fmt.Errorf("the chart's sharing.products, %w", err)
	}
	p.Products, p.PartitionReplicas = products, nodeconfig.PartitionReplicas(replicas)
	return p, nil
}

// validate refuses a config with which the plugin would not start, or pods would not get what it says.
func validate(plugin *appsv1.DaemonSet, chart devicemodel.Policy, c fleet.NodeConfig) error {
	policy, err := nodeconfig.Apply(chart, c)
	if err != nil {
		return err
	}
	containers := plugin.Spec.Template.Spec.Containers
	servesByType := plugin.Annotations[annotationExtendedClasses] != "true" &&
		slices.ContainsFunc(chartpod.Program(&plugin.Spec.Template.Spec).Args, func(argument string) bool { return strings.HasPrefix(argument, "--extended-resource-name=") })
	if servesByType && policy.NeedsExtendedClasses() {
		return errors.New("with rename, or the MIG strategy single, pods would get the wrong devices or none: set the chart's value deviceClasses.extended.enabled")
	}
	usesMPS := func(p devicemodel.ProductPolicy) bool { return p.Strategy == devicemodel.StrategyMPS && p.Replicas > 1 }
	if !policy.NoShares && slices.ContainsFunc(allSharing(policy), usesMPS) &&
		!slices.ContainsFunc(containers, func(c corev1.Container) bool { return c.Name == "mps" }) {
		return errors.New("replicas with the strategy mps would run without MPS: set the chart's value mps.enabled")
	}
	return nil
}

// allSharing returns the default sharing policy and those of products.
func allSharing(p devicemodel.Policy) []devicemodel.ProductPolicy {
	return append([]devicemodel.ProductPolicy{{SharingPolicy: p.Sharing}}, p.Products...)
}

// checkSelectors refuses profiles that a node would enter and leave without end: the plugin's labels
// do not count excluded GPUs, and describe replicas and the MIG strategy.
func checkSelectors(chart devicemodel.Policy, profiles []fleet.Profile) error {
	for i, profile := range profiles {
		excluding := slices.IndexFunc(profiles[i:], func(p fleet.Profile) bool { return len(p.Config.Exclude) > 0 })
		relabeling := slices.IndexFunc(profiles[i:], func(p fleet.Profile) bool { return relabels(chart, p.Config) })
		for _, key := range slices.Sorted(maps.Keys(profile.NodeSelector)) {
			if excluding >= 0 && (key == nodelabels.Products || strings.HasPrefix(key, "nvidia.com/") && strings.HasSuffix(key, ".count")) {
				return fmt.Errorf("profile %s selects the label %s, which changes when profile %s excludes a GPU; select another label, such as %s",
					profile.Name, key, profiles[i+excluding].Name, corev1.LabelInstanceTypeStable)
			}
			if relabeling >= 0 && nodelabels.FollowsPolicy(key) {
				return fmt.Errorf("profile %s selects the label %s, which may change with the replicas or the MIG strategy of profile %s; select another label, such as %s, or name products in config.products",
					profile.Name, key, profiles[i+relabeling].Name, corev1.LabelInstanceTypeStable)
			}
		}
	}
	return nil
}

// relabels says whether a config may give its nodes other replicas, or other devices for
// nvidia.com/gpu, than the chart does.
func relabels(chart devicemodel.Policy, c fleet.NodeConfig) bool {
	sharing, partitions := c.Sharing, c.Partitions
	return sharing.Replicas != nil || sharing.Strategy != "" || sharing.Rename != nil || len(c.Products) > 0 ||
		partitions.Strategy != "" || len(partitions.Replicas) > 0 ||
		sharing.Enabled != nil && hasReplicas(chart) ||
		chart.MIGStrategy == devicemodel.MIGStrategySingle && (partitions.Enabled != nil || len(partitions.Profiles) > 0)
}

func addConfig(set *appsv1.DaemonSet, c fleet.NodeConfig) error {
	if c.Partitions.Enabled != nil {
		addFlag(set, "no-partitions", !*c.Partitions.Enabled)
	}
	if c.Partitions.WholeGPUsFirst != nil {
		addFlag(set, "whole-gpus-first", *c.Partitions.WholeGPUsFirst)
	}
	if c.Passthrough != nil {
		addFlag(set, "passthrough", *c.Passthrough)
	}
	if c.Sharing.Enabled != nil {
		addFlag(set, "no-shares", !*c.Sharing.Enabled)
	}
	if c.Sharing.MaxShares != nil {
		addFlag(set, "sharing-max-shares", *c.Sharing.MaxShares)
	}
	if c.Sharing.Replicas != nil {
		addFlag(set, "sharing-replicas", *c.Sharing.Replicas)
	}
	if c.Sharing.Rename != nil {
		addFlag(set, "sharing-rename", *c.Sharing.Rename)
	}
	for _, flag := range [][2]string{
		{"partition-profiles", strings.Join(c.Partitions.Profiles, ",")}, {"exclude-devices", strings.Join(c.Exclude, ",")},
		{"sharing-min-memory", c.Sharing.MinMemory}, {"sharing-reserved-memory", c.Sharing.ReservedMemory},
		{"sharing-strategy", c.Sharing.Strategy}, {"partition-strategy", c.Partitions.Strategy},
	} {
		if flag[1] != "" {
			addFlag(set, flag[0], flag[1])
		}
	}
	addHealth(set, c.Health)
	return errors.Join(addList(set, "sharing-products", nodeconfig.Products(c.Products)), addList(set, "partition-replicas", c.Partitions.Replicas))
}

// addList gives the program a flag whose value is a JSON list, unless that is empty.
func addList[T any](set *appsv1.DaemonSet, name string, list []T) error {
	if len(list) == 0 {
		return nil
	}
	text, err := json.Marshal(list)
	if err != nil {
		return fmt.Errorf("write the flag --%s: %w", name, err)
	}
	addFlag(set, name, string(text))
	return nil
}

// Warnings name the profiles that are valid, but whose replicas have no effect.
func (t Templates) Warnings(spec fleet.GPUFleetSpec) (lines []string) {
	chartShares := !slices.Contains(chartpod.Program(&t.Plugin.Spec.Template.Spec).Env, corev1.EnvVar{Name: "NO_SHARES", Value: "true"})
	for _, profile := range spec.Profiles {
		// Build reports a config that is not valid.
		own, err := nodeconfig.Apply(devicemodel.Policy{}, profile.Config)
		if err == nil && hasReplicas(own) && !ptr.Deref(profile.Config.Sharing.Enabled, chartShares) {
			lines = append(lines, fmt.Sprintf("The replicas of profile %s have no effect. Set sharing.enabled to true in its config", profile.Name))
		}
	}
	return lines
}

func hasReplicas(policy devicemodel.Policy) bool {
	return len(policy.PartitionReplicas) > 0 || slices.ContainsFunc(allSharing(policy), func(p devicemodel.ProductPolicy) bool { return p.Replicas > 1 })
}
