package driver

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/node/mps"
)

// runMPS runs a supervisor of MPS with the chart's default, until the test ends or halt is called.
func (r *rig) runMPS() (halt func()) {
	supervisor, err := mps.NewSupervisor(mps.Options{Dir: r.config.MPSDir(), DriverRoot: r.machine.DriverRoot(), MultiUser: true})
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- supervisor.Run(ctx) }()
	halt = sync.OnceFunc(func() {
		stop()
		if err := <-ended; err != nil {
			r.t.Error(err)
		}
	})
	r.t.Cleanup(halt)
	r.eventually("the supervisor of MPS answers", func() bool {
		_, err := mps.New(filepath.Join(r.config.MPSDir(), mps.SocketName)).List(ctx)
		return err == nil
	})
	return halt
}

func TestAClaimSaysThatMPSServesOneUserAtATime(t *testing.T) {
	for version, want := range map[string]bool{"550.163.01": true, "580.95.05": false} {
		t.Run(version, func(t *testing.T) {
			r := newStoppedRig(t, nil, "l4")
			if err := r.machine.SetDriverVersion(version); err != nil {
				t.Fatal(err)
			}
			r.runMPS()
			r.start()
			if result := r.prepare(r.claimOf("part", r.published(1)[0].Name, "10Gi", "50"))["part"]; result.Error != "" {
				t.Fatal(result.Error)
			}
			var condition metav1.Condition
			r.eventually("the claim has the condition MPS", func() bool {
				claims, err := r.client.ResourceV1().ResourceClaims("").List(t.Context(), metav1.ListOptions{})
				if err != nil || len(claims.Items) == 0 || len(claims.Items[0].Status.Devices) == 0 {
					return false
				}
				conditions := claims.Items[0].Status.Devices[0].Conditions
				i := slices.IndexFunc(conditions, func(c metav1.Condition) bool { return c.Type == "MPS" })
				if i >= 0 {
					condition = conditions[i]
				}
				return i >= 0
			})
			if condition.Status != metav1.ConditionTrue || strings.Contains(condition.Message, "one user at a time") != want {
				t.Errorf("the condition is %+v", condition)
			}
			r.eventually("there is an Event just if MPS serves one user", func() bool {
				return r.hasEvent("MPSSingleUser", "claim-part", "runAsUser") == want
			})
		})
	}
}
