package slicecodec

import (
	"bytes"
	"cmp"
	"sync"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"
	"k8s.io/client-go/rest"
)

// NewClient is [kubernetes.NewForConfig] for a client whose lists and watches of ResourceSlices share their maps.
func NewClient(config *rest.Config) (kubernetes.Interface, error) {
	config = rest.CopyConfig(config)
	config.UserAgent = cmp.Or(config.UserAgent, rest.DefaultKubernetesUserAgent())
	connection, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	all, err := kubernetes.NewForConfigAndClient(config, connection)
	if err != nil {
		return nil, err
	}

	config.GroupVersion = &resourceapi.SchemeGroupVersion
	config.APIPath = "/apis"
	config.NegotiatedSerializer = &negotiator{NegotiatedSerializer: scheme.Codecs.WithoutConversion()}
	dra, err := rest.RESTClientForConfigAndClient(config, connection)
	if err != nil {
		return nil, err
	}
	return client{all, typedresource.New(dra)}, nil
}

type client struct {
	kubernetes.Interface
	dra typedresource.ResourceV1Interface
}

func (c client) ResourceV1() typedresource.ResourceV1Interface { return c.dra }

type negotiator struct {
	runtime.NegotiatedSerializer
	mutex  sync.Mutex
	shared Decoder
}

func (n *negotiator) DecoderToVersion(decoder runtime.Decoder, version runtime.GroupVersioner) runtime.Decoder {
	return sliceDecoder{n.NegotiatedSerializer.DecoderToVersion(decoder, version), n}
}

type sliceDecoder struct {
	others runtime.Decoder
	of     *negotiator
}

// protobufPrefix begins each answer in protobuf. A [runtime.Unknown] follows.
const protobufPrefix = "k8s\x00"

func (d sliceDecoder) Decode(data []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	wrapped, isProtobuf := bytes.CutPrefix(data, []byte(protobufPrefix))
	var envelope runtime.Unknown
	if !isProtobuf || envelope.Unmarshal(wrapped) != nil || envelope.APIVersion != resourceapi.SchemeGroupVersion.String() {
		return d.others.Decode(data, defaults, into)
	}
	kind := new(envelope.GroupVersionKind())

	d.of.mutex.Lock()
	defer d.of.mutex.Unlock()
	if list, isList := into.(*resourceapi.ResourceSliceList); isList && kind.Kind == "ResourceSliceList" {
		return list, kind, d.of.shared.List(envelope.Raw, list)
	}
	if into == nil && kind.Kind == "ResourceSlice" { // The object of a watch's event.
		slice := &resourceapi.ResourceSlice{}
		return slice, kind, d.of.shared.Slice(envelope.Raw, slice)
	}
	return d.others.Decode(data, defaults, into)
}
