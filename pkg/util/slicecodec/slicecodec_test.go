package slicecodec

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

func sample() *resourceapi.ResourceSliceList {
	device := func(name, profile string) resourceapi.Device {
		return resourceapi.Device{
			Name: name, AllowMultipleAllocations: new(true), Taints: []resourceapi.DeviceTaint{{Key: "a"}, {Key: "b"}},
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"profile": {StringValue: &profile}, "numa": {IntValue: new(int64(0))}},
			Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{
				"memory": {Value: resource.MustParse("10Gi"), RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: new(resource.MustParse("1Gi"))}},
			},
			ConsumesCounters: []resourceapi.DeviceCounterConsumption{{CounterSet: name, Counters: map[string]resourceapi.Counter{"m": {Value: resource.MustParse("1")}}}, {CounterSet: "empty"}},
		}
	}
	return &resourceapi.ResourceSliceList{
		APIVersion: "resource.k8s.io/v1", Kind: "ResourceSliceList", Continue: "next",
		Items: []resourceapi.ResourceSlice{
			{Name: "a", Spec: resourceapi.ResourceSliceSpec{Driver: "d", Devices: []resourceapi.Device{device("x", "1g"), device("y", "2g"), {Name: "bare"}}}},
			{Spec: resourceapi.ResourceSliceSpec{NodeName: new("n"), Devices: []resourceapi.Device{device("z", "1g")}, SharedCounters: []resourceapi.CounterSet{{Name: "s"}}}},
		},
	}
}

func FuzzListIsTheGeneratedUnmarshal(f *testing.F) {
	data, err := sample().Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(data[:len(data)/2])

	f.Fuzz(func(t *testing.T, data []byte) {
		var decoder Decoder
		var want, got resourceapi.ResourceSliceList
		if want.Unmarshal(data) != nil {
			_ = decoder.List(data, &got) // It must only return.
			return
		}

		// What an API server writes has gone through Marshal.
		data, err := want.Marshal()
		want.Reset()
		if err := errors.Join(err, want.Unmarshal(data), decoder.List(data, &got)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v\ngot  %v\nwant %v", err, &got, &want)
		}
	})
}

func TestAClientsListSharesEqualMaps(t *testing.T) {
	var body bytes.Buffer
	if err := protobuf.NewSerializer(scheme.Scheme, scheme.Scheme).Encode(sample(), &body); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", runtime.ContentTypeProtobuf)
		_, _ = w.Write(body.Bytes()) // The client reports a failure.
	}))
	defer server.Close()
	client, err := NewClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	list, err := client.ResourceV1().ResourceSlices().List(t.Context(), metav1.ListOptions{})
	if err != nil || list.Continue != "next" {
		t.Fatalf("got %v and %v", list, err)
	}
	x, y, z := list.Items[0].Spec.Devices[0], list.Items[0].Spec.Devices[1], list.Items[1].Spec.Devices[0]
	same := func(a, b any) bool { return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer() }
	if !same(x.Attributes, z.Attributes) || same(x.Attributes, y.Attributes) || !same(x.Capacity, y.Capacity) || !same(x.ConsumesCounters[0].Counters, z.ConsumesCounters[0].Counters) {
		t.Error("want exactly the equal maps to be shared")
	}
}

func TestRequestsNameTheProgram(t *testing.T) {
	agents := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { agents <- r.UserAgent() }))
	defer server.Close()

	for given, want := range map[string]string{"": rest.DefaultKubernetesUserAgent(), "operator": "operator"} {
		client, err := NewClient(&rest.Config{Host: server.URL, UserAgent: given})
		if err != nil {
			t.Fatal(err)
		}

		for _, api := range []rest.Interface{client.CoreV1().RESTClient(), client.ResourceV1().RESTClient()} {
			if err := api.Get().Do(t.Context()).Error(); err != nil {
				t.Fatal(err)
			}
			if got := <-agents; got != want {
				t.Errorf("the user agent is %q, want %q", got, want)
			}
		}
	}
}
