package provision_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

const day = 24 * time.Hour

// site plays Karpenter, kube-scheduler and the workloads' controllers around a provisioner, minute by
// minute. Its instance types are described with 8 CPUs and have 4, so a pod that asks for 6 never binds.
type site struct {
	*world
	minute int
	// image says what becomes of a machine.
	image image
	// squatter is the phase of a pod that lands on each new node, if one does.
	squatter corev1.PodPhase
	// launches are the minutes in which machines were launched, by the namespace of their first pod.
	launches map[string][]int
	events   map[provision.Reason]int
	record   []byte
	// skew is how far the provisioner's clock is ahead.
	skew time.Duration
	made int
}

type image int

const (
	works image = iota
	// The node never registers, and Karpenter deletes it before or after the provisioner would.
	karpenterWins
	karpenterLoses
	fenced
)

func newSite(t *testing.T) *site {
	c := &site{world: newWorld(t), launches: map[string][]int{}, events: map[provision.Reason]int{}}
	for i := range 11 {
		more := *c.options.InstanceTypes[0]
		more.Name = fmt.Sprint("m", i)
		more.Labels = map[string][]string{corev1.LabelInstanceTypeStable: {more.Name}}
		more.Offerings = []simulate.Offering{{Zone: "a", CapacityType: "on-demand", Price: new(float64(i+1) * float64(i+1) * 4)}}
		c.options.InstanceTypes = append(c.options.InstanceTypes, &more)
	}
	for _, namespace := range []string{"team", "other"} {
		template := c.ClaimTemplates[0].DeepCopy()
		template.Namespace, c.ClaimTemplates = namespace, append(c.ClaimTemplates, template)
	}
	c.restart()
	return c
}

// pod adds a pod with a new UID. Its owner is a kind and a name, or nothing.
func (c *site) pod(namespace, name string, milliCPU int, owner ...string) *corev1.Pod {
	c.made++
	pod := &corev1.Pod{Namespace: namespace, Name: name, UID: types.UID(fmt.Sprintf("uid-%05d", c.made))}
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "c", ResourceClaimTemplateName: new("one")}}
	pod.Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{"cpu": *resource.NewMilliQuantity(int64(milliCPU), resource.DecimalSI)}}}}
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable}}
	if len(owner) > 0 {
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: owner[0], Name: owner[1], UID: types.UID(owner[1]), Controller: new(true)}}
	}
	c.Pods = append(c.Pods, pod)
	return pod
}

// every says whether it is time for a controller to act, and deletes its waiting pods then.
func (c *site) every(minutes int) bool {
	if c.minute%minutes != 0 {
		return false
	}
	c.Pods = slices.DeleteFunc(c.Pods, func(pod *corev1.Pod) bool { return pod.Namespace == "team" && pod.Spec.NodeName == "" })
	return true
}

func (c *site) karpenter() {
	for _, claim := range slices.Clone(c.NodeClaims) {
		age, node := c.Now.Sub(claim.CreationTimestamp.Time), c.node(claim.Name)
		empty := !slices.ContainsFunc(c.Pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == claim.Name })
		reach := func(condition string) {
			claim.Status.Conditions = append(claim.Status.Conditions, metav1.Condition{Type: condition, Status: metav1.ConditionTrue, LastTransitionTime: metav1.NewTime(c.Now)})
		}
		switch {
		case c.image == karpenterWins && age >= 15*time.Minute && node == nil, c.image == karpenterLoses && age >= 18*time.Minute && node == nil,
			claim.Labels[provision.ReservedLabel] == "" && empty:
			c.remove(claim.Name)
		case !claim.Is(karpenterv1.Launched):
			reach(karpenterv1.Launched)
			claim.Status.ProviderID = claim.Name
		case node == nil && (c.image == works || c.image == fenced):
			reach(karpenterv1.Registered)
			c.boot(claim)
		case node != nil && !claim.Is(karpenterv1.Initialized) && !slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == simulate.SlicesPendingTaint }):
			reach(karpenterv1.Initialized)
		}
	}
}

