package why_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// exemptAdvice is not followed here, for these reasons. A key is a kind or, for the kinds HelpChange and
// HelpSmaller, the function that makes the sentence. All other advice must be among why.Advisers.
var exemptAdvice = map[string]string{
	"HelpWait":         "it changes nothing",
	"HelpNone":         "it promises no room",
	"HelpMove":         "the tests of package room judge it",
	"HelpEvict":        "the tests of package room judge it",
	"HelpNewNode":      "it is about a node that does not exist",
	"reducedText":      "it is about a node that does not exist",
	"rolloutText":      "it changes a Deployment",
	"rolloutAdvice":    "it changes a Deployment",
	"repairText":       "it is work on the node",
	"withoutClaimText": "it is about pods that the allocator does not know",
	"resourceText":     "it is about extended resources, which the allocator does not know",
	"renamedText":      "it is about extended resources, which the allocator does not know",
	"turnedOffText":    "it names a likely cause, and promises no room",
	"taintRulesText":   "it promises no room",
	"waitAdvice":       "it promises no room",
	"prevention":       "it is for later pods",
	"borrowAdvice":     "it promises room only in the quotas, and has a test of its own",
}

func TestAdviceWorks(t *testing.T) {
	t.Run("each kind of advice is followed or exempt", func(t *testing.T) {
		classed := slices.Concat(slices.Collect(maps.Keys(exemptAdvice)), slices.Collect(maps.Keys(why.Advisers)))
		slices.Sort(classed)
		if found := adviceInSource(t); !slices.Equal(found, classed) {
			t.Errorf("the package gives the advice %v, but why.Advisers and exemptAdvice have %v", found, classed)
		}
	})
	t.Run("the pod fits after the advice", followAllAdvice)
	t.Run("a quota that is named refuses the pod", checkNamedQuotas)
	t.Run("a pod hears first about the instance types that it selects", followAdviceForSelectedTypes)
}

// adviceInSource finds each Sentence with a Kind in the package, and names it as exemptAdvice does.
func adviceInSource(t *testing.T) []string {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	found := map[string]bool{}
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}

		var function string
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				function = node.Name.Name
			case *ast.CompositeLit:
				found[adviceOf(node, function)] = true
			}
		}
	}
	delete(found, "")
	return slices.Sorted(maps.Keys(found))
}

// adviceOf is empty for a literal that is no advice.
func adviceOf(literal *ast.CompositeLit, function string) string {
	fields := map[string]ast.Expr{}
	for _, element := range literal.Elts {
		if field, keyed := element.(*ast.KeyValueExpr); keyed {
			fields[types.ExprString(field.Key)] = field.Value
		}
	}
	if fields["Kind"] == nil || fields["Text"] == nil {
		return ""
	}

	if kind := types.ExprString(fields["Kind"]); kind != "HelpChange" && kind != "HelpSmaller" {
		return kind
	}
	if call, is := fields["Text"].(*ast.CallExpr); is && types.ExprString(call.Fun) != "fmt.Sprintf" {
		return strings.TrimPrefix(types.ExprString(call.Fun), "a.")
	}
	return function
}

// pool is GPUs of one product. A mixed node has several pools.
type pool struct {
	node, product string
	gpus          int
	sharing       devicemodel.SharingPolicy
	// holders are the requests of other pods, which run if there is room for them.
	holders []plantest.Requests
}

// scene describes a cluster and its pending pod, so that advice can change a copy.
type scene struct {
	pools   []pool
	request resourceapi.DeviceRequest
	// memory is what the pod's limits request, in GiB.
	memory int
	// taints and cordoned are by node. Each node has the label pool=a.
	taints    map[string][]corev1.Taint
	cordoned  map[string]bool
	tolerated []corev1.Taint
	selector  map[string]string
}

