package controller

import (
	"context"
	"slices"
	"testing"

	clienttesting "k8s.io/client-go/testing"
)

func TestTheLeaderLaunchesNodesAndLooksAfterKarpentersOwn(t *testing.T) {
	b := newBench(t)
	b.options.Now = nil
	leader := newController(b.options, b.api, b.untyped, b.recorder)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- leader.lead(ctx) }()

	b.until(func() bool {
		return slices.ContainsFunc(b.untyped.Actions(), func(action clienttesting.Action) bool { return action.Matches("create", "nodeclaims") })
	})
	b.until(func() bool {
		return slices.ContainsFunc(b.api.Actions(), func(action clienttesting.Action) bool {
			list, isList := action.(clienttesting.ListActionImpl)
			return isList && list.ListOptions.LabelSelector == uninitializedNodes
		})
	})

	stop()
	b.must(<-ended)
}
