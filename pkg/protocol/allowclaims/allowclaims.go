// Package allowclaims says which namespaces may use claims, and what counts as such a use. The chart's
// admission policies enforce that rule, and this package predicts them for the other programs. It is pure.
package allowclaims

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/protocol/drivername"
)

const (
	// Label, with the value "true", lets a namespace use claims under [Labeled].
	Label = "apportion.dev/allow-claims"

	// The chart's class for GPUs has these annotations, with the Rule's Choice and OwnNamespace.
	ChoiceAnnotation    = "apportion.dev/claim-namespaces"
	NamespaceAnnotation = "apportion.dev/release-namespace"
)

// Choice is the chart's value claimNamespaces.
type Choice string

const (
	// All lets every namespace use claims.
	All Choice = "all"
	// Labeled leaves a namespace without the [Label] only the device plugin's resources.
	Labeled Choice = "labeled"
)

// Rule is the choice of one installation. The zero value allows everything.
type Rule struct {
	// Choice is empty if no installation has made one, as before release 0.16.0.
	Choice Choice
	Driver string
	// OwnNamespace is Apportion's, which needs no label.
	OwnNamespace string
	// Classes are the cluster's, among which a site's own may select the driver's devices.
	Classes []*resourceapi.DeviceClass
}

// RuleOf returns the rule of a driver's installation, or of any if the name is empty.
func RuleOf(driver string, classes []*resourceapi.DeviceClass) Rule {
	for _, class := range classes {
		choice := Choice(class.Annotations[ChoiceAnnotation])
		if choice != "" && (driver == "" || class.Name == driver) {
			return Rule{Choice: choice, Driver: class.Name, OwnNamespace: class.Annotations[NamespaceAnnotation], Classes: classes}
		}
	}
	return Rule{Driver: driver, Classes: classes}
}

// Allows reports whether a namespace with these labels may use claims.
func (r Rule) Allows(namespace string, labels map[string]string) bool {
	return r.Choice != Labeled || namespace == r.OwnNamespace || labels[Label] == "true"
}

// AwaitsDecision reports whether the rule refuses a namespace although no administrator has denied it
// with the value "false". A terminating namespace starts no more pods, and needs no decision.
func (r Rule) AwaitsDecision(namespace *corev1.Namespace) bool {
	if namespace.DeletionTimestamp != nil {
		return false
	}
	return !r.Allows(namespace.Name, namespace.Labels) && namespace.Labels[Label] != "false"
}

// CoversPod reports whether a pod's own fields need an allowed namespace: it names a template that the
// webhook has generated, or requests one of the driver's classes by name. Its claims may need one too.
func (r Rule) CoversPod(pod *corev1.PodSpec) bool {
	for _, claim := range pod.ResourceClaims {
		if strings.HasSuffix(ptr.Deref(claim.ResourceClaimTemplateName, ""), ".limits."+r.Driver) {
			return true
		}
	}

	for _, container := range slices.Concat(pod.Containers, pod.InitContainers) {
		if r.namesClass(container.Resources.Limits) || r.namesClass(container.Resources.Requests) {
			return true
		}
	}
	return false
}

func (r Rule) namesClass(resources corev1.ResourceList) bool {
	for name, amount := range resources {
		class, byName := strings.CutPrefix(string(name), resourceapi.ResourceDeviceClassPrefix)
		if byName && !amount.IsZero() && r.serves(class) {
			return true
		}
	}
	return false
}

// CoversClaim reports whether a claim needs an allowed namespace to be created, allocated, or reserved
// for another pod. A scheduler's claim for a plain count does not, if its class has a name of the driver's.
func (r Rule) CoversClaim(claim *resourceapi.ResourceClaim) bool {
	_, ofScheduler := claim.Annotations[resourceapi.ExtendedResourceClaimAnnotation]
	for _, request := range claim.Spec.Devices.Requests {
		if ofScheduler && request.Exactly != nil && r.isOwnName(request.Exactly.DeviceClassName) {
			continue
		}
		if r.coversRequest(request) || r.gotDevice(claim, request.Name) {
			return true
		}
	}
	return false
}

// CoversDevices reports whether a template's requests need an allowed namespace.
func (r Rule) CoversDevices(devices resourceapi.DeviceClaim) bool {
	return slices.ContainsFunc(devices.Requests, r.coversRequest)
}

// coversRequest leaves out admin access, which takes no device from anybody and has a label of its own.
func (r Rule) coversRequest(request resourceapi.DeviceRequest) bool {
	if exact := request.Exactly; exact != nil {
		return !ptr.Deref(exact.AdminAccess, false) && r.serves(exact.DeviceClassName)
	}
	return slices.ContainsFunc(request.FirstAvailable, func(choice resourceapi.DeviceSubRequest) bool { return r.serves(choice.DeviceClassName) })
}

// gotDevice also finds a class that selects the driver's devices without naming the driver.
func (r Rule) gotDevice(claim *resourceapi.ResourceClaim, request string) bool {
	if claim.Status.Allocation == nil {
		return false
	}

	return slices.ContainsFunc(claim.Status.Allocation.Devices.Results, func(result resourceapi.DeviceRequestAllocationResult) bool {
		name, _, _ := strings.Cut(result.Request, "/")
		return name == request && result.Driver == r.Driver && !ptr.Deref(result.AdminAccess, false)
	})
}

// isOwnName is how the policies know the driver's classes, because they cannot read DeviceClasses.
func (r Rule) isOwnName(class string) bool {
	return class == r.Driver || class == drivername.PartitionClass(r.Driver) || strings.HasSuffix(class, "."+r.Driver)
}

func (r Rule) serves(class string) bool {
	return r.isOwnName(class) || slices.ContainsFunc(r.Classes, func(c *resourceapi.DeviceClass) bool {
		return c.Name == class && drivername.Mentions(c.Spec.Selectors, r.Driver)
	})
}

// Refusal is the sentence with which the policies refuse a namespace.
func Refusal(namespace string) string {
	return "namespace " + namespace + " may use GPU shares, partitions by size and claims only if an administrator gives it the label " + Label + "=true"
}

// IsQuotedIn reports whether a message, such as an Event's, has the [Refusal] of a namespace. Kubernetes
// passes a policy's refusal on only as text.
func IsQuotedIn(message, namespace string) bool {
	return strings.Contains(message, Refusal(namespace))
}

// RefusedScheduler reports whether the policies refused the scheduler's last attempt to allocate a pod's claims.
func RefusedScheduler(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse && IsQuotedIn(c.Message, pod.Namespace)
	})
}

// Command allows some namespaces to use claims.
func Command(namespaces []string) string {
	return "kubectl label --overwrite namespace " + strings.Join(slices.Compact(slices.Sorted(slices.Values(namespaces))), " ") + " " + Label + "=true"
}