func (c *site) boot(claim *karpenterv1.NodeClaim) {
	node := &corev1.Node{Name: claim.Name, Spec: corev1.NodeSpec{ProviderID: claim.Name, Taints: slices.Concat(claim.Spec.Taints, claim.Spec.StartupTaints)}}
	node.Status.Allocatable = corev1.ResourceList{"cpu": resource.MustParse("4"), "pods": resource.MustParse("9")}
	slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{
		Driver: "d", NodeName: &node.Name, Pool: resourceapi.ResourcePool{Name: node.Name, ResourceSliceCount: 1}, Devices: []resourceapi.Device{{Name: "g0"}, {Name: "g1"}},
	}}
	if c.image == fenced {
		slice.Spec.Devices[0].Taints = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/device-plugin", Value: "active", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
	}
	c.Nodes, c.Slices = append(c.Nodes, node), append(c.Slices, slice)
	if c.squatter != "" {
		pod := c.pod("system", "on-"+node.Name, 0)
		pod.Spec.NodeName, pod.Spec.ResourceClaims, pod.Status.Phase = node.Name, nil, c.squatter
	}
}

func (c *site) node(name string) *corev1.Node {
	if i := slices.IndexFunc(c.Nodes, func(n *corev1.Node) bool { return n.Name == name }); i >= 0 {
		return c.Nodes[i]
	}
	return nil
}

func (c *site) remove(name string) {
	c.NodeClaims = slices.DeleteFunc(c.NodeClaims, func(claim *karpenterv1.NodeClaim) bool { return claim.Name == name })
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n *corev1.Node) bool { return n.Name == name })
	c.Slices = slices.DeleteFunc(c.Slices, func(s *resourceapi.ResourceSlice) bool { return *s.Spec.NodeName == name })
	c.Pods = slices.DeleteFunc(c.Pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == name })
}

func (c *site) schedule() {
	for _, node := range c.Nodes {
		free := int64(4000)
		for _, pod := range c.Pods {
			if pod.Spec.NodeName == node.Name {
				free -= pod.Spec.Containers[0].Resources.Requests.Cpu().MilliValue()
			}
		}
		for _, pod := range c.Pods {
			asks := pod.Spec.Containers[0].Resources.Requests.Cpu().MilliValue()
			if pod.Spec.NodeName == "" && asks <= free && !slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
				return !slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == taint.Key && t.Value == taint.Value })
			}) {
				pod.Spec.NodeName, free = node.Name, free-asks
			}
		}
	}
}

// snapshot shares nothing with the site that either side changes.
func (c *site) snapshot() *provision.Cluster {
	own := c.Cluster
	own.Now, own.Nodes, own.Pods, own.NodeClaims = c.Now.Add(c.skew), nil, nil, nil
	for _, node := range c.Nodes {
		own.Nodes = append(own.Nodes, node.DeepCopy())
	}
	for _, pod := range c.Pods {
		own.Pods = append(own.Pods, new(*pod))
	}
	for _, claim := range c.NodeClaims {
		own.NodeClaims = append(own.NodeClaims, cloneClaim(claim))
	}
	return &own
}

func cloneClaim(claim *karpenterv1.NodeClaim) *karpenterv1.NodeClaim {
	clone := *claim
	clone.Labels, clone.Status.Conditions = maps.Clone(claim.Labels), slices.Clone(claim.Status.Conditions)
	return &clone
}

