package prepare

import (
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func TestARefusalNamesNoClaimOfAnotherNamespace(t *testing.T) {
	private := func(name string, err error) {
		if err == nil || !strings.Contains(err.Error(), "a claim of another namespace") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error is %v", name, err)
		}
	}

	for name, results := range map[string][2]resourceapi.DeviceRequestAllocationResult{
		"the same device": {result("gpu-b"), result("gpu-b")},
		"an overlap":      {result(firstHalf), result("gpu-a")},
		"too much memory": {share("gpu-b", "s1", "30Gi"), share("gpu-b", "s2", "30Gi")},
	} {
		n := newMIGNode(t, t.TempDir())
		first := claim("secret", results[0])
		first.Namespace = "secret"
		n.mustPrepare(t, first)

		_, err := n.Prepare(t.Context(), claim("2", results[1]))
		private(name, err)
	}

	other := &Record{Claim: ClaimRef{Namespace: "secret"}, Devices: []Device{{TimeSlice: "Long"}}}
	private("another time slice", incompatible([]*Record{other}, ClaimRef{Namespace: "team"}, []Device{{TimeSlice: "Short"}}))
}
