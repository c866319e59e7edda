package preemption

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
)

// boundWithin is how long after the last victim's end an urgent pod must be bound.
const boundWithin = 10 * time.Second

// scene is a namespace on the empty node. When its test ends, the node is empty again.
type scene struct {
	*rig
	t         *testing.T
	namespace string
	history   history
}

func (r *rig) newScene(t *testing.T) *scene {
	t.Helper()
	r.scenes++
	s := &scene{rig: r, t: t, namespace: fmt.Sprint("scene-", r.scenes)}
	_, err := r.client.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{Name: s.namespace}, metav1.CreateOptions{})
	must(t, err)
	s.await("the namespace has its account", func(ctx context.Context) (bool, error) {
		_, err := r.client.CoreV1().ServiceAccounts(s.namespace).Get(ctx, "default", metav1.GetOptions{})
		return err == nil, err
	})
	factory := informers.NewSharedInformerFactoryWithOptions(r.client, 0, informers.WithNamespace(s.namespace))
	_, err = factory.Core().V1().Pods().Informer().AddEventHandler(&s.history)
	must(t, err)
	factory.Start(t.Context().Done())
	factory.WaitForCacheSync(t.Context().Done())
	t.Cleanup(func() {
		if t.Failed() {
			r.logTrouble(t, s.namespace)
		}
		s.clear(context.WithoutCancel(t.Context()))
	})
	return s
}

// clear deletes all pods, and waits until their devices are free. It leaves the namespace, whose deletion is slow.
func (s *scene) clear(ctx context.Context) {
	s.t.Helper()
	s.letGo()
	all, pods := metav1.ListOptions{}, s.client.CoreV1().Pods(s.namespace)
	must(s.t, s.client.AppsV1().Deployments(s.namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, all))
	must(s.t, s.client.AppsV1().ReplicaSets(s.namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, all))
	must(s.t, pods.DeleteCollection(ctx, *metav1.NewDeleteOptions(1), metav1.ListOptions{FieldSelector: "spec.nodeName="}))
	must(s.t, cluster.Eventually(ctx, "the pods and their claims are gone", func(ctx context.Context) (bool, error) {
		if err := pods.DeleteCollection(ctx, *metav1.NewDeleteOptions(1), all); err != nil {
			return false, err
		}
		claims, err := s.client.ResourceV1().ResourceClaims(s.namespace).List(ctx, all)
		return err == nil && len(claims.Items) == 0, err
	}))
}

func (s *scene) await(what string, f func(context.Context) (bool, error)) {
	s.t.Helper()
	must(s.t, cluster.Eventually(s.t.Context(), what, f))
}

// Things that are awaited of a pod.
func waits(l life) bool     { return !l.unschedulable.IsZero() }
func isBound(l life) bool   { return !l.bound.IsZero() }
func runs(l life) bool      { return !l.running.IsZero() }
func isEvicted(l life) bool { return !l.deleted.IsZero() }
func hasEnded(l life) bool  { return !l.stopped.IsZero() }

// awaitPod waits for something of an app's first pod.
func (s *scene) awaitPod(name string, done func(life) bool) life {
	s.t.Helper()
	return s.awaitGeneration(name, 0, done)
}

func (s *scene) awaitGeneration(name string, generation int, done func(life) bool) (l life) {
	s.t.Helper()
	s.await(fmt.Sprintf("pod %d of %s", generation, name), func(context.Context) (bool, error) {
		l = s.history.of(name, generation)
		return done(l), nil
	})
	return l
}

func (s *scene) createTemplate(a app) {
	s.t.Helper()
	if a.claim != nil {
		template := workload.Template(a.name, workload.Asks(workload.Request("gpu", *a.claim)))
		_, err := s.client.ResourceV1().ResourceClaimTemplates(s.namespace).Create(s.t.Context(), template, metav1.CreateOptions{})
		must(s.t, err)
	}
}

// create creates a pod for each app.
func (s *scene) create(apps ...app) {
	s.t.Helper()
	for _, a := range apps {
		s.createTemplate(a)
		_, err := s.client.CoreV1().Pods(s.namespace).Create(s.t.Context(), a.pod(), metav1.CreateOptions{})
		must(s.t, err)
	}
}

// deploy creates a Deployment for each app, and waits until all run. They get their devices in this order.
func (s *scene) deploy(apps ...app) {
	s.t.Helper()
	for _, a := range apps {
		s.createTemplate(a)
		_, err := s.client.AppsV1().Deployments(s.namespace).Create(s.t.Context(), a.deployment(), metav1.CreateOptions{})
		must(s.t, err)
		s.awaitPod(a.name, isBound)
	}
	for _, a := range apps {
		s.awaitPod(a.name, runs)
	}
}

// letGo lets the pods with the grace period untilLetGo end.
func (s *scene) letGo() {
	s.t.Helper()
	must(s.t, os.RemoveAll(s.cluster.Node(nodeName).BackingPath(holdFile)))
}

// awaitEvent returns the message of an Event about an app's first pod that has a text in it.
func (s *scene) awaitEvent(name, reason, text string) (message string) {
	s.t.Helper()
	pod := s.awaitPod(name, func(l life) bool { return l.pod != nil }).pod
	s.await(fmt.Sprintf("%s has the Event %s with %q", name, reason, text), func(ctx context.Context) (bool, error) {
		events, err := s.client.CoreV1().Events(s.namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.name=" + pod.Name + ",reason=" + reason})
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(events.Items, func(e corev1.Event) bool { return strings.Contains(e.Message, text) })
		if i >= 0 {
			message = events.Items[i].Message
		}
		return i >= 0, nil
	})
	return message
}

// wantDeleted checks that one pod of each of these apps has been evicted or deleted, and no other.
func (s *scene) wantDeleted(names ...string) {
	s.t.Helper()
	if got, want := s.history.deleted(), slices.Sorted(slices.Values(names)); !slices.Equal(got, want) {
		s.t.Errorf("the pods of %v were evicted, want those of %v", got, want)
	}
}

// wantRoom waits until the urgent pod runs and the node is released. It checks that exactly the victims
// were evicted, and that their replacements waited. It returns the time from the last victim's end
// until the pod was bound.
func (s *scene) wantRoom(name string, victims ...string) time.Duration {
	s.t.Helper()
	pod := s.awaitPod(name, runs)
	s.awaitRelease(s.t)
	var lastEnd time.Time
	for _, victim := range victims {
		l := s.awaitPod(victim, hasEnded)
		if l.stopped.After(lastEnd) {
			lastEnd = l.stopped
		}
		if !slices.ContainsFunc(l.pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Reason == "EvictionByEvictionAPI" }) {
			s.t.Errorf("%s did not end through the Eviction API: %v", victim, l.pod.Status.Conditions)
		}
		if next := s.awaitGeneration(victim, 1, func(l life) bool { return waits(l) || isBound(l) }); isBound(next) && next.bound.Before(pod.bound) {
			s.t.Errorf("the replacement of %s was bound before %s", victim, name)
		}
	}
	s.wantDeleted(victims...)
	const precision = 10 * time.Millisecond
	s.t.Logf("%s: bound %s and running %s after the last victim's end; running %s after it was found unschedulable", name,
		pod.bound.Sub(lastEnd).Round(precision), pod.running.Sub(lastEnd).Round(precision), pod.running.Sub(pod.unschedulable).Round(precision))
	return pod.bound.Sub(lastEnd)
}
