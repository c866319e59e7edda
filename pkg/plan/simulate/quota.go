package simulate

// quotaCharge is how much of a limited quantity one node takes.
type quotaCharge struct {
	// quota names the limit, for people.
	quota        string
	takes, limit float64
}

// unavailable says why a node claim cannot become an option, whatever its pods; empty if it can.
// Each node claim is charged for its first option.
func (p *planner) unavailable(t *target, o *launchOption) string {
	if o.offering.Unavailable {
		return "it is not available now"
	}
	if o.foreign != "" {
		return o.foreign
	}
	if quota := p.exceeded(t, o); quota != "" {
		return quota + " leaves no room for it"
	}
	return ""
}

// exceeded names a quota that has no room for a node claim to become an option, empty if all have.
func (p *planner) exceeded(t *target, o *launchOption) string {
	for _, c := range o.charges {
		spent := p.spent[c.quota]
		for _, own := range t.charges {
			if own.quota == c.quota {
				spent -= own.takes
			}
		}
		if spent+c.takes > c.limit+rounding {
			return c.quota
		}
	}
	return ""
}

// recharge charges a node claim for what is now its first option.
func (p *planner) recharge(t *target) {
	for _, c := range t.charges {
		p.spent[c.quota] -= c.takes
	}
	t.charges = t.options[0].charges
	for _, c := range t.charges {
		p.spent[c.quota] += c.takes
	}
}
