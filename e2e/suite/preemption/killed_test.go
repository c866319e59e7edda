package preemption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/util/child"
)

const operatorName = "apportion-operator"

// step is a request by which the operator changes a node or a pod.
type step string

const (
	reserve  step = "reserve"
	tolerate step = "tolerate"
	evict    step = "evict"
	taint    step = "taint"
	lift     step = "lift"
	release  step = "release"
)

// stepOf is empty for a request that changes no node and no pod.
func stepOf(request *http.Request, body []byte) step {
	path := request.URL.Path
	switch {
	case request.Method == http.MethodGet, request.URL.Query().Has("dryRun"):
		return ""
	case strings.HasSuffix(path, "/eviction"):
		return evict
	case strings.Contains(path, "/pods/"):
		return tolerate
	case !strings.Contains(path, "/nodes/"):
		return ""
	case bytes.Contains(body, []byte(`\"open\"`)):
		return lift
	case bytes.Contains(body, []byte(taintKey)):
		return taint
	case bytes.Contains(body, []byte(`\"pods\"`)):
		return reserve
	}
	return release
}

// killer passes an operator's requests on, and kills it when a number of steps have succeeded: before
// it learns of the last, or with beforeNext, when it asks for the next.
type killer struct {
	next http.RoundTripper

	mutex      sync.Mutex
	operator   *child.Process
	after      int
	beforeNext bool
	steps      []step
}

func (k *killer) RoundTrip(request *http.Request) (*http.Response, error) {
	var body []byte
	if request.Body != nil {
		var err error
		if body, err = io.ReadAll(request.Body); err != nil {
			return nil, err
		}
		request.Body = io.NopCloser(bytes.NewReader(body))
	}
	step := stepOf(request, body)
	if step == "" {
		return k.next.RoundTrip(request)
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if k.after > 0 && len(k.steps) == k.after {
		return nil, k.kill()
	}
	response, err := k.next.RoundTrip(request)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		return response, err
	}
	k.steps = append(k.steps, step)
	if len(k.steps) == k.after && !k.beforeNext {
		return nil, errors.Join(k.kill(), response.Body.Close())
	}
	return response, nil
}

func (k *killer) kill() error {
	return errors.Join(k.operator.Stop(os.Kill), errors.New("the operator was killed"))
}

// arm sets the operator to kill and when; never if after is 0. It returns the steps since the last call.
func (k *killer) arm(operator *child.Process, after int, beforeNext bool) []step {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	steps := k.steps
	k.operator, k.after, k.beforeNext, k.steps = operator, after, beforeNext, nil
	return steps
}

func (r *rig) scaleOperator(t *testing.T, replicas string) {
	t.Helper()
	_, err := r.cluster.RunKubectl(context.WithoutCancel(t.Context()), nil, "scale", "--namespace", cluster.DriverNamespace, "deployment", operatorName, "--replicas", replicas)
	must(t, err)
}

// replaceOperator stops the operator's pod until the test ends. It returns the same command, with the
// same account, for this machine. Its requests pass through the killer.
func (r *rig) replaceOperator(t *testing.T) (*killer, []string) {
	t.Helper()
	deployment, err := r.client.AppsV1().Deployments(cluster.DriverNamespace).Get(t.Context(), operatorName, metav1.GetOptions{})
	must(t, err)
	r.scaleOperator(t, "0")
	t.Cleanup(func() { r.scaleOperator(t, "1") })
	r.kubectl(t, "wait --for=delete --timeout=3m pods --selector=app.kubernetes.io/component=operator")

	config, err := r.cluster.RESTConfig()
	must(t, err)
	config.Impersonate.UserName = "system:serviceaccount:" + cluster.DriverNamespace + ":" + deployment.Spec.Template.Spec.ServiceAccountName
	k := &killer{}
	k.next, err = rest.TransportFor(config)
	must(t, err)
	target, err := url.Parse(config.Host)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = k
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, "clusters: [{name: c, cluster: {server: %q}}]\ncontexts: [{name: c, context: {cluster: c}}]\ncurrent-context: c", server.URL), 0o600))
	return k, append([]string{filepath.Join(r.programs, operatorName), "--kubeconfig=" + kubeconfig, "--metrics-address=0", "--health-address=0"},
		deployment.Spec.Template.Spec.Containers[0].Args...)
}

// startOperator runs an operator until the test ends. It does not wait for a killed one's Lease to expire.
func (r *rig) startOperator(t *testing.T, command []string, log string) *child.Process {
	t.Helper()
	r.kubectl(t, "delete lease --ignore-not-found "+operatorName)
	process, err := child.Start(exec.Command(command[0], command[1:]...), log)
	must(t, err)
	t.Cleanup(func() {
		if !hasExited(process) {
			must(t, process.Stop(os.Interrupt))
		}
	})
	return process
}

func hasExited(process *child.Process) bool {
	select {
	case <-process.Ended():
		return true
	default:
		return false
	}
}

func (r *rig) testKilled(t *testing.T) {
	r.configure(t, on)
	k, command := r.replaceOperator(t)
	all := []step{reserve, evict, evict, tolerate, taint, lift, release}
	for _, test := range []struct {
		name       string
		after      int
		beforeNext bool
	}{
		{"after the reservation", 1, false}, {"after the first eviction", 2, false}, {"after the last eviction", 3, false},
		{"after the toleration", 4, false}, {"after the taint", 5, false}, {"before the release", 6, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			log := filepath.Join(t.TempDir(), "operator.log")
			t.Cleanup(func() {
				if t.Failed() {
					t.Log(child.Tail(log, 60))
				}
			})
			s := r.newScene(t)
			first := r.startOperator(t, command, log)
			k.arm(first, test.after, test.beforeNext)
			s.twoChoices(4)
			s.create(app{name: "urgent", priority: urgent, claim: gpus(1)})
			s.await("the operator is killed", func(context.Context) (bool, error) { return hasExited(first), nil })
			before := k.arm(nil, 0, false)
			if left := r.leftovers(t); !strings.Contains(left, holdKey) && !strings.Contains(left, taintKey) {
				t.Errorf("after %v the node has %q, and nothing keeps the room", before, left)
			}
			if test.after == 2 {
				// Its successor finds only one of the victims left.
				s.await("the evicted pod has ended", func(context.Context) (bool, error) { return slices.ContainsFunc(s.history.all(), hasEnded), nil })
			}

			r.startOperator(t, command, log)
			s.wantRoom("urgent", "quick", "slow")
			// A late eviction moves the deadline, and a slow scheduler gets a second handover.
			after := k.arm(nil, 0, false)
			count := func(steps []step) int { return strings.Count(fmt.Sprint(steps), string(evict)) }
			if !slices.Equal(before, all[:test.after]) || count(after) != count(all[test.after:]) || after[len(after)-1] != release {
				t.Errorf("the first operator did %v and the second %v, want %v in all", before, after, all)
			}
		})
	}
}
