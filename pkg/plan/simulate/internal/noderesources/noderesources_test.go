package noderesources

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"
)

func TestAddCountsWhatKubeSchedulerDoes(t *testing.T) {
	const two = "nodeName: a, containers: [{name: a, resources: {requests: {cpu: 1}}}, {name: b, resources: {requests: {cpu: 2}}}]"
	for text, want := range map[string]string{
		"{spec: {" + two + "}}":                                                                                        "3",
		"{spec: {" + two + ", overhead: {cpu: 1}}}":                                                                    "4",
		"{spec: {" + two + ", resources: {requests: {cpu: 5}}}}":                                                       "5",
		"{spec: {" + two + ", initContainers: [{name: i, resources: {requests: {cpu: 6}}}]}}":                          "6",
		"{spec: {" + two + "}, status: {containerStatuses: [{name: a, resources: {requests: {cpu: 500m}}}]}}":          "3",
		"{spec: {" + two + "}, status: {containerStatuses: [{name: a, resources: {requests: {cpu: 5}}}]}}":             "7",
		"{spec: {" + two + "}, status: {containerStatuses: [{name: b, resources: {}, allocatedResources: {cpu: 7}}]}}": "8",
	} {
		var pod corev1.Pod
		if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
			t.Fatal(err)
		}
		var load Load
		load.Add(&pod, nil)
		if !load.Requests.Cpu().Equal(resource.MustParse(want)) || load.Requests.Pods().Value() != 1 {
			t.Errorf("%s takes %v, want %s CPUs and one pod", text, load.Requests, want)
		}
		if left := load.Without(LoadOf(&pod, nil)).Requests; !left.Cpu().IsZero() || !left.Pods().IsZero() {
			t.Errorf("without %s, %v is left", text, left)
		}
	}
}
