package bruteforce

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/plantest"
)

// wantedTraits says how many of 1,000 generated clusters must have each trait: at most half of how
// many do.
var wantedTraits = map[string]int{
	"fits already": 20, "no eviction": 150, "no move": 300, "a move, but no eviction": 4, "terminating pods make the room": 15,
	"the pending pod uses a shared claim": 4,

	"eviction": 280, "eviction of several pods": 70, "eviction of four pods or more": 4, "eviction of a negative priority": 140,
	"eviction for a whole GPU": 50, "eviction for several GPUs": 20, "eviction for nvidia.com/gpu": 40, "eviction for a share": 30,
	"eviction for a partition": 50, "eviction for a withdrawn partition": 60, "eviction for firstAvailable": 15, "eviction for two requests": 20,
	"eviction for admin access": 4, "eviction for a share of any partition": 10, "eviction for a share with compute": 4,
	"eviction of a whole GPU": 30, "eviction of several GPUs": 4, "eviction of nvidia.com/gpu": 25, "eviction of a share": 100,
	"eviction of a partition": 80, "eviction of no GPU": 20, "eviction of a shared claim's pods": 4,
	"eviction on a node with some profiles": 30, "eviction on a node with profiles changed": 15, "eviction on a node with replicas": 10,
	"eviction on a node with a tainted GPU": 10, "eviction on a node with no shares": 10,

	"move": 120, "move of several pods": 20, "move for a whole GPU": 25, "move for nvidia.com/gpu": 20, "move for a share": 10,
	"move for a partition": 25, "move of a whole GPU": 4, "move of a share": 50, "move of a partition": 40, "move of no GPU": 15,

	"budgets decide": 35, "CPU requests decide": 60, "memory requests decide": 25, "taints decide": 4, "node selectors decide": 10,
	"host ports decide": 2, "anti-affinities decide": 25, "affinities decide": 4, "spread constraints decide": 2, "start times decide": 40,
	"unmovable pods decide": 4, "preemption policies decide": 4, "equal priorities decide": 20,
}

// traits say what a cluster puts to the test.
func (t truth) traits() []string {
	w, pending := t.settled, t.settled.pod(urgent)
	has := map[string]bool{
		"fits already":                        t.fits,
		"no eviction":                         !t.fits && t.evict == nil,
		"no move":                             !t.fits && t.move == nil,
		"a move, but no eviction":             t.evict == nil && t.move != nil,
		"terminating pods make the room":      t.evict != nil && len(t.evict.pods) == 0,
		"the pending pod uses a shared claim": pending.sharedClaim != "",
	}
	for name, c := range map[string]*choice{eviction.name: t.evict, move.name: t.move} {
		if c == nil || len(c.pods) == 0 {
			continue
		}
		has[name], has[name+" for "+pending.kind] = true, true
		has[name+" of several pods"], has[name+" of four pods or more"] = len(c.pods) > 1, len(c.pods) > 3
		for _, p := range c.pods {
			has[name+" of "+p.kind] = true
		}
		for _, note := range c.node.notes {
			has[name+" on a node with "+note] = true
		}
	}
	if c := t.evict; c != nil && len(c.pods) > 0 {
		has["eviction of a negative priority"] = c.cost().highest < 0
		has["eviction of a shared claim's pods"] = len(slices.DeleteFunc(slices.Clone(c.pods), func(p pod) bool { return p.sharedClaim == "" })) > 1
		has["eviction for a withdrawn partition"] = w.isWithdrawn(*c)
	}
	if !t.fits {
		for rule, relax := range rules {
			has[rule+" decide"] = t.dependsOn(relax)
		}
	}
	return those(has)
}

// isWithdrawn says whether the pending pod gets a device that its node does not publish now.
func (w *world) isWithdrawn(c choice) bool {
	devices := w.without(c.pods...).placing(urgent, c.node, nil).cluster.Devices(urgent)
	for _, slice := range w.cluster.Input().Slices {
		for _, d := range slice.Spec.Devices {
			devices = slices.DeleteFunc(devices, func(name string) bool { return name == d.Name && slice.Spec.Pool.Name == c.node.name })
		}
	}
	return len(devices) > 0
}

// rules have a function that takes each out of the model, for one pod or for all.
var rules = map[string]func(*world, *pod){
	"budgets":             func(w *world, _ *pod) { w.budgets = []plantest.Budget{} },
	"CPU requests":        func(_ *world, p *pod) { p.cpu = 0 },
	"memory requests":     func(_ *world, p *pod) { p.memory = 0 },
	"taints":              func(_ *world, p *pod) { p.tolerates = true },
	"node selectors":      func(_ *world, p *pod) { p.zone = "" },
	"host ports":          func(_ *world, p *pod) { p.port = false },
	"anti-affinities":     func(_ *world, p *pod) { p.avoids = term{} },
	"affinities":          func(_ *world, p *pod) { p.needs = term{} },
	"spread constraints":  func(_ *world, p *pod) { p.spreads = false },
	"start times":         func(_ *world, p *pod) { p.age = 0 },
	"unmovable pods":      func(_ *world, p *pod) { p.owner, p.annotation = "", "" },
	"preemption policies": func(_ *world, p *pod) { p.neverPreempts = false },
	"equal priorities": func(_ *world, p *pod) {
		if p.name == urgent {
			p.priority++
		}
	},
}

// dependsOn says whether the best eviction is another without a rule, or a cheaper move possible.
func (t truth) dependsOn(relax func(*world, *pod)) bool {
	w := t.settled.clone()
	for i := range w.pods {
		relax(w, &w.pods[i])
	}
	same := func(a, b *choice) bool {
		return a == nil && b == nil || a != nil && b != nil && a.String() == b.String()
	}
	return !same(t.evict, eviction.best(w)) || t.move != nil && !same(t.move, move.best(w))
}
