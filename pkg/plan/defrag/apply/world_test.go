package apply

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/kubernetes/scheme"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	restfake "k8s.io/client-go/rest/fake"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// world is an API server with a cluster behind it, which acts once a second. Its scheduler has
// kube-scheduler's allocator, and tries the last node first.
type world struct {
	t      *testing.T
	client *fake.Clientset

	mutex   sync.Mutex
	cluster *plantest.Cluster
	// closed are the GPUs that the plugins have tainted.
	closed map[string][]string
	stored map[key]runtime.Object
	// evicted are the pods that are to be replaced, and pending those that wait for a node.
	evicted, pending []string
	evictions        []string
	readyAt          map[string]time.Time
	// closedLongest is the most time for which each GPU was closed at a stretch.
	closedSince   map[string]time.Time
	closedLongest map[string]time.Duration

	// What a test may change.
	startTime     time.Duration
	oldPlugin     bool
	denied        []string
	refuse        func(*policyv1.Eviction) *apierrors.StatusError
	afterEviction func(name string)
}

type key struct {
	resource        schema.GroupVersionResource
	namespace, name string
}

var nodesResource = corev1.SchemeGroupVersion.WithResource("nodes")

func newWorld(t *testing.T, gpus []int, pods ...plantest.Pod) *world {
	w := &world{
		t: t, client: fake.NewClientset(), cluster: plantest.New(t), closed: map[string][]string{}, stored: map[key]runtime.Object{},
		readyAt: map[string]time.Time{}, closedSince: map[string]time.Time{}, closedLongest: map[string]time.Duration{}, startTime: 5 * time.Second,
	}
	for i, n := range gpus {
		w.cluster.AddNode(plantest.Node{Name: string(rune('a' + i)), GPUs: n})
	}
	for _, pod := range pods {
		w.add(pod)
	}
	w.store()
	w.client.PrependReactor("create", "selfsubjectaccessreviews", func(action clienttesting.Action) (bool, runtime.Object, error) {
		review := action.(clienttesting.CreateAction).GetObject().(*authorizationv1.SelfSubjectAccessReview)
		asked := review.Spec.ResourceAttributes
		review.Status.Allowed = !slices.Contains(w.denied, asked.Verb+" "+asked.Resource)
		return true, review, nil
	})
	return w
}

// withEvictions gives a fake client the REST client that evictions need.
type withEvictions struct {
	*fake.Clientset
	rest rest.Interface
}

type core struct {
	corev1client.CoreV1Interface
	rest rest.Interface
}

func (c withEvictions) CoreV1() corev1client.CoreV1Interface {
	return core{c.Clientset.CoreV1(), c.rest}
}
func (c core) RESTClient() rest.Interface { return c.rest }

func (w *world) clientWithEvictions() withEvictions {
	serve := func(request *http.Request) (*http.Response, error) {
		var eviction policyv1.Eviction
		if err := json.NewDecoder(request.Body).Decode(&eviction); err != nil {
			return nil, err
		}
		status := metav1.Status{Status: metav1.StatusSuccess, Code: http.StatusCreated}
		if refusal := w.evict(&eviction); refusal != nil {
			status = refusal.Status()
		}
		status.APIVersion, status.Kind = "v1", "Status"
		answer := httptest.NewRecorder()
		answer.Header().Set("Content-Type", runtime.ContentTypeJSON)
		answer.WriteHeader(int(status.Code))
		err := json.NewEncoder(answer).Encode(status)
		return answer.Result(), err
	}
	return withEvictions{w.client, &restfake.RESTClient{
		NegotiatedSerializer: scheme.Codecs.WithoutConversion(), GroupVersion: corev1.SchemeGroupVersion, Client: restfake.CreateHTTPClient(serve),
	}}
}

func (w *world) add(pod plantest.Pod) {
	if w.cluster.AddPod(pod); pod.Node == "" {
		w.pending = append(w.pending, pod.Name)
	}
}

func (w *world) evict(e *policyv1.Eviction) *apierrors.StatusError {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if uid := e.DeleteOptions.Preconditions.UID; *uid != w.cluster.Pod(e.Name).UID {
		w.t.Errorf("the eviction of %s has the UID %s", e.Name, *uid)
	}
	if w.refuse != nil {
		if err := w.refuse(e); err != nil {
			return err
		}
	}
	if e.DeleteOptions.DryRun == nil {
		w.evicted, w.evictions = append(w.evicted, e.Name), append(w.evictions, e.Name)
	}
	return nil
}

// apply plans, and runs the plan while the cluster acts.
func (w *world) apply(ctx context.Context, plan *defrag.Plan) (*Result, string, error) {
	if plan == nil {
		var err error
		if plan, err = defrag.Make(ctx, w.cluster.Input(), defrag.Options{}); err != nil {
			w.t.Fatal(err)
		}
	}
	stop := w.run()
	defer stop()
	var progress strings.Builder
	result, err := Run(ctx, w.clientWithEvictions(), plan, Options{Holder: "this run", Timeout: 10 * time.Minute, Progress: &progress})
	w.t.Logf("%s%v", &progress, err)
	return result, progress.String(), err
}

