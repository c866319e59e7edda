package health

import (
	"testing"
	"time"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

func TestAGPUThatIsLentAgainIsNotOnProbation(t *testing.T) {
	if r := Step(Record{GPU: "GPU-a", Trial: &Trial{}}, Facts{GPU: &inventory.GPU{UUID: "GPU-a", Lent: true}}, time.Now()); r.Trial != nil {
		t.Errorf("its record is %+v", r)
	}
}
