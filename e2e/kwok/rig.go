// Package kwok runs the real provisioner, with the chart's rights, beside a real control plane and
// Karpenter with its kwok provider. Nodes are only objects. It needs no root, and is for tests in the
// directories right below e2e/suite.
package kwok

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/chart"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/typefile"
	"apportion.dev/apportion/pkg/util/child"
)

const (
	root            = "../../.."
	karpenterModule = root + "/" + cluster.KarpenterModule
	// TypeFile lists a few instance types with their offerings.
	TypeFile = root + "/e2e/kwok/testdata/types.yaml"
	// Account is the provisioner's user name.
	Account = "system:serviceaccount:default:apportion-provisioner"
)

type object = map[string]any

// Rig is the cluster as one test uses it.
type Rig struct {
	*testing.T
	dir string
	// provisioner is the path of the program.
	provisioner string
	options     Options
	Central     *cluster.Central
	Client      kubernetes.Interface
	Types       []*simulate.InstanceType
}

// Must ends the test on an error.
func (r Rig) Must(err error) {
	r.Helper()
	shell.Must(r.T, err)
}

// Kubectl runs kubectl, which must succeed, and returns its output.
func (r Rig) Kubectl(input string, arguments ...string) string {
	r.Helper()
	output, err := r.Central.RunKubectl(context.WithoutCancel(r.Context()), []byte(input), arguments...)
	r.Must(err)
	return string(output)
}

func (r Rig) goTool(arguments ...string) string {
	cmd := exec.Command("go", arguments...)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	r.Must(err)
	return strings.TrimSpace(string(output))
}

// Until waits for a condition, which also says what it sees.
func (r Rig) Until(what string, done func() (bool, any)) {
	r.Helper()
	r.Must(cluster.Eventually(r.Context(), what, func(context.Context) (bool, error) {
		ok, seen := done()
		return ok, fmt.Errorf("%v", seen)
	}))
}

// Options are what differs from a plain Rig.
type Options struct {
	// Program is a package of the main module that takes the place of cmd/apportion-provisioner, and has its name.
	Program string
	// Devices may change what the driver publishes on a node. It must not change the template in place.
	Devices func(*corev1.Node, allocator.Template) allocator.Template
	// FillOrder installs the chart with fillOrder.enabled.
	FillOrder bool
	// Defaults leaves the provisioner disabled, so that it may only mark nodes as initialized.
	Defaults bool
}

// New starts the control plane and Karpenter, and installs the chart.
func New(t *testing.T) Rig { return NewWith(t, Options{}) }

// NewWith is [New] with options.
func NewWith(t *testing.T, options Options) Rig {
	r := Rig{T: t, options: options}
	var err error
	r.dir, err = os.MkdirTemp("", "pr-") // short, as a cluster's folder must be
	r.Must(err)
	r.Central = shell.StartCentral(t, r.dir)
	if options.Program != "" {
		r.provisioner = filepath.Join(r.dir, "apportion-provisioner")
		r.goTool("build", "-C", root, "-buildvcs=false", "-tags="+image.BuildTag, "-ldflags=-s -w", "-o", r.provisioner, options.Program)
	} else {
		r.provisioner, err = cluster.Program(t.Context(), "apportion-provisioner")
		r.Must(err)
	}
	r.Client = kubernetes.NewForConfigOrDie(r.Central.Config)
	r.Types, err = typefile.Load([]string{TypeFile}, typefile.Options{})
	r.Must(err)
	r.goTool("-C", karpenterModule, "mod", "download", "sigs.k8s.io/karpenter") // Until then, the module has no directory.
	source := r.goTool("list", "-C", karpenterModule, "-m", "-f={{.Dir}}", "sigs.k8s.io/karpenter")
	r.Kubectl("", "create", "-f", source+"/pkg/apis/crds", "-f", source+"/kwok/apis/crds")
	r.Kubectl("", "wait", "--for=condition=Established", "crd", "--all")
	var apis []string
	if options.Defaults {
		apis = []string{"resource.k8s.io/v1", "karpenter.sh/v1"}
	}
	manifests, err := chart.Render(root+"/deployments/helm/apportion", chart.Release{Name: "apportion", Namespace: "default", APIVersions: apis}, object{
		"provisioner": object{"enabled": !options.Defaults}, "webhook": object{"enabled": false}, "fillOrder": object{"enabled": options.FillOrder},
	})
	r.Must(err)
	r.Kubectl(string(manifests), "create", "-f", "-", "-f", root+"/e2e/kwok/testdata/pools.yaml")
	r.Must(errors.Join(r.Central.StartScheduler(t.Context()), r.Central.StartControllers("resourceclaim-controller", "replicaset-controller", "disruption-controller", "garbage-collector-controller")))
	r.startKarpenter()
	r.playNodes()
	return r
}

