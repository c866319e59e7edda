package provision_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// launches plans again and again. fail says what becomes of each NodeClaim; unless it is added to the
// cluster, it is gone by the next plan.
func (c *cloud) launches(times int, fail func(*provision.Provisioner, *karpenterv1.NodeClaim)) (got []string) {
	c.Helper()
	provisioner := provision.New(c.options)
	for range times {
		steps, err := provisioner.Plan(c.Context(), new(c.Cluster))
		if err != nil {
			c.Fatal(err)
		}
		for _, step := range steps {
			provisioner.Done(step)
			c.events = append(c.events, fmt.Sprint(step.Event.Reason, ": ", step.Event.Message))
			if step.Create != nil {
				got = append(got, required(step.Create, typeKey)+", "+required(step.Create, simulate.CapacityTypeLabel))
				fail(provisioner, step.Create)
			}
		}
	}
	return got
}

func TestWithoutSpotCapacityTheSameTypeIsTriedOnDemand(t *testing.T) {
	c := newCloud(t, ec2Class, typeKey+" In g4dn.xlarge g6e.xlarge", simulate.CapacityTypeLabel+" In spot on-demand")
	c.addPod("")
	got := c.launches(3, func(*provision.Provisioner, *karpenterv1.NodeClaim) {})
	want := []string{"In g4dn.xlarge, In on-demand spot", "In g4dn.xlarge, In on-demand", "In g6e.xlarge, In on-demand spot"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAzuresLackOfCapacityIsNoBrokenMachine(t *testing.T) {
	const small, large = "Standard_NC4as_T4_v3", "Standard_NC8as_T4_v3"
	for message, want := range map[string]string{
		"Failed to register: ERROR CODE: ZonalAllocationFailed":        "LaunchFailed",
		"Failed to register: ERROR CODE: VMExtensionProvisioningError": "NodeNotReady",
	} {
		c := newCloud(t, "{group: karpenter.azure.com, kind: AKSNodeClass, name: gpu}", typeKey+" In "+small+" "+large, simulate.CapacityTypeLabel+" In on-demand")
		c.addPod("")
		got := c.launches(2, func(p *provision.Provisioner, claim *karpenterv1.NodeClaim) {
			claim.Labels[typeKey] = small
			claim.Status.Conditions = []metav1.Condition{{Type: karpenterv1.Launched, Status: metav1.ConditionTrue}}
			launched := c.Cluster
			launched.NodeClaims = []*karpenterv1.NodeClaim{claim}
			p.Follow(&launched)
			if names := p.Abandoned(nil); !slices.Equal(names, []string{claim.Name}) || len(p.Abandoned(launched.NodeClaims)) > 0 {
				t.Errorf("abandoned: %q, want %s once it is gone", names, claim.Name)
			}
			c.CloudErrors = map[string]string{claim.Name: message}
		})
		if !c.told(want, message) || len(got) != 2 || !strings.HasPrefix(got[1], "In "+large+",") {
			t.Errorf("launches %q and Events %q, want %s and then %s", got, c.events, want, large)
		}
	}
}
