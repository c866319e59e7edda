package convert

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

func TestAQuotaKnowsTheSizeOfAProfilesClass(t *testing.T) {
	var c Converter
	c.DriverName = "gpu.apportion.dev"
	gpus := &resourceapi.DeviceClass{Name: c.DriverName, Annotations: map[string]string{gpurequest.SettingsAnnotation: "{}"}}
	for _, resource := range []string{"nvidia.com/mig-2g.20gb", "nvidia.com/mig-2g.20gb.shared", "nvidia.com/mig-1g.20gb.me"} {
		class := c.partitionClass(resource, nil)
		in, err := gpurequest.Find("", []*resourceapi.DeviceClass{gpus, &class})
		if err != nil || in.ProfileSize(resourceapi.DeviceSubRequest{DeviceClassName: class.Name}) != 20<<30 {
			t.Errorf("%s is not recognized (%v)", class.Spec.Selectors[0].CEL.Expression, err)
		}
	}
}