func (c *site) write(steps []provision.Step) {
	claim := func(like *karpenterv1.NodeClaim) *karpenterv1.NodeClaim {
		return c.NodeClaims[slices.IndexFunc(c.NodeClaims, func(claim *karpenterv1.NodeClaim) bool { return claim.Name == like.Name })]
	}
	for _, s := range steps {
		if s.Untaint != nil {
			c.node(s.Untaint.Name).Spec.Taints = slices.DeleteFunc(slices.Clone(s.Untaint.Spec.Taints), func(t corev1.Taint) bool { return t.Key == s.Taint })
		}
		switch {
		case s.Create != nil:
			created, namespace := cloneClaim(s.Create), s.Event.About[0].Namespace
			created.CreationTimestamp.Time = c.Now
			c.NodeClaims, c.launches[namespace] = append(c.NodeClaims, created), append(c.launches[namespace], c.minute)
		case s.Nominate != nil:
			claim(s.Nominate).Annotations = s.Nominate.Annotations
		case s.Tolerate != nil:
			c.Pods[slices.IndexFunc(c.Pods, func(pod *corev1.Pod) bool { return pod.UID == s.Tolerate.UID })].Spec.Tolerations = s.Tolerate.Spec.Tolerations
		case s.Release != nil:
			delete(claim(s.Release).Labels, provision.ReservedLabel)
		case s.Delete != nil:
			c.remove(s.Delete.Name)
		}
		c.events[s.Event.Reason]++
		c.provisioner.Done(s)
	}
}

// outage says whether the provisioner is down in a minute, and else how far its next clock is off.
type outage func(c *site) (down bool, skew time.Duration)

func never(*site) (bool, time.Duration) { return false, 0 }

