package standalone

import (
	"errors"
	"fmt"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apiserver/pkg/endpoints/request"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// object is any object of the API.
type object interface {
	runtime.Object
	metav1.Object
}

const (
	slicesResource = "resourceslices"
	nodeField      = "spec.nodeName"
)

var (
	scheme = newScheme()
	codecs = serializer.NewCodecFactory(scheme)
	// kinds are the resources that there are, by name.
	kinds = byResource(map[schema.GroupVersion][]string{
		{Version: "v1"}: {"Event", "Namespace", "Node", "PersistentVolume", "PersistentVolumeClaim", "Pod", "Secret"},
		{Group: "admissionregistration.k8s.io", Version: "v1"}: {"ValidatingWebhookConfiguration"},
		{Group: "policy", Version: "v1"}:                       {"PodDisruptionBudget"},
		{Group: "scheduling.k8s.io", Version: "v1"}:            {"PriorityClass"},
		{Group: "storage.k8s.io", Version: "v1"}:               {"StorageClass"},
		resourceapi.SchemeGroupVersion:                         {"DeviceClass", "ResourceClaim", "ResourceClaimTemplate", "ResourceSlice"},
		fleet.GroupVersion:                                     {"GPUNode"},
	})
)

func newScheme() *runtime.Scheme {
	s := runtime.NewScheme()
	utilruntime.Must(errors.Join(clientscheme.AddToScheme(s), fleet.AddToScheme(s)))
	return s
}

func byResource(groups map[schema.GroupVersion][]string) map[string]schema.GroupVersionKind {
	all := map[string]schema.GroupVersionKind{}
	for group, names := range groups {
		for _, name := range names {
			all[resourceOf(group.WithKind(name))] = group.WithKind(name)
		}
	}
	return all
}

func resourceOf(kind schema.GroupVersionKind) string {
	plural, _ := meta.UnsafeGuessKindToResource(kind)
	return plural.Resource
}

// mediaType is how a real server answers the clients of client-go: in protobuf, but for custom objects.
func mediaType(kind schema.GroupVersionKind) string {
	if kind.Group == fleet.GroupVersion.Group {
		return runtime.ContentTypeJSON
	}
	return runtime.ContentTypeProtobuf
}

func encode(o runtime.Object) ([]byte, error) {
	kind := o.GetObjectKind().GroupVersionKind()
	info, _ := runtime.SerializerInfoForMediaType(codecs.SupportedMediaTypes(), mediaType(kind))
	return runtime.Encode(info.Serializer, o)
}

// selector says whether a list or a watch has an object. A watch is not told when an object
// no longer matches, as the fields that programs select by do not change here.
type selector func(object) bool

func newSelector(info *request.RequestInfo, query url.Values) (selector, error) {
	byField, fieldErr := fields.ParseSelector(query.Get("fieldSelector"))
	byLabel, labelErr := labels.Parse(query.Get("labelSelector"))
	empty, err := scheme.New(kinds[info.Resource])
	if err := errors.Join(fieldErr, labelErr, err); err != nil {
		return nil, err
	}
	for _, term := range byField.Requirements() {
		if !fieldsOf(empty.(object)).Has(term.Field) {
			return nil, fmt.Errorf("%s cannot be selected by %s", info.Resource, term.Field)
		}
	}
	return func(o object) bool {
		return (info.Namespace == "" || info.Namespace == o.GetNamespace()) && byField.Matches(fieldsOf(o)) && byLabel.Matches(labels.Set(o.GetLabels()))
	}, nil
}

func fieldsOf(o object) fields.Set {
	set := fields.Set{"metadata.name": o.GetName(), "metadata.namespace": o.GetNamespace()}
	switch o := o.(type) {
	case *corev1.Event:
		set["reason"], set["involvedObject.kind"] = o.Reason, o.InvolvedObject.Kind
	case *corev1.Pod:
		set[nodeField], set["status.phase"] = o.Spec.NodeName, string(o.Status.Phase)
	case *resourceapi.ResourceSlice:
		set[nodeField], set["spec.driver"], set["spec.pool.name"] = ptr.Deref(o.Spec.NodeName, ""), o.Spec.Driver, o.Spec.Pool.Name
	}
	return set
}
