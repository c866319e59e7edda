// Package asnode reads pods and Nodes in the name of the kubelet plugin's own node. From Kubernetes 1.36, the
// plugin's account then needs no right to those of other nodes.
package asnode

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/transport"
)

// reads matches the paths of pods and Nodes. Its groups are the namespace, the resource and the name.
var reads = regexp.MustCompile(`/api/v1/(namespaces/[^/]+/)?(pods|nodes)(/[^/]+)?$`)

var errBothWays = errors.New("the kubelet plugin may read them neither as its node nor with its own account; set the chart value pluginReadsAllPods to always")

// Reader is the way in which a client reads.
type Reader struct {
	Node string

	podsRefused, nodesRefused atomic.Bool
}

// IsRefused reports whether the node's pods or its Node cannot be followed for lack of permission.
func (r *Reader) IsRefused() bool { return r != nil && (r.podsRefused.Load() || r.nodesRefused.Load()) }

// Wrap is a [transport.WrapperFunc].
func (r *Reader) Wrap(next http.RoundTripper) http.RoundTripper { return roundTripper{r, next} }

type roundTripper struct {
	reader *Reader
	next   http.RoundTripper
}

// WrappedRoundTripper lets client-go reach the connections.
func (t roundTripper) WrappedRoundTripper() http.RoundTripper { return t.next }

// RoundTrip asks as the node, and then with the plugin's own account. It remembers neither answer, because
// an upgrade or a rollback changes which one works.
func (t roundTripper) RoundTrip(request *http.Request) (*http.Response, error) {
	path := reads.FindStringSubmatch(request.URL.Path)
	if request.Method != http.MethodGet || path == nil {
		return t.next.RoundTrip(request)
	}

	asNode := request.Clone(request.Context())
	asNode.Header.Set(transport.ImpersonateUserHeader, "system:node:"+t.reader.Node)
	var response *http.Response
	for _, attempt := range []*http.Request{asNode, request} {
		var err error
		if response, err = t.next.RoundTrip(attempt); err != nil {
			return nil, err
		}
		if response.StatusCode != http.StatusForbidden {
			t.reader.note(path, response)
			return response, nil
		}
		if err := response.Body.Close(); err != nil {
			return nil, fmt.Errorf("read the API server's refusal: %w", err)
		}
	}

	t.reader.note(path, response)
	status := apierrors.NewForbidden(schema.GroupResource{Resource: path[2]}, "", errBothWays).Status()
	status.APIVersion, status.Kind = "v1", "Status"
	body, err := json.Marshal(status)
	response.Header, response.Body = http.Header{"Content-Type": {"application/json"}}, io.NopCloser(bytes.NewReader(body))
	return response, err
}

// note counts only lists and watches of all namespaces. Those are repeated until they succeed.
func (r *Reader) note(path []string, response *http.Response) {
	switch refused := response.StatusCode == http.StatusForbidden; path[1] + path[2] + path[3] {
	case "pods":
		r.podsRefused.Store(refused)
	case "nodes":
		r.nodesRefused.Store(refused)
	}
}