func (r Rig) start(cmd *exec.Cmd) *child.Process {
	log := filepath.Join(r.dir, filepath.Base(cmd.Path)+".log")
	process, err := child.Start(cmd, log)
	r.Must(err)
	r.Cleanup(func() {
		if r.Must(process.Stop(os.Kill)); r.Failed() {
			r.Log(child.Tail(log, 12))
		}
	})
	return process
}

func requirements(labels map[string]string) (all []object) {
	for key, value := range labels {
		all = append(all, object{"key": key, "operator": "In", "values": []string{value}})
	}
	return all
}

func (r Rig) startKarpenter() {
	// The one type without GPUs is for Karpenter's own pool.
	all := []object{{
		"name": "m5.4xlarge", "architecture": "amd64", "operatingSystems": []string{"linux"}, "resources": object{"cpu": "16", "memory": "64Gi"},
		"offerings": []object{{"Price": 0.5, "Requirements": requirements(map[string]string{corev1.LabelTopologyZone: "zone-a", simulate.CapacityTypeLabel: "on-demand"})}},
	}}
	for _, it := range r.Types {
		var offerings []object
		for _, o := range it.Offerings {
			offerings = append(offerings, object{"Price": o.Price, "Requirements": requirements(o.Labels())})
		}
		cpu, memory := it.Allocatable.Cpu(), it.Allocatable.Memory()
		cpu.Add(resource.MustParse("100m")) // what kwok sets aside
		memory.Add(resource.MustParse("10Mi"))
		all = append(all, object{"name": it.Name, "architecture": it.Labels[corev1.LabelArchStable][0], "operatingSystems": []string{"linux"}, "offerings": offerings, "resources": object{"cpu": cpu, "memory": memory, "nvidia.com/gpu": it.Capacity[simulate.ResourceGPUs]}})
	}
	data, err := json.Marshal(append(all, unlistedTypes()...))
	file := filepath.Join(r.dir, "kwok.json")
	r.Must(errors.Join(err, os.WriteFile(file, data, 0o600)))
	program, err := cluster.BuildKarpenter(r.Context(), cluster.Options{Log: os.Stderr})
	r.Must(err)
	cmd := exec.Command(program)
	cmd.Env = []string{"KUBECONFIG=" + r.Central.Kubeconfig(), "DISABLE_LEADER_ELECTION=true", "METRICS_PORT=0", "HEALTH_PROBE_PORT=0", "INSTANCE_TYPES_FILE_PATH=" + file}
	r.start(cmd)
}

// kubeletStatus is what a kubelet without a device plugin changes in the status that kwok gives a node.
const kubeletStatus = `{"status":{"conditions":[{"type":"Ready","status":"True"}],"capacity":{"nvidia.com/gpu":null},"allocatable":{"nvidia.com/gpu":null}}}`

// playNodes does for each new node what its kubelet and the driver would.
func (r Rig) playNodes() {
	ctx := r.Context()
	unlisted, err := typefile.Load([]string{"g4dn.*", "g5.*"}, typefile.Options{})
	r.Must(err)
	factory := informers.NewSharedInformerFactory(r.Client, 0)
	_, err = factory.Core().V1().Nodes().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: func(added any) {
		node := added.(*corev1.Node)
		_, err := r.Client.CoreV1().Nodes().Patch(ctx, node.Name, types.MergePatchType, []byte(kubeletStatus), metav1.PatchOptions{}, "status")
		for _, it := range slices.Concat(r.Types, unlisted) {
			if err == nil && it.Name == node.Labels[corev1.LabelInstanceTypeStable] {
				template := it.Templates[0]
				if r.options.Devices != nil {
					template = r.options.Devices(node, template)
				}
				_, err = workload.Publish(ctx, r.Client, template, node)
			}
		}
		if err != nil && ctx.Err() == nil {
			r.Errorf("start node %s: %v", node.Name, err)
		}
	}})
	r.Must(err)
	factory.Start(ctx.Done())
	r.Cleanup(factory.Shutdown)
}

// Middleware stands between the provisioner and the API server.
type Middleware func(w http.ResponseWriter, request *http.Request, next http.Handler)

// Direct passes every request on.
func Direct(w http.ResponseWriter, request *http.Request, next http.Handler) {
	next.ServeHTTP(w, request)
}