func (s scene) build(t *testing.T) *cluster {
	part := plantest.New(t)
	nodeOf := map[string]string{}
	for i, p := range s.pools {
		name := p.node
		if nodeOf[name] != "" {
			name = fmt.Sprint(name, "-", i)
		}
		nodeOf[name] = p.node
		part.AddNode(plantest.Node{
			Name: name, Product: p.product, GPUs: p.gpus, Policy: devicemodel.Policy{Sharing: p.sharing}, Labels: map[string]string{"pool": "a"},
			Taints: s.taints[name], Edit: func(node *corev1.Node) { node.Spec.Unschedulable = s.cordoned[name] },
		})
		for k, wants := range p.holders {
			pod := part.AddPod(plantest.Pod{Namespace: "lab", Name: fmt.Sprint(name, "-holder-", k), Wants: wants})
			if !part.Bind(pod.Name, name, nil) {
				part.Remove(pod.Name)
			}
		}
	}

	c := newCluster(t)
	c.add(part)
	c.Nodes = slices.DeleteFunc(c.Nodes, func(node *corev1.Node) bool { return nodeOf[node.Name] != node.Name })
	for _, slice := range c.Slices {
		slice.Spec.NodeName = new(nodeOf[*slice.Spec.NodeName])
	}
	for _, pod := range c.Pods {
		pod.Spec.NodeName = nodeOf[pod.Spec.NodeName]
	}
	for _, claim := range c.Claims {
		if allocation := claim.Status.Allocation; allocation != nil {
			names := allocation.NodeSelector.NodeSelectorTerms[0].MatchFields[0].Values
			names[0] = nodeOf[names[0]]
		}
	}

	c.asks(s.request)
	c.urgent.Spec.NodeSelector = s.selector
	for _, taint := range s.tolerated {
		c.urgent.Spec.Tolerations = append(c.urgent.Spec.Tolerations, corev1.Toleration{Key: taint.Key, Value: taint.Value})
	}
	return c
}

var compiledSelectors = cel.NewCache(100, cel.Features{EnableConsumableCapacity: true})

// fits asks kube-scheduler's allocator whether the pod gets its devices on a node, or on any if that is empty.
func (s scene) fits(t *testing.T, on string) bool {
	c := s.build(t)
	held := busynodes.NewAllocated()
	for _, claim := range c.Claims {
		if claim.Status.Allocation == nil {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			id := structured.MakeDeviceID(result.Driver, result.Pool, result.Device)
			if result.ShareID == nil {
				held.AllocatedDevices.Insert(id)
				continue
			}
			held.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, result.ShareID))
			held.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, result.ConsumedCapacity))
		}
	}
	features := structured.Features{AdminAccess: true, ConsumableCapacity: true, DeviceTaints: true, PartitionableDevices: true}
	scheduler, err := structured.NewAllocator(t.Context(), features, held, classList(c.Classes), c.Slices, compiledSelectors)
	if err != nil {
		t.Fatal(err)
	}

	return slices.ContainsFunc(c.Nodes, func(node *corev1.Node) bool {
		tainted := slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool { return !slices.Contains(s.tolerated, taint) })
		if (on != "" && node.Name != on) || tainted || node.Spec.Unschedulable || s.selector != nil {
			return false
		}
		results, err := scheduler.Allocate(t.Context(), node, []*resourceapi.ResourceClaim{c.claim})
		if err != nil {
			t.Fatal(err)
		}
		return results != nil
	})
}

// inLimits is the request that the webhook makes of an entry in limits.
func inLimits(t *testing.T, name corev1.ResourceName, gibibytes int) resourceapi.DeviceRequest {
	c := newCluster(t)
	installation, err := gpurequest.Find("", withMemoryQuota(&c.Input, "0", "false").Classes)
	if err != nil {
		t.Fatal(err)
	}

	limits := corev1.ResourceList{name: resource.MustParse(fmt.Sprint(gibibytes, "Gi"))}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{Limits: limits}}}}}
	result, err := installation.Translate(pod, false)
	if err != nil {
		t.Fatal(err)
	}
	return result.Template.Spec.Spec.Devices.Requests[0]
}

// adminAccess asks for all GPUs of a node if count is 0.
func adminAccess(count int64) resourceapi.DeviceRequest {
	request := whole(count)
	request.Exactly.AdminAccess = new(true)
	if count == 0 {
		request.Exactly.AllocationMode = resourceapi.DeviceAllocationModeAll
	}
	return request
}

