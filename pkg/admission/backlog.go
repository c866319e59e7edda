package admission

import (
	"context"
	"sync"

	admissionv1 "k8s.io/api/admission/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// A waiting review takes one place, and one more for each placeBytes, so the places bound memory too.
const (
	placeBytes         = 32 << 10
	placesPerNamespace = 128
	places             = 1024
)

// backlog bounds the reviews that have been read and wait for the API server.
type backlog struct {
	mu          sync.Mutex
	all         int
	byNamespace map[string]int
}

func newBacklog() *backlog { return &backlog{byNamespace: map[string]int{}} }

// tryAgain is a refusal that Kubernetes' clients retry by themselves.
func tryAgain(request *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	status := apierrors.NewTooManyRequests("too many GPU requests are waiting to be checked; try again", 1).Status()
	return &admissionv1.AdmissionResponse{UID: request.UID, Result: &status}
}

// decide lets a review of some bytes wait for its decision, or asks its client to try again.
func (b *backlog) decide(ctx context.Context, request *admissionv1.AdmissionRequest, bytes int, decide decision) (*admissionv1.AdmissionResponse, error) {
	needed := 1 + bytes/placeBytes
	if !b.add(request.Namespace, needed) {
		return tryAgain(request), nil
	}

	defer b.add(request.Namespace, -needed)
	return decide(ctx, request)
}

func (b *backlog) add(namespace string, count int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.all+count > places || b.byNamespace[namespace]+count > placesPerNamespace {
		return false
	}

	b.all += count
	b.byNamespace[namespace] += count
	if b.byNamespace[namespace] == 0 {
		delete(b.byNamespace, namespace)
	}
	return true
}
