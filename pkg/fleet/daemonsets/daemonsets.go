// Package daemonsets makes the DaemonSets of a GPUFleet.
//
// The chart is the one place that says what the driver's pods look like. With the operator it hands
// its DaemonSets over as templates, and this package applies the GPUFleet to them. It is pure.
package daemonsets

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/nodeconfig"
	"apportion.dev/apportion/pkg/protocol/chartpod"
)

// NoProfile is the profile of nodes that match none.
const NoProfile = "none"

// Templates are the chart's DaemonSets. The first container of each is its program.
type Templates struct {
	Plugin *appsv1.DaemonSet `json:"plugin"`
	// Exporter is nil if it is turned off.
	Exporter *appsv1.DaemonSet `json:"exporter"`
}

// Parse reads templates from YAML.
func Parse(data []byte) (Templates, error) {
	var t Templates
	if err := yaml.UnmarshalStrict(data, &t); err != nil {
		return t, err
	}
	usable := func(set *appsv1.DaemonSet) bool {
		return set != nil && set.Spec.Selector != nil && len(set.Spec.Template.Spec.Containers) > 0
	}
	if !usable(t.Plugin) || t.Exporter != nil && !usable(t.Exporter) {
		return t, errors.New("plugin and exporter must be DaemonSets, as the chart writes them")
	}
	return t, nil
}

// For returns copies of the templates with the settings that a fleet has for all nodes.
func (t Templates) For(spec fleet.GPUFleetSpec) Templates {
	result := Templates{Plugin: placed(t.Plugin, spec)}
	if t.Exporter != nil && (spec.Exporter == nil || *spec.Exporter) {
		result.Exporter = placed(t.Exporter, spec)
	}
	if spec.Labels != nil && !*spec.Labels {
		addFlag(result.Plugin, "node-labels", false)
	}
	switch spec.Migration.Mode {
	case fleet.ModeOff:
		addFlag(result.Plugin, "fence", false)
	case fleet.ModeReplace:
		// A new node must be safe from the device plugin before the operator has seen it.
		off := spec.Migration.OffLabel()
		addFlag(result.Plugin, "fence-until-label", off.Key+"="+off.Value)
	}
	addHealth(result.Plugin, spec.Health)
	return result
}

// Build returns all DaemonSets of a fleet: the plugin's, one more for each profile, and the
// exporter's. It fails for settings with which the plugin would not start, or would be replaced without end.
func (t Templates) Build(spec fleet.GPUFleetSpec) ([]*appsv1.DaemonSet, error) {
	if _, err := nodeconfig.Apply(devicemodel.Policy{}, fleet.NodeConfig{Health: spec.Health}); err != nil {
		return nil, err
	}
	chart, err := chartPolicy(t.Plugin)
	if err != nil {
		return nil, err
	}
	t = t.For(spec)
	if !slices.Contains(chartpod.Program(&t.Plugin.Spec.Template.Spec).Args, "--node-labels=false") {
		if err := checkSelectors(chart, spec.Profiles); err != nil {
			return nil, err
		}
	}
	sets := []*appsv1.DaemonSet{t.Plugin}
	for _, profile := range spec.Profiles {
		set, label := t.Plugin.DeepCopy(), labels.Set{fleet.LabelProfile: profile.Name}
		set.Name += "-" + profile.Name
		set.Spec.Selector.MatchLabels = labels.Merge(set.Spec.Selector.MatchLabels, label)
		set.Spec.Template.Labels = labels.Merge(set.Spec.Template.Labels, label)
		set.Spec.Template.Spec.NodeSelector = labels.Merge(set.Spec.Template.Spec.NodeSelector, label)
		if err := errors.Join(validate(t.Plugin, chart, profile.Config), addConfig(set, profile.Config)); err != nil {
			return nil, fmt.Errorf("profile %s: %w", profile.Name, err)
		}
		sets = append(sets, set)
	}
	if pod := &t.Plugin.Spec.Template.Spec; len(spec.Profiles) > 0 {
		// A new node waits for its label, so that it never offers GPUs with the wrong settings.
		pod.NodeSelector = labels.Merge(pod.NodeSelector, labels.Set{fleet.LabelProfile: NoProfile})
	}
	if t.Exporter != nil {
		sets = append(sets, t.Exporter)
	}
	return sets, nil
}

