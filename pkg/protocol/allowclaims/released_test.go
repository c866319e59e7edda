package allowclaims

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAReleasedClassKeepsItsRule(t *testing.T) {
	class := parse[*resourceapi.DeviceClass](t, string(samples.Read(t, "7d9ce34c/deviceclass.json")))

	rule := RuleOf("", []*resourceapi.DeviceClass{class})
	if rule.Choice != Labeled || rule.Driver != "gpu.apportion.dev" || rule.OwnNamespace != "apportion-system" {
		t.Errorf("got the choice %q of %q in namespace %q", rule.Choice, rule.Driver, rule.OwnNamespace)
	}
}
