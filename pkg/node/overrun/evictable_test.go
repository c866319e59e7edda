package overrun

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"
)

const (
	evictingClaim = `
metadata: {namespace: team, name: claim, uid: claim-uid}
status:
  reservedFor: [{resource: pods, name: pod, uid: pod-uid}]
  allocation:
    devices:
      results:
        - {request: small, driver: gpu.apportion.dev, pool: node-a, device: gpu-0123abcd, shareID: one, consumedCapacity: {memory: 1Gi}}
        - {request: other, driver: gpu.apportion.dev, pool: node-a, device: gpu-0123abcd, shareID: two, consumedCapacity: {memory: 2Gi}}
      config:
        - source: FromClass
          requests: [small]
          opaque:
            driver: gpu.apportion.dev
            parameters: {apiVersion: resource.apportion.dev/v1alpha1, kind: GPUConfig, memory: {overrun: Evict}}
`
	consumer = `
metadata: {namespace: team, name: pod, uid: pod-uid}
spec:
  nodeName: node-a
  resourceClaims: [{name: gpu, resourceClaimName: claim}]
  containers: [{name: main, resources: {claims: [{name: gpu, request: small}]}}]
`
)

func TestCheckEviction(t *testing.T) {
	for name, test := range map[string]struct {
		// replace are pairs of old and new text in the claim and the pod.
		replace []string
		want    string
	}{
		"its consumer":              {nil, ""},
		"a share of a partition":    {[]string{"0123abcd", "0123abcd-mig-1g-10gb-0", "GPUConfig", "MIGConfig"}, ""},
		"behind a network card":     {[]string{"results:\n", "results:\n        - {request: card, driver: example.com, pool: node-a, device: eth1}\n"}, ""},
		"a config for partitions":   {[]string{"GPUConfig", "MIGConfig"}, "no share on the node"},
		"a pod of another node":     {[]string{"nodeName: node-a", "nodeName: node-b"}, "on another node"},
		"a share of another node":   {[]string{"pool: node-a", "pool: node-b"}, "no share on the node"},
		"another driver's device":   {[]string{"driver: gpu.apportion.dev, pool", "driver: example.com, pool"}, "no share on the node"},
		"the class only reports":    {[]string{"Evict", "Report"}, "no share on the node"},
		"the claim asks for it":     {[]string{"FromClass", "FromClaim"}, "only a DeviceClass can set it"},
		"a share without memory":    {[]string{"1Gi", `"0"`}, "no share on the node"},
		"a whole device":            {[]string{"shareID: one, ", ""}, "no share on the node"},
		"admin access":              {[]string{"shareID: one", "shareID: one, adminAccess: true"}, "no share on the node"},
		"not reserved for the pod":  {[]string{"pods, name: pod, uid: pod-uid", "pods, name: pod, uid: earlier"}, "the pod uses no share"},
		"it uses the other request": {[]string{"gpu, request: small", "gpu, request: other"}, "the pod uses no share"},
	} {
		t.Run(name, func(t *testing.T) {
			var claim resourceapi.ResourceClaim
			var pod corev1.Pod
			for text, object := range map[string]any{evictingClaim: &claim, consumer: &pod} {
				if err := yaml.UnmarshalStrict([]byte(strings.NewReplacer(test.replace...).Replace(text)), object); err != nil {
					t.Fatal(err)
				}
			}
			err := CheckEviction("gpu.apportion.dev", "node-a", &claim, &pod)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
			claim.Status.Allocation = nil
			if CheckEviction("gpu.apportion.dev", "node-a", &claim, &pod) == nil {
				t.Error("a claim that is not allocated justifies an eviction")
			}
		})
	}
}
