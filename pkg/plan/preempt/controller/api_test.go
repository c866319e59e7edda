package controller

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/plan/preempt"
)

// serve gives one answer to all requests, and collects them.
func serve(t *testing.T, status int, answer string) (*apiServer, *[]string) {
	var requests []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		requests = append(requests, strings.TrimSpace(fmt.Sprintf("%s %s %s", r.Method, r.URL, body)))
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprint(w, answer)
	}))
	t.Cleanup(server.Close)
	config := &rest.Config{Host: server.URL}
	return &apiServer{client: kubernetes.NewForConfigOrDie(config), nodeClaims: metadata.NewForConfigOrDie(config)}, &requests
}

func TestWritesToPodsHavePreconditions(t *testing.T) {
	a, requests := serve(t, http.StatusOK, "{}")
	pod := &corev1.Pod{Namespace: "n", Name: "p", UID: "u", ResourceVersion: "7", Spec: corev1.PodSpec{Tolerations: []corev1.Toleration{{Key: "k"}}}}
	if err := errors.Join(a.tolerate(t.Context(), pod, false), a.evict(t.Context(), pod, true), a.evict(t.Context(), pod, false)); err != nil {
		t.Fatal(err)
	}
	const eviction = `{"kind":"Eviction","apiVersion":"policy/v1","metadata":{"name":"p","namespace":"n"},"deleteOptions":{"preconditions":{"uid":"u"}`
	want := []string{
		`PATCH /api/v1/namespaces/n/pods/p {"metadata":{"resourceVersion":"7","uid":"u"},"spec":{"tolerations":[{"key":"k"}]}}`,
		`POST /api/v1/namespaces/n/pods/p/eviction?dryRun=All ` + eviction + `,"dryRun":["All"]}}`,
		`POST /api/v1/namespaces/n/pods/p/eviction ` + eviction + `}}`,
	}
	if diff := cmp.Diff(want, *requests); diff != "" {
		t.Error(diff)
	}
}

func TestPodsOfReservedNodeClaimsAreProvisioned(t *testing.T) {
	a, requests := serve(t, http.StatusOK, `{"kind":"PartialObjectMetadataList","apiVersion":"meta.k8s.io/v1","items":[
		{"metadata":{"annotations":{"apportion.dev/pods":"a,b"}}},
		{"metadata":{"annotations":{"apportion.dev/pods":"b,c"},"deletionTimestamp":"2026-03-02T12:00:00Z"}}]}`)
	got, err := a.provisioned(t.Context())
	if diff := cmp.Diff(map[types.UID]bool{"a": true, "b": true, "c": false}, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
	if want := "/apis/karpenter.sh/v1/nodeclaims?labelSelector=apportion.dev%2Freserved%3Dtrue"; !strings.Contains((*requests)[0], want) {
		t.Errorf("the request is %s", *requests)
	}
	for status, fails := range map[int]bool{http.StatusNotFound: false, http.StatusForbidden: true} {
		a, _ = serve(t, status, "")
		if _, err := a.provisioned(t.Context()); (err != nil) != fails {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

// The errors are those of kube-apiserver's pod/storage/eviction.go, and of its flow control.
func TestWhichErrorsAreRefusals(t *testing.T) {
	unobserved := apierrors.NewTooManyRequests("budget", 10)
	unobserved.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause}}
	for err, want := range map[error]bool{
		apierrors.NewTooManyRequests("budget", 0): true, unobserved: true,
		apierrors.NewTooManyRequests("overloaded", 1): false, errTimeout: false, errConflict: false,
	} {
		if refused(err) != want {
			t.Errorf("refused(%v) is not %v", err, want)
		}
	}
}

func TestItDoesNotStartWithoutTheDisruptionBudgets(t *testing.T) {
	client := fake.NewSimpleClientset()
	client.PrependReactor("list", "poddisruptionbudgets", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(policyv1.Resource("poddisruptionbudgets"), "", errors.New("no"))
	})
	err := newController(preempt.Options{}, &apiServer{client: client}).lead(t.Context(), client)
	if err == nil || !strings.Contains(err.Error(), "you may not list poddisruptionbudgets") {
		t.Errorf("got %v", err)
	}
}
