package controller

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

func TestTheInitializerIsShownTheDeviceTaintRules(t *testing.T) {
	b := newBench(t)
	b.must(b.api.Tracker().Add(parse[resourceapi.DeviceTaintRule](b, "metadata: {name: burn-in}")))
	b.until(func() bool {
		objects, err := b.cache.Objects()
		b.must(err)
		return len(objects.TaintRules) > 0
	})

	for _, reader := range []nodeReader{allNodes{b.cache}, idleNodes{client: b.api}} {
		in, err := reader.read(b.ctx, nil)
		if err != nil || len(in.TaintRules) != 1 {
			t.Errorf("%T: got the rules %v and the error %v, want one rule", reader, in.TaintRules, err)
		}
	}
}

func TestAClusterMayLackDeviceTaintRulesButNotHideThem(t *testing.T) {
	b := newBench(t)
	rules := resourceapi.Resource("devicetaintrules")

	for _, test := range []struct {
		answer error
		fails  bool
	}{
		{answer: apierrors.NewNotFound(rules, "")},
		{answer: apierrors.NewForbidden(rules, "", nil), fails: true},
	} {
		b.api.PrependReactor("list", rules.Resource, func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, test.answer })
		if _, err := (idleNodes{client: b.api}).read(b.ctx, nil); (err != nil) != test.fails {
			t.Errorf("after the answer %q, the error is %v", test.answer, err)
		}
	}
}
