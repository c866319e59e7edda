// Package launches tests what becomes of the provisioner's launches, with the real Karpenter and
// kube-scheduler. The provisioner's clock is set forward, so that a day passes in minutes.
package launches

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/kwok"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/util/child"
)

func TestLaunches(t *testing.T) {
	base := kwok.NewWith(t, kwok.Options{
		Program: "./pkg/plan/provision/controller/testdata/apportion-provisioner", Devices: fence,
	})
	base.Kubectl("", "create", "-f", "testdata/cluster.yaml")
	for _, test := range []struct {
		name string
		run  func(*rig)
	}{{"failures", failures}, {"a day", aDay}, {"without the provisioner", without}} {
		t.Run(test.name, func(t *testing.T) {
			r := &rig{Rig: base, clock: filepath.Join(t.TempDir(), "ahead"), created: map[string]int{}}
			r.T = t
			r.Kubectl("", "delete", "--ignore-not-found", "configmap/apportion-provisioner-pauses")
			r.setClock(0)
			test.run(r)
		})
	}
}

// fence taints the devices of the case "fenced", as the driver does beside a device plugin.
func fence(node *corev1.Node, template allocator.Template) allocator.Template {
	if node.Labels["case"] != "fenced" {
		return template
	}
	template.Slices = slices.Clone(template.Slices)
	for i := range template.Slices {
		devices := slices.Clone(template.Slices[i].Devices)
		for j := range devices {
			devices[j].Taints = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/device-plugin", Value: "active", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
		}
		template.Slices[i].Devices = devices
	}
	return template
}

// between counts the NodeClaims that the provisioner asks for, and lets the case "scarce" find no
// capacity for spot.
func (r *rig) between(w http.ResponseWriter, request *http.Request, next http.Handler) {
	if request.Method != http.MethodPost || !strings.HasSuffix(request.URL.Path, "/nodeclaims") {
		next.ServeHTTP(w, request)
		return
	}
	var claim karpenterv1.NodeClaim
	body, err := io.ReadAll(request.Body)
	if err := errors.Join(err, json.Unmarshal(body, &claim)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	request.Body = io.NopCloser(bytes.NewReader(body))
	r.mutex.Lock()
	r.created[claim.Labels["case"]]++
	r.mutex.Unlock()
	if claim.Labels["case"] == "scarce" {
		kwok.NoSpot(w, request, next)
	} else {
		next.ServeHTTP(w, request)
	}
}

// rig has one provisioner at a time, and its clock.
type rig struct {
	kwok.Rig
	clock, metrics string
	ahead          time.Duration
	process        *child.Process
	// idle has a pod that never gets a node, so that a plan is due whenever the clock has moved.
	idle kwok.Space
	// created counts NodeClaims by their case.
	created map[string]int
	mutex   sync.Mutex
}

func (r *rig) setClock(ahead time.Duration) {
	r.ahead = ahead
	r.Must(os.WriteFile(r.clock+".new", []byte(ahead.String()), 0o600))
	r.Must(os.Rename(r.clock+".new", r.clock))
}

// restart kills the provisioner if one runs, and starts the next.
func (r *rig) restart() {
	if r.process != nil {
		r.Must(r.process.Stop(os.Kill))
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	r.Must(err)
	r.metrics = listener.Addr().String()
	r.Must(listener.Close())
	r.process = r.StartProvisioner(r.between, "--instance-types=testdata/types.yaml", "--ahead="+r.clock, "--metrics-address="+r.metrics)
	r.Until("the provisioner has planned", func() (bool, any) { return r.plans() > 0, nil })
}

// begin starts the provisioner. Its idle pod selects the name that plans once gave to a new node.
func (r *rig) begin(name string) {
	r.idle = r.NewSpace(name)
	pod := r.idle.Pod("idle", "one")
	pod.Spec.NodeSelector[corev1.LabelHostname] = "apportion-new-node"
	r.idle.Create(pod)
	r.restart()
}

// metric is 0 while the provisioner does not answer.
func (r *rig) metric(name string) float64 {
	response, err := http.Get("http://" + r.metrics + "/metrics")
	if err != nil {
		return 0
	}
	text, err := io.ReadAll(response.Body)
	r.Must(err)
	r.Must(response.Body.Close())
	found := regexp.MustCompile(`(?m)^apportion_provisioner_` + regexp.QuoteMeta(name) + ` (.+)$`).FindSubmatch(text)
	if found == nil {
		return 0
	}
	value, err := strconv.ParseFloat(string(found[1]), 64)
	r.Must(err)
	return value
}

func (r *rig) plans() float64 { return r.metric("plan_duration_seconds_count") }

// pass sets the clock forward, wakes the provisioner by a change of a pod, and waits for its next plan.
func (r *rig) pass(d time.Duration) {
	r.Helper()
	r.setClock(r.ahead + d)
	before := r.plans()
	patch := fmt.Appendf(nil, `{"metadata":{"labels":{"ahead":"%d"}}}`, r.ahead)
	_, err := r.Client.CoreV1().Pods(r.idle.Name).Patch(r.Context(), "idle", types.MergePatchType, patch, metav1.PatchOptions{})
	r.Must(err)
	r.Until("the provisioner plans", func() (bool, any) { return r.plans() > before, r.ahead })
}

// badImage makes a space whose machines never register.
func (r *rig) badImage(name string) kwok.Space {
	s := r.NewSpace(name)
	r.Kubectl("", "patch", "nodepool/"+name, "--type=merge", "-p", "spec: {template: {spec: {nodeClassRef: {name: bad-image}}}}")
	return s
}

// tooLarge is a pod that fits on the cheapest type as it is described, and not on its nodes.
func tooLarge(s kwok.Space, name string) *corev1.Pod {
	pod := s.Pod(name, "one")
	pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("20")}
	return pod
}

// extended is a pod without a claim that asks for nvidia.com/gpu, if a number is given.
func extended(s kwok.Space, gpus string) *corev1.Pod {
	pod := s.Pod("extended", "")
	if gpus != "" {
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"nvidia.com/gpu": resource.MustParse(gpus)}
	}
	return pod
}
