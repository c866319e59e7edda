package live

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/noderules"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// planTwice plans from whole objects and from the cache's.
func planTwice(t *testing.T, in *simulate.Input) *simulate.Plan {
	t.Helper()
	cached := *in
	cached.Nodes = pruned(in.Nodes)
	cached.Pods = pruned(in.Pods)
	cached.Claims = pruned(in.Claims)
	cached.ClaimTemplates = pruned(in.ClaimTemplates)
	cached.Classes = pruned(in.Classes)
	cached.Slices = pruned(in.Slices)

	whole, wholeErr := simulate.Make(t.Context(), in, simulate.Options{})
	other, otherErr := simulate.Make(t.Context(), &cached, simulate.Options{})
	want, wantErr := json.Marshal(whole)
	got, gotErr := json.Marshal(other)
	if err := errors.Join(wholeErr, otherErr, wantErr, gotErr); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("error %v; from whole objects:\n%s\nfrom pruned ones:\n%s", err, want, got)
	}
	return whole
}

func pruned[T interface {
	object
	DeepCopy() T
}](objects []T) (copies []T) {
	for i, o := range objects {
		copies = append(copies, o.DeepCopy())
		prune(copies[i])
	}
	return copies
}

func TestNoRuleIsLostByAClassOrTheCache(t *testing.T) {
	source, err := os.ReadFile("../simulate/internal/snapshot/filter.go")
	rules := regexp.MustCompile(`\{Rule\w+, \(\*Filter\)\.(\w+)\}`).FindAllStringSubmatch(string(source), -1)
	if err != nil || len(rules) != len(noderules.Cases) {
		t.Fatalf("%d rules have %d cases in package noderules: %v", len(rules), len(noderules.Cases), err)
	}

	for _, rule := range rules {
		t.Run(rule[1], func(t *testing.T) {
			c := noderules.New(rule[1])
			want := 1
			if c.Plain == nil {
				want = 2
			}
			if got := planTwice(t, &c.Input).Totals.NotPlaced; got != want {
				t.Errorf("%d pods have no place, want %d", got, want)
			}
		})
	}
}

func TestPruningChangesNoPlanOfGeneratedClusters(t *testing.T) {
	rules := slices.Sorted(maps.Keys(noderules.Cases))
	wants := []plantest.Requests{nil, plantest.GPUs(1), plantest.Share("30Gi"), plantest.Partition("3g.40gb")}
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		cluster := plantest.New(t)
		for _, name := range []string{"a", "b", "c"} {
			cluster.AddNode(plantest.Node{Name: name, GPUs: 2})
			cluster.AddPod(plantest.Pod{Name: name, Node: name, Wants: wants[random.IntN(len(wants))]})
		}
		for i := range 8 {
			annotation := []string{"gpu-fraction", "gpu-memory", "nvidia.com/container.c.gpu-memory.limit", "team"}[random.IntN(4)]
			cluster.AddPod(plantest.Pod{Name: fmt.Sprint("p", i), Wants: wants[random.IntN(len(wants))], Annotations: map[string]string{annotation: "1"}})
		}

		c := noderules.Case{Input: *cluster.Input()}
		for range 4 {
			c.Node = c.Nodes[random.IntN(3)]
			c.Pod = c.Pods[3+random.IntN(8)]
			c.Plain = c.Pods[3+random.IntN(8)]
			noderules.Cases[rules[random.IntN(len(rules))]](&c)
		}
		planTwice(t, &c.Input)
	}
}

func TestTheCacheKeepsWhichNamespacesMayUseClaims(t *testing.T) {
	for own, refused := range map[string]int{"system": 1, "default": 0} {
		cluster := plantest.New(t)
		cluster.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 1})
		cluster.AddPod(plantest.Pod{Name: "web", Wants: plantest.Share("1Gi")})
		in := cluster.Input()
		in.Namespaces = []*corev1.Namespace{{Name: "default"}}
		class := slices.IndexFunc(in.Classes, func(c *resourceapi.DeviceClass) bool { return c.Name == plantest.Driver })
		in.Classes[class].Annotations = map[string]string{"apportion.dev/claim-namespaces": "labeled", "apportion.dev/release-namespace": own}
		in.Classes = pruned(in.Classes)

		if got := planTwice(t, in).Totals.NotPlaced; got != refused {
			t.Errorf("with Apportion in namespace %s, %d pods have no place, want %d", own, got, refused)
		}
	}
}

func TestTheCacheKeepsWhatTheScopeOfAQuotaDependsOn(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{PriorityClassName: "borrowed"}}
	quota := &corev1.ResourceQuota{Spec: corev1.ResourceQuotaSpec{ScopeSelector: &corev1.ScopeSelector{}}}
	if pruned([]*corev1.Pod{pod})[0].Spec.PriorityClassName == "" || pruned([]*corev1.ResourceQuota{quota})[0].Spec.ScopeSelector == nil {
		t.Error("the pod's priority class or the quota's scope is lost")
	}
}
