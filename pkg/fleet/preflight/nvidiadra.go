package preflight

import (
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

// The label with which [drivername.MoveGuide] chooses each node's driver, and its values.
const (
	driverLabel     = "gpu-driver"
	driverNVIDIA    = "nvidia"
	driverApportion = "apportion"
)

// nvidiaNodes are the names of the nodes whose GPUs NVIDIA's DRA driver publishes.
func (c *cluster) nvidiaNodes() map[string]bool {
	sharedName := c.installed && c.options.DriverName == nvidiaDriver
	nodes := map[string]bool{}
	for _, pool := range c.Pools {
		if pool.Driver == nvidiaDriver && len(pool.Offers) > 0 && (pool.NVIDIADevices || !sharedName) {
			nodes[pool.Node] = true
		}
	}
	return nodes
}

func isNVIDIAPlugin(set *appsv1.DaemonSet) bool {
	return drivername.IsNVIDIAPlugin(&set.Spec.Template.Spec)
}

// hasNVIDIADriver is also true while that driver's pods restart, or its nodes are scaled to zero.
func (c *cluster) hasNVIDIADriver() bool {
	return len(c.nvidiaNodes()) > 0 || slices.ContainsFunc(c.DaemonSets, func(set appsv1.DaemonSet) bool { return isNVIDIAPlugin(&set) })
}

// nvidiaKeepsResource reports whether nvidia.com/gpu must be left to a class of NVIDIA's DRA driver.
func (c *cluster) nvidiaKeepsResource() bool {
	_, others := c.serving(gpuResource)
	return c.options.DriverName != nvidiaDriver && len(others) > 0 && c.hasNVIDIADriver()
}

func (c *cluster) nvidiaDRADriver() []Finding {
	findings := append(c.nvidiaGPUDriver(), c.nvidiaSharing()...)
	if slices.ContainsFunc(c.Classes, func(class resourceapi.DeviceClass) bool { return class.Name == computedomain.NVIDIAClass }) {
		findings = append(findings, found(Note, []string{"DeviceClass " + computedomain.NVIDIAClass}, "NVIDIA's DRA driver serves ComputeDomains. Apportion ignores ComputeDomains as long as that driver serves them.",
			"Leave computeDomains.enabled off, or uninstall NVIDIA's DRA driver first. See docs/guides/nvlink.md.")...)
	}
	return findings
}

func (c *cluster) nvidiaGPUDriver() []Finding {
	nodes := c.nvidiaNodes()
	publishes := func(node *corev1.Node) bool { return nodes[node.Name] }
	if c.options.DriverName != nvidiaDriver {
		return c.aboutNodes(publishes, "NVIDIA's DRA driver publishes the GPUs of these nodes. Apportion offers none of these GPUs while that driver is on the node, and a migration does not remove that driver.",
			"Follow "+drivername.MoveGuide+", which keeps the manifests written for that driver")
	}
	if c.installed {
		return nil
	}

	var confined, unconfined []string
	for i := range c.DaemonSets {
		set := &c.DaemonSets[i]
		switch name := "DaemonSet " + set.Namespace + "/" + set.Name; {
		case !isNVIDIAPlugin(set):
		case set.Spec.Template.Spec.NodeSelector[driverLabel] == driverNVIDIA:
			confined = append(confined, name)
		default:
			unconfined = append(unconfined, name)
		}
	}
	if len(confined) > 0 && len(unconfined) == 0 {
		return found(Warning, confined, "NVIDIA's DRA driver runs only on nodes with the label "+driverLabel+"="+driverNVIDIA+", and the values keep Apportion off those nodes.",
			"Install with --take-ownership, as in "+drivername.MoveGuide+".")
	}

	objects := append(unconfined, refs("Node", c.gpuNodes, publishes)...)
	if slices.ContainsFunc(c.Classes, func(class resourceapi.DeviceClass) bool { return class.Name == nvidiaDriver }) {
		objects = append(objects, "DeviceClass "+nvidiaDriver)
	}
	return found(Blocker, objects, "NVIDIA's DRA driver already has the name "+nvidiaDriver+". On one node, two drivers of one name replace each other's slices and socket.",
		"Let a label choose each node's driver, as in "+drivername.MoveGuide+".")
}

// nvidiaSharing finds the setting consumableShares. With the value "memory", claims name their
// amounts, and keep their shares.
func (c *cluster) nvidiaSharing() []Finding {
	var objects []string
	replicas := "the number of pods that may share a GPU"
	for _, set := range c.DaemonSets {
		for _, container := range set.Spec.Template.Spec.Containers {
			for _, variable := range container.Env {
				if variable.Name != "CONSUMABLE_SHARES" || !isNVIDIAPlugin(&set) {
					continue
				}
				if count, err := strconv.Atoi(variable.Value); err == nil && count > 1 {
					replicas = variable.Value
				} else if variable.Value != "unlimited" {
					continue
				}
				objects = append(objects, ref("DaemonSet", &set)+": consumableShares="+variable.Value)
			}
		}
	}
	if len(objects) == 0 {
		return nil
	}

	nodes := c.nvidiaNodes()
	for _, pod := range c.Pods {
		if nodes[pod.Spec.NodeName] && len(pod.Spec.ResourceClaims)+len(largestRequests(&pod)) > 0 {
			objects = append(objects, ref("Pod", &pod))
		}
	}
	return found(Warning, objects, "NVIDIA's DRA driver shares GPUs between claims. On a moved node, each claim without an amount of memory gets a whole GPU.",
		"When all nodes have moved, set sharing.replicas to "+replicas+". Until then, fewer pods fit, unless their claims request memory.")
}
