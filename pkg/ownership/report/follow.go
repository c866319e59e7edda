package report

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/kube"
)

// leastInterval is the minimum time between two views, so that a busy cluster is not joined all
// the time.
const leastInterval = 500 * time.Millisecond

// follower follows a cluster's objects.
type follower struct {
	cluster *Cluster
	claims  *kube.Set[*resourceapi.ResourceClaim]
	pods    *kube.Set[*corev1.Pod]
	slices  *kube.Set[*resourceapi.ResourceSlice]
	// live is true once everything that may be read was read and is watched.
	// withoutSlices is true if slices may not be read.
	live, withoutSlices bool
	// outages has the first failure of each resource's latest outage.
	outages map[string]kube.State
	// changed has room for one.
	changed chan struct{}
}

func newFollower(s *Cluster) *follower {
	return &follower{
		cluster: s, outages: map[string]kube.State{}, changed: make(chan struct{}, 1),
		claims: kube.NewSet(kube.SetOptions[*resourceapi.ResourceClaim]{
			Client: s.Typed, List: s.listClaims, Prune: ownership.PruneClaim,
			Watch: s.Typed.ResourceV1().ResourceClaims(s.Options.Namespace).Watch,
		}),
		pods: kube.NewSet(kube.SetOptions[*corev1.Pod]{
			Client: s.Typed, List: s.listPods, Prune: ownership.PrunePod,
			Watch: s.Typed.CoreV1().Pods(s.Options.Namespace).Watch,
		}),
		slices: kube.NewSet(kube.SetOptions[*resourceapi.ResourceSlice]{
			Client: s.Typed, List: s.listSlices, Prune: ownership.PruneSlice,
			Watch: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
				return s.Typed.ResourceV1().ResourceSlices().Watch(ctx, s.selectSlices(o))
			},
		}),
	}
}

// Follow implements [Source].
func (s *Cluster) Follow(ctx context.Context, show func(View) error) error {
	// The report shows or returns what would be logged.
	ctx, stop := context.WithCancel(klog.NewContext(ctx, klog.Logger{}))
	f := newFollower(s)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, run := range []func(context.Context, func()){f.claims.Run, f.pods.Run, f.slices.Run} {
		running.Go(func() { run(ctx, f.wake) })
	}
	makers := s.newMakers()
	makers.load(ctx)
	for {
		began, pause := time.Now(), time.Duration(0)
		o, err := f.objects()
		if err != nil {
			return err
		}
		if f.live {
			v := s.view(o, makers.of(ctx))
			// A large cluster must not take all of a processor.
			pause = max(leastInterval, 2*time.Since(began))
			if err := show(v); err != nil {
				return err
			}
		}
		if err := f.waitForChange(ctx, pause); err != nil {
			return err
		}
	}
}

func (f *follower) wake() {
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// waitForChange waits until something has changed, after a pause.
func (f *follower) waitForChange(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-f.changed:
		return nil
	}
}

// objects are what is known now. A failure before everything is live is fatal: somebody is
// waiting at a terminal, and the failure is unlikely to go away.
func (f *follower) objects() (objects, error) {
	var o objects
	var claims, pods, slices kube.State
	o.claims, claims = f.claims.Get()
	o.pods, pods = f.pods.Get()
	o.slices, slices = f.slices.Get()
	var problems []string
	if f.withoutSlices = f.withoutSlices || !f.live && apierrors.IsForbidden(slices.Err); f.withoutSlices {
		o.slices, slices = nil, kube.State{Live: true}
		problems = append(problems, withoutSlices)
	}
	for _, r := range []struct {
		name  string
		state kube.State
	}{{claimsResource, claims}, {podsResource, pods}, {slicesResource, slices}} {
		switch {
		case r.state.Err != nil && !f.live:
			return o, f.cluster.explain(r.state.Err, r.state.Verb, r.name)
		case r.state.Err != nil:
			// Later errors of one outage differ only in a timeout or a port, and would print the table again.
			if first := f.outages[r.name]; first.Err == nil || !first.Since.Equal(r.state.Since) {
				f.outages[r.name] = r.state
			}
			problems = append(problems, fmt.Sprintf("%s may be stale since %s: %s", r.name, r.state.Since.Format(time.TimeOnly), f.outages[r.name].Err))
		}
	}
	f.live = f.live || claims.Live && pods.Live && slices.Live
	o.problem = strings.Join(problems, "; ")
	return o, nil
}
