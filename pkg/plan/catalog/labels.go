package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/nodelabels"
)

// Label is what is known about one label of a node that does not exist yet. At most one field is
// set. With none, the label is for an administrator to choose.
type Label struct {
	// Values are those that it may have.
	Values []string
	// Absent says that the node will not have it.
	Absent bool
	// Undecided is set for a [Managed] label of which nothing is known, and nothing may be assumed.
	// It is a sentence that names the label and the way out.
	Undecided string
}

// poolChoices are labels of a cloud that repeat what a user chose for a node pool of any instance type.
// The name of a pool is not among them: it stands for one instance type, and does not say which.
var poolChoices = []string{
	"cloud.google.com/gke-gpu-driver-version",
	"cloud.google.com/compute-class",
	"cloud.google.com/gke-os-distribution",
	"cloud.google.com/gke-container-runtime",
	"cloud.google.com/gke-flex-start",
	"cloud.google.com/gke-queued",
	"cloud.google.com/reservation-name",
	"cloud.google.com/reservation-affinity",
	"cloud.google.com/reservation-project",
	"kubernetes.azure.com/mode",
}

// Owners of labels that are not a cloud of the catalog.
const (
	ownerAnywhere   = "software that runs in any cloud"
	ownerOtherCloud = "a cloud that the catalog does not know"
)

// labelOwners says who writes the labels of a domain and its subdomains.
var labelOwners = map[string]string{
	"nvidia.com": ownerAnywhere, "apportion.dev": ownerAnywhere, "karpenter.sh": ownerAnywhere, "feature.node.kubernetes.io": ownerAnywhere,
	"amd.com": ownerAnywhere,

	"amazonaws.com": AWS, "k8s.aws": AWS, "aws.com": AWS, "eksctl.io": AWS,
	"azure.com":  Azure,
	"google.com": GCP, "gke.io": GCP, "k8s.gcp": GCP,

	"alibabacloud.com": ownerOtherCloud, "aliyun.accelerator": ownerOtherCloud, "coreweave.cloud": ownerOtherCloud,
	"digitalocean.com": ownerOtherCloud, "linode.com": ownerOtherCloud, "nebius.com": ownerOtherCloud,
	"oraclecloud.com": ownerOtherCloud, "scaleway.com": ownerOtherCloud,
}

// ownerOf says who writes a label, empty for an administrator.
func ownerOf(key string) string {
	domain, _, found := strings.Cut(key, "/")
	if key == "agentpool" {
		return Azure
	}
	for ; found; _, domain, found = strings.Cut(domain, ".") {
		if owner := labelOwners[domain]; owner != "" {
			return owner
		}
	}
	return ""
}

// Managed says whether a label is in a domain of the driver, a cloud, Karpenter or Node Feature
// Discovery. Such a label states a fact about a node, so a plan cannot just ask for it.
func Managed(key string) bool { return ownerOf(key) != "" }

