// Package defrag plans moves of running pods that free whole GPUs or large partitions.
package defrag

import (
	"context"
	"errors"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// Make plans the moves.
func Make(context.Context, *simulate.Input, Options) (*Plan, error) {
	return nil, errors.ErrUnsupported
}