// run lets time pass. workloads is called each minute.
func (c *site) run(length time.Duration, workloads func(*site), outage outage) {
	for end := c.minute + int(length/time.Minute); c.minute < end; c.minute++ {
		c.Now = c.Now.Add(time.Minute)
		workloads(c)
		c.karpenter()
		c.schedule()
		if down, skew := outage(c); down {
			c.provisioner, c.skew = nil, skew
			continue
		}
		if c.provisioner == nil {
			if c.restart(); c.record != nil {
				c.must(c.provisioner.Restore(c.Now.Add(c.skew), c.record))
			}
		}
		c.write(c.provisioner.Follow(c.snapshot()))
		steps, err := c.provisioner.Plan(c.Context(), c.snapshot())
		c.must(err)
		c.write(steps)
		c.record, err = c.provisioner.Record()
		c.must(err)
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// worstDay is the largest number of a namespace's launches in any 24 hours.
func (c *site) worstDay(namespace string) (most int) {
	minutes := c.launches[namespace]
	for i, first := range minutes {
		n, _ := slices.BinarySearch(minutes, first+24*60)
		most = max(most, n-i)
	}
	return most
}

func once(add func(*site)) func(*site) {
	return func(c *site) {
		if c.minute == 0 {
			add(c)
		}
	}
}

func replaced(minutes int, add func(*site)) func(*site) {
	return func(c *site) {
		if c.every(minutes) {
			add(c)
		}
	}
}

func onePod(c *site) { c.pod("team", "pod", 6000) }

func jobsPod(c *site) { c.pod("team", fmt.Sprint("job-", c.made), 6000, "Job", "job") }

func cronJobsPod(c *site) {
	c.pod("team", fmt.Sprint("cron-", c.made), 6000, "Job", fmt.Sprint("cron-", 29_700_000+c.minute))
}

func fourPods(c *site) {
	for i := range 4 {
		c.pod([]string{"team", "other"}[i%2], fmt.Sprint("pod-", i), 6000+i)
	}
}

// The bounds are those of docs/reference/provisioner.md.
var vainDays = map[string]struct {
	image     image
	squatter  corev1.PodPhase
	workloads func(*site)
	most      int
}{
	"a type is described too large":        {workloads: once(onePod), most: 11},
	"and each node has a Completed pod":    {workloads: once(onePod), squatter: corev1.PodSucceeded, most: 11},
	"and a pod tolerates everything":       {workloads: once(onePod), squatter: corev1.PodRunning, most: 11},
	"a Job's next pod":                     {workloads: replaced(7, jobsPod), most: 11},
	"a Job's next pod before each node":    {workloads: replaced(1, jobsPod), most: 11},
	"a CronJob's next Job":                 {workloads: replaced(5, cronJobsPod), most: 11},
	"a bare pod is made again":             {workloads: replaced(4, onePod), most: 11},
	"with another name":                    {workloads: replaced(9, func(c *site) { c.pod("team", fmt.Sprint("p", c.made), 6000) }), most: 11},
	"with other requests":                  {workloads: replaced(9, func(c *site) { c.pod("team", "pod", 6000+c.made%2000) }), most: 14},
	"with another name and other requests": {workloads: replaced(9, func(c *site) { c.pod("team", fmt.Sprint("p", c.made), 6000+c.made%2000) }), most: 2*5 + 9},
	"a Deployment of five": {most: 5 + 10, workloads: once(func(c *site) {
		for i := range 5 {
			c.pod("team", fmt.Sprint("web-", i), 6000, "ReplicaSet", "web")
		}
	})},
	"a bad image, and Karpenter is first":       {workloads: once(onePod), image: karpenterWins, most: 11},
	"a bad image, and the provisioner is first": {workloads: once(onePod), image: karpenterLoses, most: 11},
	"a bad image, and a Job's next pod":         {workloads: replaced(10, jobsPod), image: karpenterWins, most: 11},
	"a bad image, and four pods":                {workloads: once(fourPods), image: karpenterWins, most: 2*4 + 9},
	"an image with a device plugin":             {workloads: once(onePod), image: fenced, most: 11},
}

var outages = map[string]outage{
	"running": never,
	// Each new process has a clock that is up to ten minutes ahead or behind.
	"restarting": func(c *site) (bool, time.Duration) {
		return c.minute%13 == 12, time.Duration(c.minute*7%21-10) * time.Minute
	},
	"down whenever Karpenter gives up": func(c *site) (bool, time.Duration) {
		return c.minute%20 > 2 && c.image != works && c.image != fenced || c.minute%20 > 9, 0
	},
}

func TestADayOfMachinesInVainIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	for name, test := range vainDays {
		for state, outage := range outages {
			t.Run(name+", "+state, func(t *testing.T) {
				c := newSite(t)
				c.image, c.squatter = test.image, test.squatter
				c.run(day, test.workloads, outage)
				machines := len(c.launches["team"]) + len(c.launches["other"])
				t.Logf("%d machines", machines)
				if machines < 6 || machines > test.most {
					t.Errorf("%d machines, want 6 to %d; in the minutes %v", machines, test.most, c.launches)
				}
				// The alert needs these, and LaunchFailed would say that nothing was paid for.
				if told := c.events[provision.NodeNotReady] + c.events[provision.NodeNotUsed]; told < machines/2 || c.events[provision.LaunchFailed] > 0 {
					t.Errorf("%d machines, but the Events %v", machines, c.events)
				}
			})
		}
	}
}

func TestAWeekCostsEightMachinesADay(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	for _, name := range []string{"a CronJob's next Job", "a bad image, and Karpenter is first"} {
		t.Run(name, func(t *testing.T) {
			c := newSite(t)
			c.image = vainDays[name].image
			c.run(7*day, vainDays[name].workloads, outages["restarting"])
			t.Logf("%d machines", len(c.launches["team"]))
			if worst, all := c.worstDay("team"), len(c.launches["team"]); worst > 11 || all > 11+6*8 || all < 7*6 {
				t.Errorf("%d machines, %d of them in one day: %v", all, worst, c.launches)
			}
		})
	}
}

func TestABadPodDelaysNoOtherPod(t *testing.T) {
	c := newSite(t)
	c.run(5*time.Hour, replaced(7, jobsPod), never)
	for _, namespace := range []string{"other", "team"} {
		pod := c.pod(namespace, "good", 4000)
		c.run(6*time.Minute, func(*site) {}, never)
		if pod.Spec.NodeName == "" {
			t.Fatalf("the pod in %s is not bound: %v", namespace, c.launches)
		}
	}
	for _, claim := range c.NodeClaims {
		if !slices.ContainsFunc(claim.Spec.Requirements, func(r corev1.NodeSelectorRequirement) bool { return slices.Contains(r.Values, "spot") }) {
			t.Errorf("NodeClaim %s does not have the cheapest offering: %v", claim.Name, claim.Spec.Requirements)
		}
	}
}

func TestAllPodsGetTheirNodesSoonAfterOneDoes(t *testing.T) {
	c := newSite(t)
	c.image = karpenterWins
	pods := once(func(c *site) {
		for i := range 12 {
			c.pod([]string{"team", "other"}[i%2], fmt.Sprint("pod-", i), 4000, "Job", fmt.Sprint("job", i%4))
		}
	})
	c.options.InstanceTypes[0].Allocatable["cpu"] = resource.MustParse("4")
	c.run(10*time.Hour, pods, never)
	c.image = works
	bound := func() (n int) {
		for _, pod := range c.Pods {
			if pod.Spec.NodeName != "" {
				n++
			}
		}
		return n
	}
	for end := c.minute + 180 + 10; bound() == 0 && c.minute < end; {
		c.run(time.Minute, pods, never)
	}
	if c.run(8*time.Minute, pods, never); bound() != 12 {
		t.Errorf("%d of 12 pods are bound in minute %d: %v", bound(), c.minute, c.launches)
	}
}

func TestACorrectedPodDoesNotWaitOutItsPause(t *testing.T) {
	c := newSite(t)
	c.run(90*time.Minute, once(onePod), never)
	c.Pods = nil
	pod := c.pod("team", "pod", 4000)
	if c.run(6*time.Minute, func(*site) {}, never); pod.Spec.NodeName == "" {
		t.Errorf("it is not bound: %v", c.launches)
	}
}

func TestAWorkloadThatFillsItsMachinesIsNotPaused(t *testing.T) {
	c := newSite(t)
	// Two are planned for each node, and one fits.
	c.run(30*time.Minute, once(func(c *site) {
		for i := range 8 {
			c.pod("team", fmt.Sprint("web-", i), 3000, "ReplicaSet", "web")
		}
	}), never)
	if waiting := slices.ContainsFunc(c.Pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == "" }); waiting || len(c.launches["team"]) != 8 || c.events[provision.NodeNotUsed] > 0 {
		t.Errorf("pods wait: %t; machines in the minutes %v; Events %v", waiting, c.launches, c.events)
	}
}

func TestABadPodBesideGoodOnesIsPausedAllTheSame(t *testing.T) {
	c := newSite(t)
	var bad *corev1.Pod
	c.run(time.Hour, once(func(c *site) {
		bad = c.pod("team", "bad", 6000)
		c.pod("team", "good", 1000)
	}), never)
	// After 3, 12 and 48 minutes.
	if got := c.launches["team"]; len(got) != 3 || bad.Spec.NodeName != "" || len(c.NodeClaims) != 1 {
		t.Errorf("machines in the minutes %v, of which %d are left; want 3 and 1", got, len(c.NodeClaims))
	}
}

func TestAGangGetsAllItsMachinesAtOnce(t *testing.T) {
	c := newSite(t)
	c.run(day, once(func(c *site) {
		for i := range 3 {
			c.pod("team", fmt.Sprint("rank-", i), 6000, "Job", "job").Spec.SchedulerName = "volcano"
		}
	}), never)
	minutes := c.launches["team"]
	if tries := len(slices.Compact(slices.Clone(minutes))); tries < 6 || tries > 11 || len(minutes) != 3*tries {
		t.Errorf("machines in the minutes %v, want three at a time", minutes)
	}
}
