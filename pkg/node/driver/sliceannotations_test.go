package driver

import (
	"slices"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/withdrawn"
)

// restoredProfiles are the profiles that a reader of the slices knows the node to offer.
func (r *rig) restoredProfiles() string {
	full, assumed := withdrawn.New(nil).Restore(r.slicePointers())
	var profiles []string
	for _, slice := range full {
		for _, d := range slice.Spec.Devices {
			if profile := d.Attributes["profile"].StringValue; profile != nil && !assumed {
				profiles = append(profiles, *profile)
			}
		}
	}
	return strings.Join(slices.Compact(profiles), " ")
}

func TestAFullNodeSaysWhichPartitionsItWouldOffer(t *testing.T) {
	r := newRigConfigured(t, nil, func(c *Config) { c.Policy.Profiles = []string{"3g.40gb"} }, "h100-sxm5-80gb")
	r.mustPrepare(r.claimOf("whole", r.published(3)[2].Name, "81559Mi"))
	r.published(1)
	if got := r.restoredProfiles(); got != "3g.40gb" {
		t.Errorf("the profiles are %q", got)
	}

	// The published devices stay the same.
	r.stop()
	r.config.Policy.Profiles = []string{"2g.20gb", "7g.80gb"}
	r.start()
	r.eventually("the new profiles are known", func() bool { return r.restoredProfiles() == "2g.20gb 7g.80gb" })

	r.stop()
	r.config.Policy.NoPartitions = true
	r.start()
	r.eventually("no annotation is left", func() bool {
		all := r.sliceObjects()
		return len(all) == 1 && !slices.ContainsFunc(all, func(s resourceapi.ResourceSlice) bool { return len(s.Annotations) > 0 })
	})
}
