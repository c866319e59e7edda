package fit

import (
	"fmt"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func TestAFullCacheIsEmptied(t *testing.T) {
	c := NewCache()
	for i := range 3 * cachedExpressions {
		c.expression(fmt.Sprint(i))
	}
	if len(c.expressions) > cachedExpressions {
		t.Errorf("%d expressions", len(c.expressions))
	}
	c.results.Store(cachedResults)
	of := c.Content("gpu.example.com", &resourceapi.Device{Name: "d"})
	f := c.Filter(nil, nil, nil, AsSpelled, nil)
	judge := func(f *Filter) *Verdict {
		v, err := f.Judge(t.Context(), of)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	before := judge(f)
	if again := judge(f); again != before {
		t.Error("a verdict is not remembered")
	}
	c.results.Store(cachedResults)
	judge(c.Filter(nil, []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: "true"}}}, nil, AsSpelled, nil))
	if again := judge(f); again == before {
		t.Error("a full cache remembers everything")
	}
}
