package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestAGPUThatNoContainerGetsIsNamed(t *testing.T) {
	const (
		ours     = "gpu.apportion.dev"
		extended = `,"extendedResourceClaimStatus":{"resourceClaimName":"c","requestMappings":[
			{"containerName":"main","requestName":"a"},{"containerName":"main","requestName":"b"}]}`
	)
	for _, test := range []struct {
		name, driver, claims, status string
		pods                         int
		want                         string
	}{
		{"erased claims", ours, "", "", 1, "gets: team/p0."},
		{"many pods", ours, "", "", 200, "team/p9 and 190 more."},
		{"one request of two", ours, `{"name":"gpu","request":"a"}`, "", 1, "gets: team/p0."},
		{"one request of a shared claim", ours, `{"name":"gpu","request":"a"}`, "", 2, ""},
		{"both requests", ours, `{"name":"gpu","request":"a"},{"name":"gpu","request":"b"}`, "", 1, ""},
		{"the whole claim", ours, `{"name":"gpu"}`, "", 1, ""},
		{"an extended resource", ours, "", extended, 1, ""},
		{"a network device", "net.example.com", "", "", 1, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			var pods, reserved []string
			for i := range test.pods {
				reserved = append(reserved, fmt.Sprintf(`{"resource":"pods","name":"p%d","uid":"%[1]d"}`, i))
				pods = append(pods, fmt.Sprintf(`{"metadata":{"namespace":"team","name":"p%d","uid":"%[1]d"},"status":{"phase":"Running"%s},"spec":{"nodeName":"other",
					"resourceClaims":[{"name":"gpu","resourceClaimName":"c"}],"containers":[{"name":"main","resources":{"claims":[%s]}}]}}`, i, test.status, test.claims))
			}
			kubeconfig := kubeconfigFor(t, map[string]string{
				"/apis/fleet.apportion.dev/v1alpha1/gpunodes": `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready"}}]}`,
				"/api/v1/namespaces/apportion/pods":           "",
				"/api/v1/pods":                                `{"items":[` + strings.Join(pods, ",") + `]}`,
				"/apis/resource.k8s.io/v1/resourceclaims": fmt.Sprintf(`{"items":[{"metadata":{"namespace":"team","name":"c"},"status":{"reservedFor":[%s],
					"allocation":{"devices":{"results":[{"driver":%q,"request":"a"},{"driver":%[2]q,"request":"b/linked"}]}}}}]}`, strings.Join(reserved, ","), test.driver),
			})

			status, report := asPlugin(t, "doctor", "-n", "apportion", "--context", "gpus", "--kubeconfig", kubeconfig)
			if status != 0 || !strings.Contains(report, test.want) {
				t.Errorf("doctor exits with %d, want 0 and %q: %s", status, test.want, report)
			}
			_, answer := asPlugin(t, "explain", "p0", "--context", "gpus", "--kubeconfig", kubeconfig)
			for _, output := range []string{report, answer} {
				if strings.Contains(output, "holds a GPU that none of its containers gets") != (test.want != "") {
					t.Errorf("the output is: %s", output)
				}
			}
		})
	}
}