// NoSpot sends NodeClaims for spot capacity to a NodeClass that is missing, which kwok reports as
// insufficient capacity.
func NoSpot(w http.ResponseWriter, request *http.Request, next http.Handler) {
	if request.Method == http.MethodPost && strings.HasSuffix(request.URL.Path, "/nodeclaims") {
		body, err := io.ReadAll(request.Body)
		if err == nil && bytes.Contains(body, []byte(`"spot"`)) {
			body = bytes.Replace(body, []byte(`"name":"default"`), []byte(`"name":"missing"`), 1)
		}
		request.Body = io.NopCloser(bytes.NewReader(body))
	}
	next.ServeHTTP(w, request)
}

// StartProvisioner runs a provisioner with the types of [TypeFile], unless a flag names others.
func (r Rig) StartProvisioner(between Middleware, flags ...string) *child.Process {
	config := rest.CopyConfig(r.Central.Config)
	config.Impersonate.UserName = Account
	server, err := url.Parse(config.Host)
	r.Must(err)
	proxy := httputil.NewSingleHostReverseProxy(server)
	proxy.ErrorLog = log.New(io.Discard, "", 0) // of requests that end with the provisioner
	proxy.Transport, err = rest.TransportFor(config)
	r.Must(err)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) { between(w, request, proxy) }))
	r.Cleanup(front.Close)
	kubeconfig := filepath.Join(r.TempDir(), "kubeconfig")
	r.Must(os.WriteFile(kubeconfig, fmt.Appendf(nil, "clusters: [{name: c, cluster: {server: %q}}]\ncontexts: [{name: c, context: {cluster: c}}]\ncurrent-context: c", front.URL), 0o600))
	return r.start(exec.Command(r.provisioner,
		append([]string{"--kubeconfig=" + kubeconfig, "--instance-types=" + TypeFile, "--health-address=0", "--metrics-address=0"}, flags...)...))
}

// Space is a namespace and a NodePool of one name, whose nodes have that name as their label "case".
type Space struct {
	Rig
	Name string
}

// NewSpace has the NodePool that the documentation recommends.
func (r Rig) NewSpace(name string) Space {
	s := r.NewNamespace(name)
	r.Must(r.Client.Discovery().RESTClient().Post().AbsPath("/apis/karpenter.sh/v1/nodepools").SetHeader("Content-Type", "application/yaml").Body(fmt.Appendf(nil, `
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: %s, labels: {apportion.dev/provision: "true"}, annotations: {apportion.dev/limits: gpus=1000}}
spec:
  limits: {cpu: "0"}
  disruption: {consolidationPolicy: WhenEmpty, consolidateAfter: 5s, budgets: [{nodes: 100%%}]}
  template:
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      requirements: [{key: case, operator: In, values: [%[1]s]}]
      taints: [{key: apportion.dev/dra-only, effect: NoSchedule}]
      expireAfter: Never`, name)).Do(r.Context()).Error())
	r.Cleanup(func() {
		err := r.Client.Discovery().RESTClient().Delete().AbsPath("/apis/karpenter.sh/v1/nodepools", name).Do(context.WithoutCancel(r.Context())).Error()
		if !apierrors.IsNotFound(err) {
			r.Must(err)
		}
	})
	return s
}

// NewNamespace has templates of claims, but no NodePool.
func (r Rig) NewNamespace(name string) Space {
	s := Space{r, name}
	_, err := r.Client.CoreV1().Namespaces().Create(r.Context(), &corev1.Namespace{Name: name}, metav1.CreateOptions{})
	r.Must(err)
	for name, request := range requests() {
		_, err := r.Client.ResourceV1().ResourceClaimTemplates(s.Name).Create(r.Context(), workload.Template(name, workload.Asks(workload.Request("gpu", request))), metav1.CreateOptions{})
		r.Must(err)
	}
	r.Cleanup(s.DeletePods)
	return s
}

// DeletePods deletes all pods of the space.
func (s Space) DeletePods() {
	s.Must(s.Client.CoreV1().Pods(s.Name).DeleteCollection(context.WithoutCancel(s.Context()), metav1.DeleteOptions{}, metav1.ListOptions{}))
}

// Pod has a claim of a template, if one is named, and stays on the nodes of its space.
func (s Space) Pod(name, template string) *corev1.Pod {
	pod := &corev1.Pod{Name: name, Labels: map[string]string{"wants": template}, Spec: corev1.PodSpec{
		Containers: []corev1.Container{{Name: "main", Image: "none"}}, NodeSelector: map[string]string{"case": s.Name}, TerminationGracePeriodSeconds: new(int64(0)),
	}}
	if template != "" {
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: &template}}
	}
	return pod
}

