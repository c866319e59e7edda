package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"apportion.dev/apportion/pkg/plan/preempt/controller"
)

// preemptionOptions are the flags of preemption.
type preemptionOptions struct {
	enabled bool
	controller.Options
}

func (p *preemptionOptions) addFlags(flags *pflag.FlagSet) {
	flags.BoolVar(&p.enabled, "preemption", false, "Evict pods of lower priority to free GPUs for a pending pod. Experimental.")
	flags.BoolVar(&p.DryRun, "preemption-dry-run", false, "Report in Events and metrics which pods --preemption would evict, without evicting them.")
	flags.IntVar(&p.EvictionsPerMinute, "preemption-evictions-per-minute", 60, "Limit on the average number of evictions per minute. The same number of evictions may happen in one burst.")
	flags.DurationVar(&p.Delay, "preemption-delay", time.Second, "How long a pod is unschedulable before pods are evicted for it.")
	flags.BoolVar(&p.NodeClaims, "preemption-nodeclaims", false, "Read the provisioner's NodeClaims, and skip preemption for pods that are getting a new node.")
}

func (p *preemptionOptions) validate() error {
	switch {
	case p.EvictionsPerMinute < 1:
		return fmt.Errorf("--preemption-evictions-per-minute is %d; give at least 1, or --preemption-dry-run to evict nothing", p.EvictionsPerMinute)
	case p.Delay < 0:
		return fmt.Errorf("--preemption-delay is %s; give 0s or more", p.Delay)
	case p.DryRun && !p.enabled:
		return errors.New("--preemption-dry-run needs --preemption")
	}
	return nil
}

// addTo adds preemption to a manager if it is turned on.
func (p *preemptionOptions) addTo(m manager.Manager) error {
	if !p.enabled {
		return nil
	}
	return controller.Add(m, p.Options)
}
