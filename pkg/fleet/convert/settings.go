package convert

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// pluginConfigs converts the texts at a path, each of which is a config of the device plugin.
func (c *Converter) pluginConfigs(from settings, path string) error {
	texts, _ := take[map[string]any](from, path)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		var config settings
		if err := yaml.UnmarshalStrict(fmt.Append(nil, texts[name]), &config); err != nil {
			return fmt.Errorf("config %s: %w", name, err)
		}
		if err := c.pluginConfig(name, config); err != nil {
			return err
		}
	}
	return nil
}

func (c *Converter) pluginConfig(name string, s settings) error {
	where := "config " + name + ": "
	if _, twice := c.configs[name]; twice {
		return fmt.Errorf("config %s is given twice; put the configs into one ConfigMap, each with its own name", name)
	}
	delete(s, "version")
	c.migStrategy(where, s, "flags.migStrategy")
	if root, ok := take[string](s, "flags.nvidiaDriverRoot"); ok {
		c.spec.Driver.Root = root
	}
	var config fleet.NodeConfig
	for _, kind := range []string{"sharing.timeSlicing", "sharing.mps"} {
		if on, _ := take[bool](s, kind+".renameByDefault"); on {
			c.note(where+kind+".renameByDefault", "no counterpart; nothing serves resources that end in .shared, so their pods need a claim for a share")
		}
		if on, _ := take[bool](s, kind+".failRequestsGreaterThanOne"); on {
			c.note(where+kind+".failRequestsGreaterThanOne", "not needed; a request for two gets two different GPUs")
		}
		for _, resource := range takeList(s, kind+".resources") {
			replicas, err := c.replicas(where+kind, resource)
			if err != nil {
				return err
			}
			if config.Sharing.MaxShares == nil || replicas > *config.Sharing.MaxShares {
				config.Sharing.MaxShares = &replicas
			}
		}
	}
	c.noteRest(where, s, 3)
	if c.configs == nil {
		c.configs = map[string]fleet.NodeConfig{}
	}
	c.configs[name] = config
	return nil
}

func (c *Converter) replicas(where string, resource settings) (int32, error) {
	name, _ := take[string](resource, "name")
	number, _ := take[float64](resource, "replicas")
	replicas := int32(number)
	if !strings.Contains(name, "/") {
		name = "nvidia.com/" + name
	}
	class := c.classOf(name)
	if class == "" || replicas < 1 || float64(replicas) != number {
		return 0, fmt.Errorf("%s: each resource needs a name such as %s, and a whole number of replicas", where, gpuResource)
	}
	share := fmt.Sprintf("1/%d of the memory", replicas)
	if strings.HasSuffix(where, ".mps") {
		share += fmt.Sprintf(" and computePercent %d", max(100/replicas, 1))
	}
	c.note(where, "a pod that asks for %s now gets a whole device; for one of %d replicas, give it a claim of class %s for %s", name, replicas, class, share)
	c.noteRest(where+".resources.", resource, 1)
	return replicas, nil
}

func (c *Converter) migStrategy(where string, s settings, path string) {
	switch strategy, _ := take[string](s, path); strategy {
	case "", "none":
	case "single":
		c.note(where+path, "single has no counterpart; %s is always a whole GPU, so pods for partitioned nodes must ask for %s<profile> (see --mig-profiles)", gpuResource, migResource)
	case "mixed":
		c.note(where+path, "each %s* resource needs a DeviceClass; add those that are missing below with --mig-profiles", migResource)
	default:
		c.note(where+path, "%s has no counterpart", strategy)
	}
}

// clusterPolicy converts the spec of a ClusterPolicy, or the GPU operator's Helm values.
func (c *Converter) clusterPolicy(s settings) error {
	c.migStrategy("", s, "mig.strategy")
	if name, ok := take[string](s, "devicePlugin.config.default"); ok {
		c.defaultConfig = name
	}
	before := len(c.configs)
	if err := c.pluginConfigs(s, "devicePlugin.config.data"); err != nil {
		return err
	}
	if name, _ := take[string](s, "devicePlugin.config.name"); name != "" && len(c.configs) == before {
		c.note("devicePlugin.config.name", "the settings are in the ConfigMap %s; convert it together with this file", name)
	}
	take[bool](s, "devicePlugin.config.create")
	take[bool](s, "devicePlugin.enabled")
	root, chosen := take[string](s, "hostPaths.driverInstallDir")
	if on, said := take[bool](s, "driver.enabled"); on || !said {
		if c.spec.Driver.Root = root; !chosen {
			c.spec.Driver.Root = "/run/nvidia/driver"
		}
		c.note("driver", "Apportion installs no NVIDIA driver; keep the GPU operator for that, with these settings")
	}
	delete(s, "driver")
	if on, said := take[bool](s, "migManager.enabled"); on || !said {
		c.note("migManager", "not needed; partitions are created on demand, and those that it has created are offered as they are")
	}
	if on, said := take[bool](s, "gfd.enabled"); said {
		c.spec.Labels = &on
	}
	if on, said := take[bool](s, "dcgmExporter.enabled"); said {
		c.spec.Exporter = &on
	}
	if tolerations, ok := take[[]any](s, "daemonsets.tolerations"); ok {
		data, err := json.Marshal(tolerations)
		if err == nil {
			err = yaml.UnmarshalStrict(data, &c.spec.Tolerations)
		}
		if err != nil {
			return fmt.Errorf("daemonsets.tolerations: %w", err)
		}
	}
	c.noteRest("", s, 2)
	return nil
}

func (c *Converter) quota(where string, s settings) {
	hard, _ := take[map[string]any](s, "spec.hard")
	for _, key := range slices.Sorted(maps.Keys(hard)) {
		if class := c.classOf(strings.TrimPrefix(key, "requests.")); class != "" {
			c.note(where, "beside %s, add %s.deviceclass.resource.k8s.io/devices: %v, which counts a share as one device", key, class, hard[key])
		}
	}
}

func (c *Converter) queue(where string, s settings) {
	for _, group := range takeList(s, "spec.resourceGroups") {
		covered, _ := take[[]any](group, "coveredResources")
		for _, resource := range covered {
			if class := c.classOf(fmt.Sprint(resource)); class != "" {
				c.note(where, "to count claims too, add {name: %s, deviceClassNames: [%s]} to resources.deviceClassMappings in Kueue's configuration", resource, class)
			}
		}
	}
}
