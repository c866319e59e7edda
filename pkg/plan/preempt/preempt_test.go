package preempt

import (
	"math"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
)

// What a Preemptor does over time is tested with its controller.

func TestASearchThatTakesTooLongPausesItsKindAndItsNamespace(t *testing.T) {
	c, now := plantest.New(t), plantest.Now
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	c.AddPod(plantest.Pod{Name: "low", Node: "a", Wants: plantest.GPUs(1)})
	slow := c.AddPod(plantest.Pod{Name: "slow", Wants: plantest.GPUs(1), Priority: 2})
	neighbour := c.AddPod(plantest.Pod{Name: "neighbour", Wants: plantest.GPUs(1), Priority: 1})
	p := New(Options{DriverName: plantest.Driver, EvictionsPerMinute: 1})
	p.searchTime = time.Nanosecond
	p.Due(now, c.Input(), 0)
	steps, err := p.Plan(t.Context(), &Cluster{Now: now, Input: *c.Input()})
	if err != nil || len(steps) != 1 || len(steps[0].Events) != 1 || !strings.Contains(steps[0].Events[0].Message, "reached its limit") {
		t.Fatalf("got %+v, %v; want one Event", steps, err)
	}
	other := c.AddPod(plantest.Pod{Namespace: "other", Name: "other", Wants: plantest.GPUs(1), Priority: 1})
	p.Due(now, c.Input(), 0)
	for pod, want := range map[*corev1.Pod]time.Duration{slow: 5 * time.Minute, neighbour: 30 * time.Second, other: 0} {
		if got := p.turnOf(pod.UID).Sub(now); got != want {
			t.Errorf("pod %s waits %s, want %s", pod.Name, got, want)
		}
	}
}

func TestDeadlines(t *testing.T) {
	now := plantest.Now
	grace := func(seconds int64) *corev1.Pod {
		return &corev1.Pod{Spec: corev1.PodSpec{TerminationGracePeriodSeconds: &seconds}}
	}
	terminating := grace(300)
	terminating.DeletionTimestamp = new(metav1.NewTime(now.Add(10 * time.Second)))
	for name, test := range map[string]struct {
		pods    []*corev1.Pod
		seconds float64
	}{
		"no victim":           {nil, 90},
		"the default":         {[]*corev1.Pod{{}}, 120},
		"the longest":         {[]*corev1.Pod{grace(5), grace(100), grace(10)}, 190},
		"what is left":        {[]*corev1.Pod{terminating}, 100},
		"more than fits time": {[]*corev1.Pod{grace(math.MaxInt64)}, 10*365*24*3600 + 90},
	} {
		if got := deadlineFor(now, test.pods).Sub(now); got.Seconds() != test.seconds {
			t.Errorf("%s: %s, want %g seconds", name, got, test.seconds)
		}
	}
}

func TestWhichPodsMayWantTheDriver(t *testing.T) {
	c := plantest.New(t)
	nic := plantest.Requests{{Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "nic.example.com"}}}
	for name, spec := range map[string]plantest.Pod{
		"yes-partition":   {Wants: plantest.Partition("1g.10gb")},
		"yes-extended":    {ExtendedGPUs: 1},
		"yes-named":       {Wants: plantest.GPUs(1), SharedClaim: "named"},
		"yes-both":        {Wants: plantest.All(nic, plantest.GPUs(1))},
		"yes-alternative": {Wants: plantest.FirstAvailable(nic, plantest.GPUs(1))},
		"no-other":        {Wants: nic},
	} {
		spec.Name = name
		pod := c.AddPod(spec)
		if got := mayWant(c.Input(), plantest.Driver, pod); got != strings.HasPrefix(name, "yes") {
			t.Errorf("%s: %v", name, got)
		}
	}
}