// withAmount returns a copy of a request with an amount of a capacity.
func withAmount(request resourceapi.DeviceRequest, name resourceapi.QualifiedName, amount int64) resourceapi.DeviceRequest {
	amounts := map[resourceapi.QualifiedName]resource.Quantity{}
	if request.Exactly.Capacity != nil {
		maps.Copy(amounts, request.Exactly.Capacity.Requests)
	}
	amounts[name] = *resource.NewQuantity(amount, resource.BinarySI)

	request = *request.DeepCopy()
	request.Exactly.Capacity = &resourceapi.CapacityRequirements{Requests: amounts}
	return request
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// randomScene puts one kind of obstacle in the pod's way. The GPUs may also be too small or too few.
func randomScene(t *testing.T, r *rand.Rand) scene {
	s := scene{taints: map[string][]corev1.Taint{}, cordoned: map[string]bool{}}
	for _, node := range oneOf(r, []string{"a"}, []string{"a", "b"}, []string{"a", "a"}, []string{"a", "a", "b"}) {
		s.pools = append(s.pools, pool{node: node, product: oneOf(r, h100, h100, l4, "l40s", "t4"), gpus: 1 + r.IntN(2)})
	}
	s.memory = oneOf(r, 4, 10, 20, 40, 70, 80, 100)
	s.request = inLimits(t, oneOf(r, gpurequest.ShareMemory, gpurequest.ShareMemory, gpurequest.PartitionMemory), s.memory)

	obstacle := oneOf(r, "taint", "cordon", "selector", "in use", "too many", "partitioned", "replicas", "replicas", "admin", "admin", "admin")
	switch {
	case obstacle == "admin":
		s.request = adminAccess(oneOf[int64](r, 0, 0, 1, 2))
		if r.IntN(3) == 0 {
			s.request = withAmount(s.request, devicemodel.CapacityMemory, oneOf[int64](r, 0, 10<<30))
		}
	case obstacle == "too many":
		s.request = whole(oneOf[int64](r, 3, 5))
	case obstacle == "partitioned":
		s.request = oneOf(r, partitions(1, "7g.80gb"), inLimits(t, gpurequest.PartitionMemory, 70))
	case obstacle != "replicas" && r.IntN(3) == 0:
		s.request = whole(oneOf[int64](r, 1, 2, 3))
	}

	// All replicas have one name, because a diagnosis does not say which GPU of a mixed node has which.
	rename := r.IntN(3) == 0
	replicas := []devicemodel.SharingPolicy{{}, {Replicas: 2, Rename: rename}, {Replicas: 2, Rename: rename, Strategy: devicemodel.StrategyMPS}}
	for i := range s.pools {
		switch p := &s.pools[i]; obstacle {
		case "taint":
			s.taints[p.node] = noSchedule("team", p.node)
		case "cordon":
			s.cordoned[p.node] = true
		case "selector":
			s.selector = map[string]string{"pool": "other"}
		case "too many":
			p.holders = oneOf(r, nil, []plantest.Requests{plantest.Share("8Gi")})
		case "partitioned":
			p.holders = slices.Repeat([]plantest.Requests{plantest.Partition("3g.40gb")}, 2*p.gpus-1)
		case "replicas":
			p.sharing = oneOf(r, replicas...)
		case "admin":
			p.sharing = oneOf(r, append(replicas, devicemodel.SharingPolicy{MaxShares: 1}, devicemodel.SharingPolicy{Disabled: true})...)
			fallthrough
		default:
			for range 1 + r.IntN(4) {
				p.holders = append(p.holders, oneOf(r, plantest.GPUs(1), plantest.GPUs(1), plantest.Share("8Gi"), plantest.Partition("3g.40gb")))
			}
		}
	}
	return s
}

// outcome is a scene after advice was followed.
type outcome struct {
	scene
	// action names the change, and node is where the pod was told that it would fit, if anywhere.
	action, node string
	// mentions is what the sentence must contain, so that a reader would make this change.
	mentions string
}

// after returns an outcome for each way to follow an adviser's sentence.
func (s scene) after(adviser string, a *why.Answer) (all []outcome) {
	add := func(action, node, mentions string, change func(*scene)) {
		changed := s
		change(&changed)
		all = append(all, outcome{changed, action, node, mentions})
	}

	switch adviser {
	case "changeText":
		g := a.Nodes.Groups[slices.IndexFunc(a.Nodes.Groups, func(g why.Group) bool { return len(g.OnlyOn) > 0 })]
		for _, node := range g.OnlyOn {
			switch g.Cause {
			case diagnosis.Tainted:
				add("tolerate", node, g.Taint, func(s *scene) {
					s.tolerated = slices.DeleteFunc(slices.Clone(s.taints[node]), func(taint corev1.Taint) bool { return taint.ToString() != g.Taint })
				})
			case diagnosis.Cordoned:
				add("uncordon", node, "", func(s *scene) { s.cordoned = nil })
			case diagnosis.Labels:
				add("loosen the selector", node, "", func(s *scene) { s.selector = nil })
			}
		}
	case "smallerText":
		if offer := a.Smaller.Count; offer.Amount > 0 {
			add("fewer GPUs", offer.Node, "", func(s *scene) { s.request = whole(offer.Amount) })
		}
		if offer := a.Smaller.Share; offer.Amount > 0 {
			add("a smaller share", offer.Node, fmt.Sprint(offer.Amount>>30, "Gi"), func(s *scene) { s.request = withAmount(s.request, devicemodel.CapacityMemory, offer.Amount) })
		}
		if offer := a.Smaller.Partition; offer.Amount > 0 {
			add("a smaller partition", offer.Node, offer.Profile, func(s *scene) { s.request = partitions(1, offer.Profile) })
		}
	case "replicasText":
		name := why.ReplicaResource(a)
		add("a replica", "", name+" ", func(s *scene) {
			// The size of a partition is rounded up, so the GPU may have a little less.
			large := fmt.Sprintf(`device.capacity[%q].memory.isGreaterThan(quantity("%dGi"))`, driver, s.memory-1)
			named := fmt.Sprintf(`device.attributes[%q].extendedResource == %q`, driver, name)
			s.request = whole(1, `gpu.replicas > 0`)
			s.request.Exactly.Selectors[0].CEL.Expression += " && " + large + " && " + named
		})
		add("no replicas", "", "", func(s *scene) {
			s.pools = slices.Clone(s.pools)
			for i := range s.pools {
				s.pools[i].sharing = devicemodel.SharingPolicy{}
			}
		})
	case "adminAccessText":
		capacities := why.CapacitiesToZero(a)
		add("admin access", "", string(capacities[len(capacities)-1]), func(s *scene) {
			for _, name := range capacities {
				s.request = withAmount(s.request, name, 0)
			}
		})
	}
	return all
}

func followAllAdvice(t *testing.T) {
	followed := map[string]int{}
	for seed := range uint64(360) {
		s := randomScene(t, rand.New(rand.NewPCG(seed, 3)))
		a := s.build(t).diagnose()
		text := a.Text()

		for _, adviser := range slices.Sorted(maps.Keys(why.Advisers)) {
			advice := why.Advisers[adviser](a)
			if !slices.Contains(textsOf(text.Help), advice) {
				continue
			}

			outcomes := s.after(adviser, a)
			if len(outcomes) == 0 {
				t.Errorf("seed %d: the test cannot follow %q", seed, advice)
			}
			for _, o := range outcomes {
				followed[o.action]++
				if !strings.Contains(advice, o.mentions) || !o.fits(t, o.node) {
					t.Errorf("seed %d: %s (%q) does not help: %s %q", seed, o.action, o.mentions, a.Line(), advice)
				}
			}
		}
	}

	t.Log(followed)
	if len(followed) < 9 || slices.Min(slices.Collect(maps.Values(followed))) < 3 {
		t.Errorf("too little advice was followed: %v", followed)
	}
}
