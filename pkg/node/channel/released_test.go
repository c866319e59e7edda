package channel

import (
	"encoding/json"
	"os"
	"testing"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedSpecLoadsWhole(t *testing.T) {
	const claim = "acc6c213-8cdb-4628-898d-21f374055a18"
	sample := samples.Read(t, "853ff05/channel-spec.json")
	r := newRig(t)
	r.BootID = "f5b4b86e-f5a8-4141-8213-983378b01d3f"
	r.must(os.WriteFile(r.DriverDir+"/nvlink.apportion.dev-claim_"+claim+".json", sample, 0o600))

	_, err := r.load()
	r.must(err)

	var spec struct{ Annotations map[string]string }
	r.must(json.Unmarshal(sample, &spec))
	samples.Whole(t, []byte(spec.Annotations["nvlink.apportion.dev/claim"]), r.prepared[claim])
}
