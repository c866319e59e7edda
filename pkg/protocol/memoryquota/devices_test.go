package memoryquota

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// The expected values follow Kubernetes' evaluator of claims, pkg/quota/v1/evaluator/core.
func TestWhatAQuotaOnDevicesRefuses(t *testing.T) {
	class := decode[resourceapi.DeviceClass](t, `{metadata: {name: gpus, annotations: {apportion.dev/requests: "{}"}}, spec: {extendedResourceName: nvidia.com/gpu}}`)
	in, err := gpurequest.Find("", []*resourceapi.DeviceClass{class})
	if err != nil {
		t.Fatal(err)
	}

	const devices = "gpus.deviceclass.resource.k8s.io/devices"
	const one = "{exactly: {deviceClassName: gpus}}"
	for _, test := range []struct {
		key, used, requests string
		want                bool
	}{
		{devices, "1", one, false},
		{devices, "2", one, true},
		{devices, "1", one + ", " + one, true},
		{devices, "1", "{firstAvailable: [{deviceClassName: gpus}, {deviceClassName: gpus}]}", false},
		{devices, "0", "{exactly: {deviceClassName: gpus, allocationMode: All}}", true},
		{devices, "2", "{exactly: {deviceClassName: mig}}", false},
		{"requests.nvidia.com/gpu", "2", one, true},
		{"count/resourceclaims.resource.k8s.io", "2", one, true},
	} {
		quota := decode[corev1.ResourceQuota](t, "status: {hard: {"+test.key+": 2}, used: {"+test.key+": "+test.used+"}}")
		claim := decode[resourceapi.ResourceClaim](t, "spec: {devices: {requests: ["+test.requests+"]}}")
		if got := (DeviceQuotas{in, []corev1.ResourceQuota{*quota}}).Refuse(claim.Spec); got != test.want {
			t.Errorf("%+v: refused: %t", test, got)
		}
	}
}
