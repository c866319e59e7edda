package doctor

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

var now = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)

func ago(d time.Duration) metav1.Time { return metav1.NewTime(now.Add(-d)) }

// apiServer answers lists in pages, by their selectors, and counts the requests.
type apiServer struct {
	t *testing.T
	// objects are by resource, such as "pods".
	objects map[string][]runtime.Object
	// forbidden and missing are the last part of a path. Spaces separate several that are missing.
	forbidden, missing string
	requests           int
}

// newAPIServer has the healthy nodes a and b, each with a kubelet plugin.
func newAPIServer(t *testing.T) *apiServer {
	s := &apiServer{t: t, objects: map[string][]runtime.Object{}}
	for _, name := range []string{"a", "b"} {
		s.add("gpunodes", &fleet.GPUNode{Name: name, Status: fleet.GPUNodeStatus{
			GPUs: 8, HealthyGPUs: 8, Stage: fleet.StageReady, Conditions: []metav1.Condition{{Type: fleet.StageHardware, Status: metav1.ConditionTrue}},
		}})
		s.add("nodes", &corev1.Node{Name: name, Status: corev1.NodeStatus{
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		}})
		s.add("pods", pluginPod("system", name))
	}
	return s
}

func pluginPod(namespace, node string) *corev1.Pod {
	return &corev1.Pod{
		Namespace: namespace, Name: "plugin-" + node, Labels: map[string]string{"app.kubernetes.io/component": "kubelet-plugin"},
		OwnerReferences: []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}},
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{
			Name: "plugin", Args: []string{"--driver-name=" + drivername.Default}, SecurityContext: &corev1.SecurityContext{Privileged: new(true)},
		}}},
		Status: corev1.PodStatus{
			Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
			ContainerStatuses: []corev1.ContainerStatus{{Name: "plugin", Ready: true, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}},
		},
	}
}

func (s *apiServer) add(resource string, objects ...runtime.Object) {
	s.objects[resource] = append(s.objects[resource], objects...)
}

// fieldsOf has the fields that the API server lets the checks select by.
func fieldsOf(object runtime.Object) fields.Set {
	set := fields.Set{"metadata.name": object.(metav1.Object).GetName()}
	switch o := object.(type) {
	case *corev1.Pod:
		set["spec.nodeName"] = o.Spec.NodeName
		set["status.phase"] = string(o.Status.Phase)
	case *resourceapi.ResourceSlice:
		set["spec.nodeName"] = ptr.Deref(o.Spec.NodeName, "")
		set["spec.driver"] = o.Spec.Driver
	case *corev1.Event:
		set["type"] = o.Type
		set["reason"] = o.Reason
		set["involvedObject.uid"] = string(o.InvolvedObject.UID)
	}
	return set
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests++
	resource := path.Base(r.URL.Path)
	if resource == s.forbidden {
		http.Error(w, "forbidden", http.StatusForbidden)
		return
	}

	if slices.Contains(strings.Fields(s.missing), resource) {
		http.NotFound(w, r)
		return
	}

	query := r.URL.Query()
	byLabel, err := labels.Parse(query.Get("labelSelector"))
	if err != nil {
		s.t.Error(err)
	}
	byField := fields.ParseSelectorOrDie(query.Get("fieldSelector"))
	items := slices.DeleteFunc(slices.Clone(s.objects[resource]), func(o runtime.Object) bool {
		return !byLabel.Matches(labels.Set(o.(metav1.Object).GetLabels())) || !byField.Matches(fieldsOf(o))
	})

	var list struct {
		metav1.ListMeta `json:"metadata"`
		Items           []runtime.Object `json:"items"`
	}
	// Both are 0 if they are absent.
	from, _ := strconv.Atoi(query.Get("continue"))
	limit, _ := strconv.Atoi(query.Get("limit"))
	list.Items = items[from:]
	if limit > 0 && len(list.Items) > limit {
		list.Items = list.Items[:limit]
		list.Continue = strconv.Itoa(from + limit)
	}

	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(list); err != nil {
		s.t.Error(err)
	}
}

func (s *apiServer) options() Options {
	server := httptest.NewServer(s)
	s.t.Cleanup(server.Close)
	config := &rest.Config{Host: server.URL, QPS: -1}
	gpuNodes, err := gpunode.NewClient(config)
	if err != nil {
		s.t.Fatal(err)
	}
	return Options{Client: kubernetes.NewForConfigOrDie(config), GPUNodes: gpuNodes, Driver: drivername.Default, Now: now}
}

// check checks one node, or the whole cluster if node is empty.
func (s *apiServer) check(node string) *Result {
	s.t.Helper()
	options := s.options()
	options.Node = node
	s.requests = 0

	result, err := Run(s.t.Context(), options)
	if err != nil {
		s.t.Fatal(err)
	}
	return &result
}

// written returns the text for people, and what the exit status says.
func written(nodes []fleet.GPUNode, warnings Warnings) (text string, ready bool) {
	result := Result{Nodes: nodes, NodeWarnings: warnings}
	return result.Text(), result.Report().Ready
}
