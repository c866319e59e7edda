package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/gpumap/feed"
)

var (
	errBusy     = errors.New("too many what-ifs at once: try again in a moment")
	errInternal = errors.New("the plan failed because of a fault in the map: see its log")
)

func (s *server) postWhatIf(w http.ResponseWriter, r *http.Request, sees gpumap.Viewer) error {
	q, err := s.question(w, r)
	if err != nil {
		refuse(w, err)
		return nil
	}
	defer s.answers.Add(-1)
	if s.answers.Add(1) > maxAnswers {
		refuse(w, errBusy)
		return nil
	}
	answer, err := s.whatIf(r.Context(), q, sees)
	if err != nil {
		refuse(w, err)
		return nil
	}
	return json.NewEncoder(w).Encode(answer)
}

func refuse(w http.ResponseWriter, err error) {
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	text, code := gpumap.Shortened(err.Error()), http.StatusBadRequest
	switch {
	case tooLarge:
		text, code = "the manifests are larger than 1 MiB", http.StatusRequestEntityTooLarge
	case errors.Is(err, errBusy), errors.Is(err, errManySearches):
		w.Header().Set("Retry-After", "1")
		code = http.StatusTooManyRequests
	case errors.Is(err, feed.ErrForbidden):
		code = http.StatusForbidden
	case errors.Is(err, feed.ErrNotPending):
		code = http.StatusNotFound
	case errors.Is(err, errSlowSearch), errors.Is(err, feed.ErrMemory), errors.Is(err, gpumap.ErrTooLarge):
		code = http.StatusServiceUnavailable
	case errors.Is(err, context.DeadlineExceeded):
		text, code = "the plan takes too long: use apportion simulate --cluster", http.StatusServiceUnavailable
	case errors.Is(err, context.Canceled):
		text, code = "the map is stopping: try again", http.StatusServiceUnavailable
	case errors.Is(err, errInternal):
		code = http.StatusInternalServerError
	}
	http.Error(w, text, code)
}

func (s *server) question(w http.ResponseWriter, r *http.Request) (feed.Question, error) {
	if !s.questions.Allow() {
		return feed.Question{}, errBusy
	}
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxManifestBytes))
	query := r.URL.Query()
	return feed.Question{Manifests: text, Namespace: cmp.Or(query.Get("namespace"), "default"), Drain: query["drain"]}, err
}

// whatIf returns in time even if the source is in a step that cannot be interrupted. The next
// what-if can start only once that has ended.
func (s *server) whatIf(ctx context.Context, q feed.Question, sees gpumap.Viewer) (*gpumap.WhatIf, error) {
	if !s.planning.TryLock() {
		return nil, errBusy
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	var answer *gpumap.WhatIf
	err, done := errInternal, make(chan struct{})
	go func() {
		defer close(done)
		defer s.planning.Unlock()
		defer func() { // As net/http does for a handler: one viewer's input must not end the map.
			if problem := recover(); problem != nil {
				klog.FromContext(ctx).Error(fmt.Errorf("%v", problem), "A what-if panicked", "stack", string(debug.Stack()))
			}
		}()
		answer, err = s.source.WhatIf(ctx, q, sees)
	}()
	select {
	case <-done:
		return answer, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
