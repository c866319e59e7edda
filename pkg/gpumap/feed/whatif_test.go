package feed

import (
	"context"
	"errors"
	"strings"
	"testing"

	"k8s.io/client-go/kubernetes/fake"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestAnErrorOfThePlannerNamesNoOtherTenantsPod(t *testing.T) {
	failure := errors.New("place pod team/waits on new-1: it failed")
	tenant := func(namespace string) bool { return namespace == "own" }
	err := Run(t.Context(), Options{Client: fake.NewSimpleClientset()}, func(ctx context.Context, f *Feed) error {
		f.makePlan = func(context.Context, *simulate.Input, simulate.Options) (*simulate.Plan, error) { return nil, failure }
		if _, err := f.WhatIf(ctx, Question{}, gpumap.Everything); !errors.Is(err, failure) {
			t.Errorf("who may see all gets %v", err)
		}
		if _, err := f.WhatIf(ctx, Question{}, tenant); err == nil || strings.Contains(err.Error(), "waits") || strings.Contains(err.Error(), "team") {
			t.Errorf("a tenant gets %v", err)
		}
		if _, err := f.WhatIf(ctx, Question{Drain: []string{"none"}}, tenant); err == nil || !strings.Contains(err.Error(), `no node "none"`) {
			t.Errorf("a tenant's own mistake: %v", err)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
