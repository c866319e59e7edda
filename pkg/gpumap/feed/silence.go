package feed

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// askTime is the pause between two questions to the API server, and how long an answer may take.
const askTime = 5 * time.Second

// keepAsking notes when the API server last answered. The watches on a frozen one fail only a minute later.
func (f *Feed) keepAsking(ctx context.Context) {
	for answered := time.Now(); pause(ctx, askTime); {
		asking, stop := context.WithTimeout(ctx, askTime)
		_, err := f.options.Client.Discovery().ServerVersionWithContext(asking)
		stop()

		if err == nil || errors.As(err, new(*apierrors.StatusError)) {
			answered = time.Now()
			f.silentSince.Store(nil)
		} else {
			f.silentSince.Store(new(answered))
		}
	}
}

// staleSince is zero while the map is current.
func (f *Feed) staleSince() time.Time {
	if since := f.silentSince.Load(); since != nil {
		return *since
	}
	return f.cache.StaleSince()
}
