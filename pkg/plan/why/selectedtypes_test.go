package why_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/why"
)

func followAdviceForSelectedTypes(t *testing.T) {
	const affinity = "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [%s]}]}}}"
	for _, selection := range []string{
		"nodeSelector: {node.kubernetes.io/instance-type: g6.xlarge}",
		"nodeSelector: {karpenter.k8s.aws/instance-family: g6}",
		"nodeSelector: {nvidia.com/gpu.product: NVIDIA-L4}",
		fmt.Sprintf(affinity, "{key: node.kubernetes.io/instance-type, operator: In, values: [g6.xlarge]}"),
		fmt.Sprintf(affinity, "{key: karpenter.k8s.aws/instance-family, operator: NotIn, values: [g4dn, g5, p5]}"),
	} {
		explain := func(memory string) *why.Answer {
			c := newCluster(t)
			c.types("g4dn.xlarge", "g4dn.2xlarge", "g5.xlarge", "g6.xlarge", "p5.48xlarge")
			c.asks(whole(1))
			c.requests("memory", memory)
			if err := yaml.Unmarshal([]byte(selection), &c.urgent.Spec); err != nil {
				t.Fatal(err)
			}
			return c.explain(why.Options{})
		}

		text := explain("30Gi").Text()
		less := regexp.MustCompile(`[\d.]+Gi`).FindString(fmt.Sprint(text.Help))
		if len(text.Obstacles) == 0 || !strings.Contains(text.Obstacles[0].Text, "g6.xlarge has") || strings.Contains(fmt.Sprint(text.Obstacles[1:]), "memory") || less == "" {
			t.Errorf("with %s, the answer is %+v", selection, text)
		} else if fit := explain(less).InstanceTypes.Fit; len(fit) != 1 || fit[0].Name != "g6.xlarge" {
			t.Errorf("with %s and the advised %s, the pod fits on %v", selection, less, fit)
		}
	}
}