// ProfileOf is the value of [fleet.LabelProfile] for a node with some labels.
func ProfileOf(profiles []fleet.Profile, node labels.Set) string {
	for _, profile := range profiles {
		if labels.ValidatedSetSelector(profile.NodeSelector).Matches(node) {
			return profile.Name
		}
	}
	return NoProfile
}

// placed is a copy with the fleet's nodes, image and driver root.
func placed(template *appsv1.DaemonSet, spec fleet.GPUFleetSpec) *appsv1.DaemonSet {
	set := template.DeepCopy()
	pod := &set.Spec.Template.Spec
	if len(spec.NodeSelector) > 0 {
		maps.DeleteFunc(pod.NodeSelector, func(key, _ string) bool { return key != corev1.LabelOSStable })
		pod.NodeSelector = labels.Merge(pod.NodeSelector, spec.NodeSelector)
	}
	if len(spec.Tolerations) > 0 {
		kept := slices.DeleteFunc(pod.Tolerations, func(t corev1.Toleration) bool { return !essential(t) })
		pod.Tolerations = slices.Concat(spec.Tolerations, kept)
	}
	if spec.Image != "" {
		for _, containers := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
			for i := range containers {
				containers[i].Image = spec.Image
			}
		}
	}
	if spec.Driver.Root != "" {
		setDriverRoot(pod, path.Clean(spec.Driver.Root))
	}
	return set
}

// essential reports whether a toleration keeps the plugin on nodes that may have claims.
func essential(t corev1.Toleration) bool {
	return strings.HasPrefix(t.Key, "apportion.dev/") || t.Key == "" && t.Effect == corev1.TaintEffectNoExecute
}

// setDriverRoot does what the chart does for its value nvidiaDriverRoot: the root's parent folder
// is mounted.
func setDriverRoot(pod *corev1.PodSpec, root string) {
	for _, volume := range pod.Volumes {
		if volume.Name == "driver-root" && volume.HostPath != nil {
			volume.HostPath.Path = path.Dir(root)
		}
	}
	values := map[string]string{"--nvidia-driver-root": root, "--container-driver-root": path.Join("/driver-root", path.Base(root))}
	for c := range pod.Containers {
		container := &pod.Containers[c]
		container.Args = slices.DeleteFunc(container.Args, func(argument string) bool { return strings.HasPrefix(argument, "--find-driver-root") })
		for i, argument := range container.Args {
			if flag, _, _ := strings.Cut(argument, "="); values[flag] != "" {
				container.Args[i] = flag + "=" + values[flag]
			}
		}
	}
}

// addFlag gives the program a flag, which wins over the chart's environment variable. A flag that is
// a list may be given several times.
func addFlag(set *appsv1.DaemonSet, name string, value any) {
	program := chartpod.Program(&set.Spec.Template.Spec)
	program.Args = append(program.Args, fmt.Sprintf("--%s=%v", name, value))
}

// extendFlag adds to a list that the chart may have begun in the flag's environment variable.
func extendFlag(set *appsv1.DaemonSet, name string, value any) {
	program := chartpod.Program(&set.Spec.Template.Spec)
	if !slices.ContainsFunc(program.Args, func(argument string) bool { return strings.HasPrefix(argument, "--"+name+"=") }) {
		for _, variable := range program.Env {
			if variable.Name == strings.ToUpper(strings.ReplaceAll(name, "-", "_")) && variable.Value != "" {
				addFlag(set, name, variable.Value)
			}
		}
	}
	addFlag(set, name, value)
}

func addHealth(set *appsv1.DaemonSet, h fleet.Health) {
	for _, action := range slices.Sorted(maps.Keys(h.Effects)) {
		extendFlag(set, "health-effects", action+"="+string(h.Effects[action]))
	}
	for _, xid := range h.IgnoreXIDs {
		extendFlag(set, "ignore-xids", xid)
	}
}
