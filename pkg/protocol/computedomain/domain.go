// Package computedomain is what the operator, the nodes and the planner agree on about NVIDIA's
// ComputeDomains: the objects that give a pod its domain's IMEX channel, the record of channels, and
// what an IMEX daemon is told. It does no I/O.
package computedomain

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// Driver is the DRA driver of channels. With a name of its own, no reader takes its device for a GPU.
	Driver = "nvlink.apportion.dev"
	// Class is the DeviceClass of all channels.
	Class = "channel.apportion.dev"
	// Request is the name of a template's request, as with NVIDIA's driver, and of a node's device.
	Request = "channel"
	// AttributeClique is the node's NVLink clique, empty if it is in none. New nodes lack it.
	AttributeClique = "clique"
	// NVIDIAClass exists wherever NVIDIA's own controller serves ComputeDomains.
	NVIDIAClass = "compute-domain-default-channel.nvidia.com"
	// ServedByNVIDIA is what to tell an administrator then.
	ServedByNVIDIA = "NVIDIA's driver serves this cluster's ComputeDomains (DeviceClass " + NVIDIAClass +
		"), so Apportion leaves them alone; uninstall that driver, or turn computeDomains.enabled off"
)

// Kind is that of NVIDIA's API.
var Kind = schema.GroupVersionKind{Group: "resource.nvidia.com", Version: "v1beta1", Kind: "ComputeDomain"}

// Values of a domain's allocation mode and status.
const (
	ModeAll  = "All"
	Ready    = "Ready"
	NotReady = "NotReady"
)

// Domain has the fields of a ComputeDomain that have an effect.
type Domain struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Channel struct {
			ResourceClaimTemplate struct {
				Name string `json:"name"`
			} `json:"resourceClaimTemplate"`
			AllocationMode string `json:"allocationMode,omitempty"`
		} `json:"channel"`
	} `json:"spec"`
	Status struct {
		Status string `json:"status,omitempty"`
	} `json:"status,omitzero"`
}

// DeepCopyObject implements [runtime.Object].
func (d *Domain) DeepCopyObject() runtime.Object {
	copied := *d
	d.DeepCopyInto(&copied.ObjectMeta)
	return &copied
}

// List is a list of ComputeDomains.
type List struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []Domain `json:"items"`
}

// DeepCopyObject implements [runtime.Object].
func (l *List) DeepCopyObject() runtime.Object {
	copied := &List{TypeMeta: l.TypeMeta, ListMeta: *l.DeepCopy()}
	for i := range l.Items {
		copied.Items = append(copied.Items, *l.Items[i].DeepCopyObject().(*Domain))
	}
	return copied
}

// AddToScheme registers the kinds.
func AddToScheme(scheme *runtime.Scheme) error {
	scheme.AddKnownTypeWithName(Kind, &Domain{})
	scheme.AddKnownTypeWithName(Kind.GroupVersion().WithKind(Kind.Kind+"List"), &List{})
	metav1.AddToGroupVersion(scheme, Kind.GroupVersion())
	return nil
}

// Template is the ResourceClaimTemplate that the domain's pods name. It is deleted with the domain.
func (d *Domain) Template() *resourceapi.ResourceClaimTemplate {
	template := &resourceapi.ResourceClaimTemplate{
		Namespace: d.Namespace, Name: d.Spec.Channel.ResourceClaimTemplate.Name,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: Kind.GroupVersion().String(), Kind: Kind.Kind, Name: d.Name, UID: d.UID, Controller: new(true)}}}
	template.Spec.Spec.Devices = resourceapi.DeviceClaim{
		Requests: []resourceapi.DeviceRequest{{Name: Request, Exactly: &resourceapi.ExactDeviceRequest{
			DeviceClassName: Class, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1,
		}}},
		Config: []resourceapi.DeviceClaimConfiguration{{Opaque: &resourceapi.OpaqueDeviceConfiguration{
			Driver: Driver, Parameters: runtime.RawExtension{Raw: fmt.Appendf(nil, `{"domainUID":%q}`, d.UID)},
		}}},
	}
	return template
}

// NamedBy returns the UID of the domain that a claim names. Anybody can write any UID into a claim.
func NamedBy(claim *resourceapi.ResourceClaim) (types.UID, error) {
	var named []types.UID
	for _, c := range claim.Spec.Devices.Config {
		if c.Opaque == nil || c.Opaque.Driver != Driver {
			continue
		}
		var config struct {
			DomainUID types.UID `json:"domainUID"`
		}
		if err := json.Unmarshal(c.Opaque.Parameters.Raw, &config); err != nil {
			return "", fmt.Errorf("the claim's config for %s: %w", Driver, err)
		}
		named = append(named, config.DomainUID)
	}
	if len(named) != 1 {
		return "", errors.New("the claim does not name one ComputeDomain: use the ResourceClaimTemplate of one")
	}
	return named[0], nil
}

// Device is what each node with GPUs publishes. It takes more claims than a node has pods, and no
// claim can take more than one's part.
func Device() resourceapi.Device {
	one := resource.MustParse("1")
	return resourceapi.Device{
		Name: Request, AllowMultipleAllocations: new(true),
		Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"type": {StringValue: new(Request)}},
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"claims": {
			Value: resource.MustParse("1M"), RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: &one, ValidValues: []resource.Quantity{one}},
		}},
	}
}

// DeviceClass is [Class] as the chart creates it.
func DeviceClass() *resourceapi.DeviceClass {
	return &resourceapi.DeviceClass{Name: Class, Spec: resourceapi.DeviceClassSpec{
		Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `device.driver == "` + Driver + `"`}}},
	}}
}

// SpansNodes says whether a product, by its name or its label, comes in racks with NVLink between nodes.
func SpansNodes(product string) bool {
	return strings.Contains(product, "GB200") || strings.Contains(product, "GB300")
}
