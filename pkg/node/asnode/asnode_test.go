package asnode

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

func TestThePluginAsksAsItsNodeAndThenAsItself(t *testing.T) {
	const node, itself = "system:node:a", ""
	var allowed, asked []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Header.Get("Impersonate-User"))
		w.Header().Set("Content-Type", "application/json")
		if !slices.Contains(allowed, r.Header.Get("Impersonate-User")) {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()

	reader := &Reader{Node: "a"}
	client := kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL, WrapTransport: reader.Wrap}).CoreV1()
	pods := func(namespace string) func() error {
		return func() error { _, err := client.Pods(namespace).List(t.Context(), metav1.ListOptions{}); return err }
	}
	for _, step := range []struct {
		call           func() error
		allowed, asked []string
		isRefused      bool
	}{
		{pods(""), []string{node}, []string{node}, false},
		{pods(""), []string{itself}, []string{node, itself}, false},
		{pods("team"), nil, []string{node, itself}, false},
		{pods(""), nil, []string{node, itself}, true},
		{func() error { _, err := client.Nodes().Get(t.Context(), "a", metav1.GetOptions{}); return err }, []string{node}, []string{node}, true},
		{pods(""), []string{node}, []string{node}, false},
		{func() error { return client.Nodes().Delete(t.Context(), "a", metav1.DeleteOptions{}) }, []string{itself}, []string{itself}, false},
	} {
		allowed, asked = step.allowed, nil
		err := step.call()
		if !slices.Equal(asked, step.asked) || reader.IsRefused() != step.isRefused {
			t.Errorf("with the rights of %q, it asked as %q, and counts as refused: %t", allowed, asked, reader.IsRefused())
		}
		if advises := apierrors.IsForbidden(err) && strings.Contains(err.Error(), "pluginReadsAllPods to always"); advises != (allowed == nil) {
			t.Errorf("with the rights of %q, the error is %v", allowed, err)
		}
	}
}