// neverOnNewNodes are labels of Kubernetes that no Linux worker has.
var neverOnNewNodes = []string{corev1.LabelWindowsBuild, "node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}

// LabelOf says what is known about a label of nodes in a cloud, which is empty if unknown. listed
// are their labels with the possible values, as [Builder.Labels] returns them.
func LabelOf(cloud string, listed map[string][]string, key string) Label {
	if values, has := listed[key]; has {
		if len(values) == 0 {
			return Label{Absent: true}
		}
		return Label{Values: values}
	}
	_, knowsGPUs := listed[nodelabels.Present]
	_, public := clouds[cloud]
	switch owner := ownerOf(key); {
	case slices.Contains(neverOnNewNodes, key), knowsGPUs && nodelabels.FollowsGPUs(key):
		return Label{Absent: true}
	case owner == "", owner == cloud && slices.Contains(poolChoices, key):
		return Label{}
	case owner == ownerAnywhere, owner == cloud, cloud == "", owner == ownerOtherCloud && !public:
		return Label{Undecided: undecided(key)}
	}
	return Label{Absent: true}
}

func undecided(key string) string {
	switch key {
	case "cloud.google.com/gke-gpu-sharing-strategy", "cloud.google.com/gke-max-shared-clients-per-gpu":
		return "label " + key + " is GKE's way to share a GPU: remove the selector, and pass --sharing-replicas or use the limit apportion.dev/gpu-memory"
	case "cloud.google.com/gke-gpu-partition-size":
		return "label " + key + " is GKE's way to partition a GPU: remove the selector, and pass --partition-strategy single with --partition-profiles, or use the limit apportion.dev/partition-memory"
	}

	wayOut := "list it under labels in a file of instance types"
	if strings.HasPrefix(key, "nvidia.com/cuda.driver") {
		wayOut = "pass --driver-version, or " + wayOut
	} else if strings.HasPrefix(key, "nvidia.com/cuda.runtime") {
		wayOut = "pass --cuda-driver-version, or " + wayOut
	}
	return fmt.Sprintf("label %s is not known before the node exists: %s", key, wayOut)
}

// nvidiaOnPCI is the label by which Node Feature Discovery marks nodes with a device of NVIDIA, in
// the configuration that the GPU operator gives it.
const nvidiaOnPCI = "feature.node.kubernetes.io/pci-10de.present"

// Labels returns the labels that nodes of a type will have, each with its value, or with none if
// it will be absent: those that the node driver writes under the builder's policy, and
// [CloudLabels]. An error means that the policy is invalid.
func (b *Builder) Labels(t InstanceType) (map[string][]string, error) {
	node, err := b.predict(t)
	if err != nil {
		return nil, err
	}
	labels := CloudLabels(t)
	for key, value := range node.labels {
		labels[key] = []string{value}
	}
	labels[nvidiaOnPCI] = []string{"true"}
	if linkedDirectly(t.Product) && !t.Product.Coherent {
		labels[nodelabels.Clique] = nil
	}
	return labels, nil
}

// CloudLabels returns the labels that Kubernetes, the type's cloud and Karpenter's provider for it
// give to its nodes, in the form of [Builder.Labels]. They include those of all ways to get a node
// there, since a pod that selects by one was written for a cluster that has it.
func CloudLabels(t InstanceType) map[string][]string {
	labels := labelSet{}
	labels.set("", map[string]string{
		corev1.LabelInstanceTypeStable: t.Name, corev1.LabelInstanceType: t.Name,
		corev1.LabelArchStable: t.Arch, "beta.kubernetes.io/arch": t.Arch,
		corev1.LabelOSStable: string(corev1.Linux), "beta.kubernetes.io/os": string(corev1.Linux),
	})
	if c, public := clouds[t.Cloud]; public {
		labels.set("karpenter.sh/", map[string]string{"registered": "true", "initialized": "true"})
		c.labels(labels, t)
	}
	return labels
}

// labelSet has labels with their possible values.
type labelSet map[string][]string

// set adds labels whose keys start with a prefix. It skips empty values, which are unknown.
func (l labelSet) set(prefix string, values map[string]string) {
	for name, value := range values {
		if value != "" {
			l[prefix+name] = []string{value}
		}
	}
}

// CloudOfNodeClass returns the cloud of Karpenter's provider whose NodeClass is in an API group,
// empty for an unknown one.
func CloudOfNodeClass(group string) string {
	if owner := ownerOf(group + "/"); clouds[owner].labels != nil {
		return owner
	}
	return ""
}

// LabelsUnder returns those of a type's labels that a node certainly gets if Karpenter's provider
// with that group of NodeClass launches it.
func LabelsUnder(group string, labels map[string][]string) map[string][]string {
	other := map[string]string{ec2Domain: autoModeDomain, autoModeDomain: ec2Domain}[group]
	labels = maps.Clone(labels)
	maps.DeleteFunc(labels, func(key string, _ []string) bool { return other != "" && strings.HasPrefix(key, other+"/instance-") })
	return labels
}
