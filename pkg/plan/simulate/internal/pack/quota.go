package pack

import (
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
)

// unavailable says why a node claim cannot become an option, whatever its pods; empty if it can.
// Each node claim is charged for its first option.
func (p *Planner) unavailable(t *Target, o *newnodes.Option) string {
	if o.Offering.Unavailable {
		return "it is not available now"
	}
	if o.Foreign != "" {
		return o.Foreign
	}
	if quota := p.exceeded(t, o); quota != "" {
		return quota + " leaves no room for it"
	}
	return ""
}

// exceeded names a quota that has no room for a node claim to become an option, empty if all have.
func (p *Planner) exceeded(t *Target, o *newnodes.Option) string {
	for _, c := range o.Charges {
		spent := p.spent[c.Quota]
		for _, own := range t.charges {
			if own.Quota == c.Quota {
				spent -= own.Takes
			}
		}
		if spent+c.Takes > c.Limit+rounding {
			return c.Quota
		}
	}
	return ""
}

// recharge charges a node claim for what is now its first option.
func (p *Planner) recharge(t *Target) {
	for _, c := range t.charges {
		p.spent[c.Quota] -= c.Takes
	}
	t.charges = t.Options[0].Charges
	for _, c := range t.charges {
		p.spent[c.Quota] += c.Takes
	}
}
