package preflight

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const (
	// awsGatesVariable has the feature gates of Karpenter's provider for AWS.
	awsGatesVariable = "AWS_FEATURE_GATES"
	// awsSharesAnnotation, on an EC2NodeClass, tells Karpenter how the GPUs of new nodes are shared.
	awsSharesAnnotation = "karpenter.k8s.aws/nvidia-consumable-capacity"
	karpenterGuide      = " See docs/guides/provisioner.md."
)

// isKarpenterWithDRA reports whether a pod runs Karpenter with its model of NVIDIA GPUs. Karpenter's
// chart turns that gate on for settings.enableDRA.
func isKarpenterWithDRA(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(container corev1.Container) bool {
		return slices.ContainsFunc(container.Env, func(variable corev1.EnvVar) bool {
			return variable.Name == awsGatesVariable && strings.Contains(variable.Value, "DRANVIDIAGPU=true")
		})
	})
}

// sharesMatchKarpenter reports whether the chart was installed with deviceClasses.share.karpenter.
func (c *cluster) sharesMatchKarpenter() bool {
	return slices.ContainsFunc(c.Classes, func(class resourceapi.DeviceClass) bool {
		return class.Name == "share."+c.options.DriverName && slices.ContainsFunc(class.Spec.Selectors, func(selector resourceapi.DeviceSelector) bool {
			return selector.CEL != nil && strings.Contains(selector.CEL.Expression, "device.allowMultipleAllocations")
		})
	})
}

// missingForKarpenter names the settings that Karpenter's own DRA support lacks, for whole GPUs and for shares.
func (c *cluster) missingForKarpenter() (forGPUs, forShares []string) {
	var gpuClass resourceapi.DeviceClass
	if i := slices.IndexFunc(c.Classes, func(class resourceapi.DeviceClass) bool { return class.Name == c.options.DriverName }); i >= 0 {
		gpuClass = c.Classes[i]
	}

	if !slices.ContainsFunc(c.Pods, isKarpenterWithDRA) {
		forGPUs = append(forGPUs, "settings.enableDRA=true in Karpenter's chart")
	}
	if c.options.DriverName != nvidiaDriver {
		forGPUs = append(forGPUs, "driverName="+nvidiaDriver+" (only while no pod uses a GPU through Apportion)")
	}
	installation, err := gpurequest.Find(gpuClass.Name, []*resourceapi.DeviceClass{&gpuClass})
	if err != nil {
		forGPUs = append(forGPUs, "requests.counts=all ("+err.Error()+")")
	} else if installation == nil || installation.Counts != gpurequest.CountsAll {
		forGPUs = append(forGPUs, "requests.counts=all (together with the migration, because new GPU pods then run only on migrated nodes)")
	}

	if !c.sharesMatchKarpenter() {
		forShares = append(forShares, "deviceClasses.share.enabled=true", "deviceClasses.share.karpenter=true")
	}
	if !strings.Contains(gpuClass.Annotations[drivername.NewNodesAnnotation], "--no-partitions=true") {
		forShares = append(forShares, "partitions.enabled=false")
	}
	return forGPUs, forShares
}

// karpenterWithDRA checks a cluster in which Karpenter is meant to launch nodes for claims itself.
// gpuPools are meant for GPUs, and openPools merely allow them.
func (c *cluster) karpenterWithDRA(gpuPools, openPools []string) []Finding {
	pools := slices.Concat(gpuPools, openPools)
	var unlimited, unshared []string
	for i := range c.NodePools {
		pool := &c.NodePools[i]
		name := ref("NodePool", pool)
		if !slices.Contains(pools, name) {
			continue
		}
		if pool.Spec.Limits.Cpu().IsZero() && pool.Spec.Limits.Name("nodes", "").IsZero() {
			unlimited = append(unlimited, name)
		}
		if !slices.ContainsFunc(c.EC2NodeClasses, func(class metav1.PartialObjectMetadata) bool {
			return class.Name == pool.Spec.Template.Spec.NodeClassRef.Name && class.Annotations[awsSharesAnnotation] == "memory"
		}) {
			unshared = append(unshared, name)
		}
	}

	var findings []Finding
	const quotas = " Quotas on devices need the keys of the new DeviceClasses."
	forGPUs, forShares := c.missingForKarpenter()
	if len(forGPUs) > 0 {
		const effect = "With the current settings, Karpenter launches no node for a claim, or does not scale down a node that it has launched for nvidia.com/gpu."
		remedy := "Set " + strings.Join(forGPUs, ", ") + "." + quotas + karpenterGuide
		findings = append(found(c.blocksMigration(), gpuPools, effect, remedy), found(Warning, openPools, effect, remedy)...)
	}
	if len(forShares) > 0 {
		findings = append(findings, found(Warning, pools, "With the current settings, Karpenter cannot plan shares in these pools.",
			"Set "+strings.Join(forShares, ", ")+"."+quotas+karpenterGuide)...)
	}

	noAnnotation := "The EC2NodeClasses of these pools do not tell Karpenter that GPUs are shared by memory."
	if reason := c.Unread[EC2NodeClasses]; reason != "" {
		noAnnotation = "The EC2NodeClasses of these pools could not be checked: " + reason + "."
	}
	return slices.Concat(findings,
		found(Warning, unshared, noAnnotation, "For shares, each needs the annotation "+awsSharesAnnotation+"=memory."),
		found(Warning, unlimited, "These pools limit neither nodes nor cpu. Without a device plugin, a limit on nvidia.com/gpu no longer counts running nodes.", "Add nodes or cpu to spec.limits."),
		found(Note, pools, "With sharing off, replicas, sharing.reservedMemory or excludeDevices, a pod can fit Karpenter's model and not the real node. Karpenter may then launch one node after another."+karpenterGuide, ""))
}