func (w *world) run() (stop func()) {
	done := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		for ticks := time.Tick(time.Second); ; {
			select {
			case <-done:
				return
			case <-ticks:
				w.act()
			}
		}
	})
	return func() { close(done); group.Wait() }
}

func (w *world) nodes() []corev1.Node {
	list, err := w.client.Tracker().List(nodesResource, corev1.SchemeGroupVersion.WithKind("Node"), "")
	if err != nil {
		w.t.Fatal(err)
	}
	return slices.SortedFunc(slices.Values(list.(*corev1.NodeList).Items), func(a, b corev1.Node) int { return strings.Compare(b.Name, a.Name) })
}

func (w *world) act() {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	changed := len(w.evicted) > 0
	for _, name := range w.evicted {
		next := name + "-next"
		if metav1.GetControllerOf(w.cluster.Pod(name)).Kind == "StatefulSet" {
			next = name
		}
		w.cluster.Replace(name, next)
		if w.afterEviction != nil {
			w.afterEviction(name)
		}
		w.pending = append(w.pending, next)
	}
	w.evicted = nil
	w.pending = slices.DeleteFunc(w.pending, func(name string) bool {
		bound := w.schedule(name)
		changed = changed || bound
		return bound
	})
	for name, at := range w.readyAt {
		if !time.Now().Before(at) {
			delete(w.readyAt, name)
			changed = true
		}
	}
	if w.followCordons() || changed {
		w.store()
	}
}

func (w *world) schedule(name string) bool {
	for _, node := range w.nodes() {
		open := func(_ int, d devicemodel.Device) bool {
			return !slices.Contains(w.closed[node.Name], d.Name.Whole().String())
		}
		if w.cluster.Bind(name, node.Name, open) {
			w.readyAt[name] = time.Now().Add(w.startTime)
			return true
		}
	}
	return false
}

func (w *world) followCordons() (changed bool) {
	for _, node := range w.nodes() {
		var gpus []string
		if request, err := cordon.Of(&node, time.Now()); err != nil {
			w.t.Error(err)
		} else if request != nil && !w.oldPlugin {
			gpus = request.GPUs
		}
		for _, gpu := range gpus {
			name := node.Name + gpu[len(gpu)-1:]
			if !slices.Contains(w.closed[node.Name], gpu) {
				w.closedSince[name] = time.Now()
			}
			w.closedLongest[name] = max(w.closedLongest[name], time.Since(w.closedSince[name]))
		}
		changed = changed || !slices.Equal(gpus, w.closed[node.Name])
		w.closed[node.Name] = gpus
	}
	return changed
}

// store writes what has changed in the cluster.
func (w *world) store() {
	now, tracker := map[key]runtime.Object{}, w.client.Tracker()
	for _, object := range w.cluster.Objects() {
		w.complete(object)
		resource, _ := meta.UnsafeGuessKindToResource(object.GetObjectKind().GroupVersionKind())
		k := key{resource, object.(metav1.Object).GetNamespace(), object.(metav1.Object).GetName()}
		now[k] = object
		var err error
		if old := w.stored[k]; old == nil {
			err = tracker.Add(object)
		} else if !equality.Semantic.DeepEqual(old, object) {
			err = tracker.Update(resource, object, k.namespace)
		}
		if err != nil {
			w.t.Error(err)
		}
	}
	for k := range w.stored {
		if now[k] != nil {
			continue
		}
		if err := tracker.Delete(k.resource, k.namespace, k.name); err != nil {
			w.t.Error(err)
		}
	}
	w.stored = now
}

// complete adds what plugins and kubelets have to say.
func (w *world) complete(object runtime.Object) {
	switch o := object.(type) {
	case *resourceapi.ResourceSlice:
		for i := range o.Spec.Devices {
			if d := &o.Spec.Devices[i]; slices.Contains(w.closed[*o.Spec.NodeName], d.Name[:len("gpu-00000000")]) {
				d.Taints = append(d.Taints, resourceapi.DeviceTaint{Key: cordon.TaintKey(plantest.Driver), Effect: resourceapi.DeviceTaintEffectNoSchedule})
			}
		}
	case *corev1.Pod:
		if _, starting := w.readyAt[o.Name]; starting {
			o.Status.Phase, o.Status.Conditions = corev1.PodPending, nil
			o.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}}}
		}
	}
}

// where is the GPU of a pod, such as "a1".
func (w *world) where(pod string) string {
	devices := w.cluster.Devices(pod)
	if len(devices) == 0 {
		return "nowhere"
	}
	return fmt.Sprintf("%s%c", w.cluster.Pod(pod).Spec.NodeName, devices[0][len("gpu-0000000")])
}

func (w *world) wantOpen() {
	w.t.Helper()
	for _, node := range w.nodes() {
		if value, has := node.Annotations[cordon.Annotation]; has || len(w.closed[node.Name]) > 0 {
			w.t.Errorf("node %s still has the annotation %q, and taints on %v", node.Name, value, w.closed[node.Name])
		}
	}
}