// Create creates pods in the space.
func (s Space) Create(pods ...*corev1.Pod) {
	for _, pod := range pods {
		_, err := s.Client.CoreV1().Pods(s.Name).Create(s.Context(), pod, metav1.CreateOptions{})
		s.Must(err)
	}
}

// Pods lists the pods of the space.
func (s Space) Pods() []corev1.Pod {
	list, err := s.Client.CoreV1().Pods(s.Name).List(s.Context(), metav1.ListOptions{})
	s.Must(err)
	return list.Items
}

// UntilPods waits until there are so many bound pods, and kube-scheduler has refused all others.
func (s Space) UntilPods(bound int) {
	s.Helper()
	s.Until(fmt.Sprintf("%d pods of %s are bound", bound, s.Name), func() (bool, any) {
		var waiting []any
		all, tried := s.Pods(), true
		for _, pod := range all {
			if pod.Spec.NodeName == "" {
				waiting, tried = append(waiting, []any{pod.Name, pod.Status.Conditions}), tried && len(pod.Status.Conditions) > 0
			}
		}
		return tried && len(all)-len(waiting) == bound, waiting
	})
}

// NodeClaims lists those that a label selector selects.
func (r Rig) NodeClaims(selector string) []karpenterv1.NodeClaim {
	var list struct{ Items []karpenterv1.NodeClaim }
	data, err := r.Client.Discovery().RESTClient().Get().AbsPath("/apis/karpenter.sh/v1/nodeclaims").Param("labelSelector", selector).DoRaw(r.Context())
	r.Must(errors.Join(err, json.Unmarshal(data, &list)))
	return list.Items
}

// Offering is the instance type, zone and capacity type in a node's labels.
func Offering(labels map[string]string) string {
	return labels[corev1.LabelInstanceTypeStable] + " " + labels[corev1.LabelTopologyZone] + " " + labels[simulate.CapacityTypeLabel]
}

// Released says that no NodeClaim of the space is reserved.
func (s Space) Released() bool { return len(s.NodeClaims("apportion.dev/reserved,case="+s.Name)) == 0 }

// WantNodes compares the offerings of all NodeClaims for the space, Karpenter's own too, once none is reserved.
func (s Space) WantNodes(want ...string) {
	s.Helper()
	var got []string
	s.Until("all nodes are released", func() (bool, any) {
		for _, claim := range s.NodeClaims("case=" + s.Name) {
			if claim.Is(karpenterv1.Launched) && !slices.Contains(got, Offering(claim.Labels)+"/"+claim.Name) {
				got = append(got, Offering(claim.Labels)+"/"+claim.Name)
			}
		}
		return s.Released(), got
	})
	slices.Sort(got)
	slices.Sort(want)
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.Errorf("%s has the nodes %q, want %q", s.Name, got, want)
	}
}

// Event waits for one with a reason and some words.
func (s Space) Event(reason, words string) corev1.Event {
	s.Helper()
	var found corev1.Event
	s.Until("an Event "+reason+" says "+words, func() (bool, any) {
		list, err := s.Client.CoreV1().Events(s.Name).List(s.Context(), metav1.ListOptions{FieldSelector: "reason=" + reason})
		s.Must(err)
		for _, found = range list.Items {
			if strings.Contains(found.Message, words) {
				return true, nil
			}
		}
		return false, found.Message
	})
	return found
}

// requests are the templates of claims that each space has.
func requests() map[string]resourceapi.ExactDeviceRequest {
	gpus := func(count int64) resourceapi.ExactDeviceRequest {
		return resourceapi.ExactDeviceRequest{DeviceClassName: workload.GPUClass, Count: count}
	}
	return map[string]resourceapi.ExactDeviceRequest{
		"one": gpus(1), "two": gpus(2), "three": gpus(3), "six": gpus(6),
		"quarter": workload.ShareOf("5Gi", "true"), "small-share": workload.ShareOf("7Gi", "true"), "large-share": workload.ShareOf("15Gi", "true"),
		"seventh": workload.PartitionOf("1g.10gb", "true"), "half": workload.PartitionOf("3g.40gb", "true"),
		// Only GPUs with NVLink have the attribute.
		"unguarded": workload.WholeOf(`device.attributes["gpu.apportion.dev"].nvlinkDomain != ""`),
	}
}
