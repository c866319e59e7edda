package preflight

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	openShift = "OpenShift"
	gke       = "GKE"
	aks       = "AKS"
	eks       = "EKS"
	talos     = "Talos"

	eksOverlay = "eks-overlay.yaml"
	// enforceLabel sets a namespace's level of Pod Security.
	enforceLabel = "pod-security.kubernetes.io/enforce"
)

// platform is a kind of cluster, with the marks by which it is recognized. Any one is enough.
type platform struct {
	name string
	// preset is the chart's values file for it.
	preset string
	// api is a group version that it serves, version a part of its versions, label a key of its nodes'
	// labels, and image the start of their operating system's name.
	api, version, label, image string
}

// Distributions come before the clouds on which they may run.
var platforms = []platform{
	{name: openShift, api: "security.openshift.io/v1"},
	{name: talos, image: "Talos"},
	{name: "k0s", preset: "k0s.yaml", version: "+k0s"},
	{name: "MicroK8s", preset: "microk8s.yaml", label: "microk8s.io/cluster"},
	{name: "k3s", version: "+k3s"},
	{name: "RKE2", version: "+rke2"},
	{name: gke, preset: "gke.yaml", version: "-gke.", label: "cloud.google.com/gke-nodepool"},
	{name: eks, version: "-eks-", label: "eks.amazonaws.com/compute-type"},
	{name: aks, label: "kubernetes.azure.com/cluster"},
}

func (c *cluster) detectPlatform() platform {
	for _, p := range platforms {
		inVersion := func(text string) bool { return p.version != "" && strings.Contains(text, p.version) }
		marked := func(node corev1.Node) bool {
			_, labeled := node.Labels[p.label]
			return labeled || inVersion(node.Status.NodeInfo.KubeletVersion) || p.image != "" && strings.HasPrefix(node.Status.NodeInfo.OSImage, p.image)
		}
		if !slices.Contains(c.APIs, p.api) && !inVersion(c.Version.GitVersion) && !slices.ContainsFunc(c.Nodes, marked) {
			continue
		}
		if p.name == eks && c.Unread[DaemonSets] == "" && !slices.ContainsFunc(c.DaemonSets, func(set appsv1.DaemonSet) bool { return isVPCCNI(&set) }) &&
			!slices.ContainsFunc(c.Nodes, func(node corev1.Node) bool { return inAutoMode(&node) }) {
			p.preset = eksOverlay
		}
		return p
	}
	return platform{}
}

func isVPCCNI(set *appsv1.DaemonSet) bool {
	return set.Namespace == "kube-system" && set.Name == "aws-node"
}

func inAutoMode(node *corev1.Node) bool {
	return node.Labels["eks.amazonaws.com/compute-type"] == "auto"
}

// isAutopilot goes by the names of nodes too, because Standard clusters may serve Autopilot's API.
func (c *cluster) isAutopilot() bool {
	return slices.ContainsFunc(c.APIs, func(api string) bool { return strings.HasPrefix(api, "auto.gke.io/") }) &&
		!slices.ContainsFunc(c.Nodes, func(node corev1.Node) bool { return !strings.HasPrefix(node.Name, "gk3-") })
}

func (c *cluster) platformLimits() []Finding {
	const noDRA = "EKS Auto Mode does not support DRA, and its device plugin cannot be removed."
	switch {
	case c.isAutopilot():
		return []Finding{{Severity: Blocker, Message: "GKE Autopilot rejects privileged pods, and Apportion's kubelet plugin must be privileged.", Remedy: "Use a Standard cluster."}}
	case len(c.Nodes) > 0 && !slices.ContainsFunc(c.Nodes, func(node corev1.Node) bool { return !inAutoMode(&node) }):
		return []Finding{{Severity: Blocker, Message: noDRA + " All nodes are in Auto Mode.", Remedy: "Add a node group or Karpenter nodes with AL2023 for GPUs."}}
	}
	findings := c.aboutNodes(inAutoMode, noDRA, "Replace these nodes with nodes outside Auto Mode")
	findings = append(findings, found(Warning, refs("DaemonSet", c.plugins, func(set *appsv1.DaemonSet) bool {
		return isGKEPlugin(set) && slices.ContainsFunc(c.moving, runsOn(set))
	}),
		"GKE's device plugin also installs the NVIDIA driver, and mounts it into pods at /usr/local/nvidia. Apportion does neither.",
		"Before you migrate a node, install the NVIDIA driver with Google's installer DaemonSet, and remove that path from the commands of pods.")...)
	if c.platform.preset == eksOverlay {
		findings = append(findings, Finding{Severity: Note, Message: "This EKS cluster has no Amazon VPC CNI, so its API server probably cannot reach pods. The suggested values run the webhook in the host network."})
	}
	return findings
}

func (c *cluster) podSecurity() []Finding {
	level, name := "", c.options.Namespace
	if c.Namespace != nil {
		level = c.Namespace.Labels[enforceLabel]
	}
	objects, label := []string{"Namespace " + name}, "kubectl label namespace "+name+" "+enforceLabel+"=privileged --overwrite"
	switch {
	case level == "privileged" || c.platform.name == openShift:
		// OpenShift sets the label from the security context constraints that the chart grants.
		return nil
	case level != "":
		return found(Blocker, objects, "The namespace enforces the Pod Security level "+level+", so the kubelet plugin's DaemonSet would have no pods.", "Run: "+label)
	case c.platform.name == talos:
		return found(Blocker, objects, "Talos enforces the Pod Security level baseline by default, so the kubelet plugin's DaemonSet would have no pods.", "Create the namespace if it is missing, and run: "+label)
	}
	return found(Note, objects, "The namespace has no Pod Security label, and the cluster's default level cannot be read. Apportion's kubelet plugin needs the level privileged.",
		"Create the namespace if it is missing, and run: "+label)
}
