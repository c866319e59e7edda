package workload

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// Publish does for a node that is only an object what its driver would. It returns the names of
// the devices, keyed by their names in the template.
func Publish(ctx context.Context, client kubernetes.Interface, template allocator.Template, node *corev1.Node) (map[string]string, error) {
	names := map[string]string{}
	all, err := slicesOf(template, node.Name, names)
	for i := 0; i < len(all) && err == nil; i++ {
		all[i].OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}}
		_, err = client.ResourceV1().ResourceSlices().Create(ctx, all[i], metav1.CreateOptions{})
	}
	return names, err
}

// slicesOf makes slices from a template, for GPUs with UUIDs of their own. An attribute that a
// binding only declares equal gets the binding's number as its value.
func slicesOf(template allocator.Template, node string, names map[string]string) ([]*resourceapi.ResourceSlice, error) {
	gpus := map[string]string{} // By their names in the template.
	rename := func(old string) (string, error) {
		name, err := devicemodel.Parse(old)
		if err != nil {
			return "", err
		}
		if gpus[name.GPU] == "" {
			gpus[name.GPU] = uuid.NewString()[:8]
		}
		name.GPU = gpus[name.GPU]
		return name.String(), nil
	}
	var published []*resourceapi.ResourceSlice
	for i, s := range template.Slices {
		slice := &resourceapi.ResourceSlice{
			Name: fmt.Sprintf("%s-%03d", node, i),
			Spec: resourceapi.ResourceSliceSpec{
				Driver: template.Driver, NodeName: &node,
				Pool: resourceapi.ResourcePool{Name: node, Generation: 1, ResourceSliceCount: int64(len(template.Slices))},
			},
		}
		for _, set := range s.SharedCounters {
			name, err := rename(set.Name)
			if err != nil {
				return nil, err
			}
			set.Name = name
			slice.Spec.SharedCounters = append(slice.Spec.SharedCounters, set)
		}
		for _, d := range s.Devices {
			d = *d.DeepCopy()
			for number, b := range template.Bindings {
				if slices.Contains(b.Devices, d.Name) {
					d.Attributes[attributeOf(b.Attribute)] = resourceapi.DeviceAttribute{StringValue: new(fmt.Sprintf("bound-%d", number))}
				}
			}
			name, err := rename(d.Name)
			if err != nil {
				return nil, err
			}
			names[d.Name], d.Name = name, name
			for j := range d.ConsumesCounters {
				if d.ConsumesCounters[j].CounterSet, err = rename(d.ConsumesCounters[j].CounterSet); err != nil {
					return nil, err
				}
			}
			slice.Spec.Devices = append(slice.Spec.Devices, d)
		}
		published = append(published, slice)
	}
	return published, nil
}

// attributeOf is how the driver writes an attribute: its own without a domain.
func attributeOf(name resourceapi.FullyQualifiedName) resourceapi.QualifiedName {
	return resourceapi.QualifiedName(strings.TrimPrefix(string(name), catalog.DefaultDriverName+"/"))
}

// PublishChannel publishes the device for ComputeDomains of a node that is only an object.
func PublishChannel(ctx context.Context, client kubernetes.Interface, node string) error {
	_, err := client.ResourceV1().ResourceSlices().Create(ctx, &resourceapi.ResourceSlice{
		Name: node + "-channel",
		Spec: resourceapi.ResourceSliceSpec{
			Driver: computedomain.Driver, NodeName: &node, Pool: resourceapi.ResourcePool{Name: node, ResourceSliceCount: 1}, Devices: []resourceapi.Device{computedomain.Device()},
		},
	}, metav1.CreateOptions{})
	return err
}

// CreateChannelTemplate does for a ComputeDomain that does not exist what the operator would.
func CreateChannelTemplate(ctx context.Context, client kubernetes.Interface, namespace, name string) error {
	_, err := client.ResourceV1().ResourceClaimTemplates(namespace).Create(ctx, Template(name, new(computedomain.Domain).Template().Spec.Spec), metav1.CreateOptions{})
	return err
}
