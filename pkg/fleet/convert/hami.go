package convert

import (
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// AnnotationHAMiCordon lists the UUIDs of a Node's GPUs on which HAMi places no new pods.
const AnnotationHAMiCordon = "hami.io/device-cordon"

// hamiDefaults are the values with which a key of HAMi 2.10 needs no counterpart. The keys are in
// lower case, because HAMi's two files spell them differently.
var hamiDefaults = map[string]string{
	"resourcecountname": "nvidia.com/gpu", "resourcememoryname": "nvidia.com/gpumem", "resourcecorename": "nvidia.com/gpucores",
	"resourcememorypercentagename": "nvidia.com/gpumem-percentage", "resourcepriorityname": "nvidia.com/priority",
	"defaultmemory": "0", "defaultcores": "0", "defaultgpunum": "1", "memoryfactor": "1", "preconfigureddevicememory": "0",
	"devicememoryscaling": "1", "devicecorescaling": "1", "operatingmode": "hami-core", "migstrategy": "none",
}

// HAMiNodeConfigMapOf returns the name of the ConfigMap from which a pod of HAMi's device plugin reads
// the settings of single nodes; empty if there is none.
func HAMiNodeConfigMapOf(pod *corev1.PodSpec) string {
	for i := range pod.Containers {
		if name, _ := configMapKeyAt(pod, &pod.Containers[i], "/config/config.json"); name != "" {
			return name
		}
	}
	return ""
}

func isHAMiConfig(d settings) bool { return d.hasAny("nodeconfig", "nvidia.resourceCountName") }

func isHAMiValues(d settings) bool {
	return d.hasAny("devicePlugin.deviceSplitCount", "devicePlugin.deviceMemoryScaling", "devicePlugin.deviceCoreScaling", "devicePlugin.nodeConfiguration",
		"scheduler.kubeScheduler", "scheduler.defaultSchedulerPolicy", "scheduler.admissionWebhook", "resourceMem")
}

// hamiValues names the settings in the values of HAMi's chart, which can hold its config for nodes as text.
func (c *Converter) hamiValues(_ string, values settings) error {
	const where, key = "HAMi's values", "devicePlugin.nodeConfiguration.config"
	text, _ := take[string](values, key)
	var config settings
	if err := yaml.Unmarshal([]byte(text), &config); err != nil {
		return fmt.Errorf("%s: %s: %w", where, key, err)
	}

	c.notes.addRest(where, values, 2)
	return c.readHAMiConfig("", "in "+key, config)
}

// readHAMiConfig names the settings of HAMi's config for nodes, or of its config for devices.
func (c *Converter) readHAMiConfig(configMap, name string, s settings) error {
	where := "HAMi's config " + name
	for _, node := range takeList(s, "nodeconfig") {
		nodeName, _ := take[string](node, "name")
		ofNode := where + ", node " + nodeName
		for _, filter := range []string{"filterdevices.uuid", "filterdevices.index"} {
			if gpus, _ := take[[]any](node, filter); len(gpus) > 0 {
				c.noteHidden(ofNode, fmt.Sprintf("%s hides the GPUs %v", filter, gpus))
			}
		}
		c.noteHAMiSettings(ofNode, node)
	}

	nvidia, isForDevices := take[map[string]any](s, "nvidia")
	c.noteHAMiSettings(where+", section nvidia", nvidia)
	c.notes.addRest(where, s, 1)
	if !isForDevices {
		return nil
	}
	// The DaemonSet names this file as its config, so it must not count as missing.
	return c.addConfig(c.readConfig(configMap, name, nil))
}

func (c *Converter) noteHAMiSettings(where string, s settings) {
	maps.DeleteFunc(s, func(key string, value any) bool { return hamiDefaults[strings.ToLower(key)] == fmt.Sprint(value) })
	c.notes.addRest(where, s, 2)
}
