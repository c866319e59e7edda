package provision

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"apportion.dev/apportion/pkg/protocol/stored"
)

// The limits keep a record below the MiB of a ConfigMap, also with the longest names.
const (
	recordVersion = 1
	maxSuspects   = 800
	maxOfferings  = 400
	maxLaunches   = 400
	maxLaunchPods = 2
)

// record is what must survive a restart and is not on a NodeClaim, because that may be gone by then.
type record struct {
	stored.Header
	Offerings []offeringPause `json:"offerings,omitempty"`
	Workloads []suspect       `json:"workloads,omitempty"`
	Launches  []launchRecord  `json:"launches,omitempty"`
}

type offeringPause struct {
	storedOffering
	pause
}

type storedOffering struct {
	Pool         string `json:"pool"`
	InstanceType string `json:"instanceType"`
	Zone         string `json:"zone,omitempty"`
	CapacityType string `json:"capacityType,omitempty"`
}

func (o storedOffering) key() offeringKey {
	return offeringKey{o.Pool, o.InstanceType, o.Zone, o.CapacityType}
}

func (k offeringKey) stored() storedOffering {
	return storedOffering{k.pool, k.instanceType, k.zone, k.capacityType}
}

// Record returns the pauses and the launches under way as JSON of at most a MiB. The caller stores
// it whenever it changes, before it takes steps, where nobody else can write it.
func (p *Provisioner) Record() ([]byte, error) {
	r := record{Version: recordVersion}
	for key, pause := range p.pauses.offerings {
		r.Offerings = append(r.Offerings, offeringPause{key.stored(), pause})
	}
	slices.SortFunc(r.Offerings, func(a, b offeringPause) int {
		return cmp.Or(b.Until.Compare(a.Until), cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.InstanceType, b.InstanceType),
			cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.CapacityType, b.CapacityType))
	})
	r.Offerings = r.Offerings[:min(len(r.Offerings), maxOfferings)]
	for _, s := range p.pauses.suspects {
		r.Workloads = append(r.Workloads, *s)
	}
	names := slices.Sorted(maps.Keys(p.reserved))
	for _, name := range names[:min(len(names), maxLaunches)] {
		l := p.reserved[name].launchRecord
		l.Pods = slices.CompactFunc(slices.Clone(l.Pods), identity.sameOwner)
		l.Pods = l.Pods[:min(len(l.Pods), maxLaunchPods)]
		r.Launches = append(r.Launches, l)
	}
	data, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode the pauses: %w", err)
	}
	return data, nil
}

// Restore gives a new Provisioner what [Provisioner.Record] returned, perhaps under another clock. The
// first call of Follow then needs all pods of the cluster. It returns an error, and changes nothing,
// if the record is damaged or of a newer version.
func (p *Provisioner) Restore(now time.Time, data []byte) error {
	var r record
	if err := stored.Unmarshal(data, recordVersion, &r); err != nil {
		return fmt.Errorf("decode the pauses: %w", err)
	}
	for _, o := range r.Offerings {
		p.pauses.offerings[o.key()] = o.seenAt(now)
	}
	for _, s := range r.Workloads[:min(len(r.Workloads), maxSuspects)] {
		s.pause = s.seenAt(now)
		p.pauses.suspects = append(p.pauses.suspects, &s)
	}
	for _, l := range r.Launches {
		if l.Since.After(now) {
			l.Since = now
		}
		if now.Sub(l.Since) < forgetAfter {
			p.reserved[l.Name] = &launch{launchRecord: l}
		}
	}
	return nil
}

// seenAt keeps a pause from lasting longer than it was meant to if its writer's clock was ahead.
func (p pause) seenAt(now time.Time) pause {
	length := min(p.Until.Sub(p.Since), longestPause)
	if p.Since.After(now) {
		p.Since = now
	}
	p.Until = p.Since.Add(length)
	return p
}
