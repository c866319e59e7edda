package admission

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

func fromYAML[T any](t *testing.T, format string, args ...any) *T {
	t.Helper()
	var object T
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), &object); err != nil {
		t.Fatal(err)
	}
	return &object
}

const (
	shareOf    = "{devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {memory: %dGi}}}}]}}"
	teamQuota  = "{metadata: {namespace: team, name: gpus}, spec: {hard: {limits.apportion.dev/gpu-memory: %dGi}}}"
	quotaClass = `{metadata: {name: gpu.apportion.dev, annotations: {apportion.dev/requests: '{"largestGPU": "80Gi"}'}},
  spec: {selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}`
)

// team is the namespace "team" with a quota of 10Gi, on a fake clock. Its templates are named by their GiB.
type team struct {
	*testing.T
	*quotas
	api     *fake.Clientset
	handler http.Handler
}

func withTeam(t *testing.T, test func(team)) {
	synctest.Test(t, func(t *testing.T) {
		r := team{T: t, api: fake.NewSimpleClientset(fromYAML[corev1.ResourceQuota](t, teamQuota, 10),
			fromYAML[corev1.Namespace](t, `metadata: {name: team, labels: {apportion.dev/memory-quota: "true"}}`))}
		for size := range 13 {
			r.must(r.api.Tracker().Add(fromYAML[resourceapi.ResourceClaimTemplate](t, "{metadata: {namespace: team, name: '%d'}, spec: {spec: "+shareOf+"}}", size, size)))
		}

		in, err := gpurequest.Find("", []*resourceapi.DeviceClass{fromYAML[resourceapi.DeviceClass](t, quotaClass)})
		r.must(err)
		r.quotas = newQuotas(r.api, translator{})
		r.installation = func() (*gpurequest.Installation, error) { return in, nil }
		r.handler = r.reviewer(in.Class.Name, NewMetrics())
		test(r)
	})
}

func (r team) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r team) startWatching() {
	go func() {
		if err := r.watch(r.Context()); err != nil {
			r.Error(err)
		}
	}()
	synctest.Wait()
}

// claimOf is what Kubernetes creates for a pod.
func claimOf(t *testing.T, pod string, size int) *resourceapi.ResourceClaim {
	return fromYAML[resourceapi.ResourceClaim](t, `{spec: `+shareOf+`, metadata: {namespace: team, name: %[2]s, uid: of-%[2]s,
  annotations: {resource.kubernetes.io/pod-claim-name: gpu}, ownerReferences: [{kind: Pod, name: %[2]s, uid: %[2]s, controller: true}]}}`, size, pod)
}

func (r team) hold(pod string, size int) {
	claim := claimOf(r.T, pod, size)
	claim.ResourceVersion = "1"
	r.must(r.api.Tracker().Add(claim))
}

func (r team) end(pod string) {
	r.must(r.api.ResourceV1().ResourceClaims("team").Delete(r.Context(), pod, metav1.DeleteOptions{}))
}

func (r team) addPod(name string, size, priority int) {
	r.must(r.api.Tracker().Add(fromYAML[corev1.Pod](r.T,
		"{metadata: {namespace: team, name: %s, uid: %[1]s}, spec: {resourceClaims: [{name: gpu, resourceClaimTemplateName: '%d'}], priority: %d}}", name, size, priority)))
}

// replaceQuota drops all annotations, as kubectl replace does.
func (r team) replaceQuota(size int) {
	_, err := r.api.CoreV1().ResourceQuotas("team").Update(r.Context(), fromYAML[corev1.ResourceQuota](r.T, teamQuota, size), metav1.UpdateOptions{})
	r.must(err)
}

func claimReview(t *testing.T, claim *resourceapi.ResourceClaim) *bytes.Reader {
	review := fromYAML[admissionv1.AdmissionReview](t, "{apiVersion: admission.k8s.io/v1, kind: AdmissionReview, request: {namespace: %s, resource: {resource: resourceclaims}}}", claim.Namespace)
	review.Request.Object.Object = claim
	body, err := json.Marshal(review)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.NewReader(body)
}

func (r team) review(ctx context.Context, claim *resourceapi.ResourceClaim) *admissionv1.AdmissionResponse {
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, quotaPath, claimReview(r.T, claim))
	request.Header.Set("Content-Type", "application/json")
	answer := httptest.NewRecorder()
	r.handler.ServeHTTP(answer, request)
	return fromYAML[admissionv1.AdmissionReview](r.T, "%s", answer.Body).Response
}

// wokenIn lets time pass, and returns the pods that were patched since the last call.
func (r team) wokenIn(d time.Duration) (names []string) {
	time.Sleep(d)
	synctest.Wait()
	for _, action := range r.api.Actions() {
		if patch, is := action.(clienttesting.PatchAction); is {
			names = append(names, patch.GetName())
		}
	}
	r.api.ClearActions()
	return names
}

func (r team) wantWoken(d time.Duration, want string) {
	r.Helper()
	if got := strings.Join(r.wokenIn(d), " "); got != want {
		r.Errorf("woke %q, want %q", got, want)
	}
}
