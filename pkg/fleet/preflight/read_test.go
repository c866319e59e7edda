package preflight

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

func TestACustomResourceIsReadInTheVersionThatServesIt(t *testing.T) {
	resources := map[string]string{"/apis/karpenter.sh/v1alpha1": "nodeoverlays", "/apis/karpenter.sh/v1": "nodepools"}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if _, err := fmt.Fprintf(w, `{"resources": [{"name": %q}]}`, resources[request.URL.Path]); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()

	client, err := kubernetes.NewForConfig(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	r := reader{typed: client, APIs: []string{"karpenter.sh/v1alpha1", "karpenter.sh/v1"}}

	if resource, ok := r.served(t.Context(), NodePools); !ok || resource.Version != "v1" {
		t.Errorf("NodePools are read as %q, want the version v1", resource)
	}
}
