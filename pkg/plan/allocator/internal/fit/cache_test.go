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
	before := f.Judge(of)
	if again := f.Judge(of); again != before {
		t.Error("a verdict is not remembered")
	}
	c.results.Store(cachedResults)
	c.Filter(nil, []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: "true"}}}, nil, AsSpelled, nil).Judge(of)
	if again := f.Judge(of); again == before {
		t.Error("a full cache remembers everything")
	}
}
