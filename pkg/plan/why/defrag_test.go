package why_test

import (
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
)

func TestDefragIsAdvisedOnlyIfItHasAPlan(t *testing.T) {
	withCompute := func(percent string) plantest.Requests {
		first := plantest.Share("10Gi")
		first[0].Exactly.Capacity.Requests[devicemodel.CapacityComputePercent] = resource.MustParse(percent)
		return plantest.FirstAvailable(first, plantest.Share("10Gi"))
	}
	tolerating := plantest.Share("10Gi")
	tolerating[0].Exactly.Tolerations = []resourceapi.DeviceToleration{{Key: plantest.Driver + "/cordoned", Operator: resourceapi.DeviceTolerationOpExists}}

	const refusal = "`apportion defrag` finds no safe way to do so."
	for name, test := range map[string]struct {
		holders plantest.Requests
		want    string
	}{
		"a later alternative":  {withCompute("60"), refusal},
		"the same alternative": {withCompute("40"), defrag},
		"a later turn":         {plantest.SpreadShare("10Gi"), defrag},
		"a claim that tolerates the taint by which defrag steers": {tolerating, refusal},
	} {
		t.Run(name, func(t *testing.T) {
			part := plantest.New(t)
			part.AddNode(plantest.Node{Name: "a", GPUs: 2})
			for gpu, holder := range []string{"x", "y"} {
				part.AddPod(plantest.Pod{Namespace: "lab", Name: holder, Node: "a", OnGPUs: []int{gpu}, Wants: test.holders})
			}
			c := newCluster(t)
			c.add(part)
			c.asks(whole(1))

			help := textsOf(c.explain(why.Options{}).Text().Help)
			if len(help) == 0 || !strings.HasSuffix(help[0], test.want) {
				t.Errorf("got %q, want it to begin with a move that ends in %q", help, test.want)
			}
		})
	}
}

func TestSpreadingChangesNoAdviceForAShare(t *testing.T) {
	var said [][]string
	for _, wants := range []plantest.Requests{plantest.Share("20Gi"), plantest.SpreadShare("20Gi")} {
		c := newCluster(t)
		c.node("a", l4, "4Gi")
		c.asks(wants...)
		said = append(said, textsOf(c.explain(why.Options{}).Text().Help))
	}
	if !slices.Equal(said[0], said[1]) || !slices.Contains(said[0], "Ask for less. There is room for a share of up to 18Gi on a.") {
		t.Errorf("without spreading: %q\nwith it: %q", said[0], said[1])
	}
}
