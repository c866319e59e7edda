package ledger

import (
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// layout is the devices of a pool, with those that are withdrawn, and without what claims hold. Pools
// that differ only in names share one.
type layout struct {
	driver  string
	devices []device
	byName  map[relativeName]int32
	// totals are the amounts of its resources, and units is the number of its physical devices.
	totals []float64
	units  float64
	// offers are made when they are first needed.
	offers map[*subrequest][]Offer
}

type layoutKey struct {
	driver   string
	likeness uint64
}

type device struct {
	deviceType *deviceType
	name       relativeName
	number     int32
	// counters is the first resource of its counter set. own is the resource of the device itself, which
	// those of its capacities follow.
	counters, own int32
}

// relativeName is a device's name as the position of the counter set whose name it starts with, and
// the rest. The position is -1 if there is none.
type relativeName struct {
	set  int
	rest string
}

func relative(name string, sets []string) relativeName {
	for i, set := range sets {
		if rest, starts := strings.CutPrefix(name, set); starts && (rest == "" || rest[0] == '-') {
			return relativeName{i, rest}
		}
	}
	return relativeName{-1, name}
}

func (p *pool) find(name string) *device {
	if i, found := p.layout.byName[relative(name, p.sets)]; found {
		return &p.devices[i]
	}
	return nil
}

// pool reads one pool of a node. It restores the withdrawn devices only if no pool like it was read.
func (b *Reader) pool(node string, published []*resourceapi.ResourceSlice, claims []*resourceapi.ResourceClaim) *pool {
	p := &pool{name: published[0].Spec.Pool.Name}
	for _, slice := range published {
		for _, set := range slice.Spec.SharedCounters {
			p.sets = append(p.sets, set.Name)
		}
	}
	// A layout is shared by the hash of what a pool publishes. That hash ignores taints and needs counter
	// sets to tell GPUs apart, so a pool with a taint or without sets gets a layout of its own.
	key, ordinary := layoutKey{driver: published[0].Spec.Driver}, len(p.sets) > 0 && !tainted(published)
	if ordinary {
		key.likeness, ordinary = b.restorer.Likeness(published)
	}
	if p.layout = b.layouts[key]; ordinary && p.layout != nil {
		return p
	}
	full := b.restored(node, key.driver, p.name)
	p.layout = b.newLayout(full, p.sets)
	// Less is restored where claims hold a device that is not published.
	if ordinary && !tainted(full) && !b.trial.Changed(node) && publishes(published, claims) {
		b.layouts[key] = p.layout
	}
	return p
}

func (b *Reader) restored(node, driver, name string) []*resourceapi.ResourceSlice {
	all, _ := b.trial.Slices(node)
	for _, pool := range deviceset.Pools(all) {
		if pool[0].Spec.Driver == driver && pool[0].Spec.Pool.Name == name {
			return pool
		}
	}
	return nil
}

func tainted(pool []*resourceapi.ResourceSlice) bool {
	for _, slice := range pool {
		for i := range slice.Spec.Devices {
			if len(slice.Spec.Devices[i].Taints) > 0 {
				return true
			}
		}
	}
	return false
}

// publishes says whether a pool has all of its devices that claims hold.
func publishes(pool []*resourceapi.ResourceSlice, claims []*resourceapi.ResourceClaim) bool {
	devices := devicesByName(pool)
	for _, claim := range claims {
		for _, result := range claim.Status.Allocation.Devices.Results {
			if result.Driver == pool[0].Spec.Driver && result.Pool == pool[0].Spec.Pool.Name && devices[result.Device] == nil {
				return false
			}
		}
	}
	return true
}

func devicesByName(pool []*resourceapi.ResourceSlice) map[string]*resourceapi.Device {
	devices := map[string]*resourceapi.Device{}
	for _, slice := range pool {
		for i := range slice.Spec.Devices {
			devices[slice.Spec.Devices[i].Name] = &slice.Spec.Devices[i]
		}
	}
	return devices
}

// published returns a device with its own names and attributes, nil if the node lacks it.
func (n *Node) published(p *pool, d *device) *resourceapi.Device {
	if p.byName == nil {
		p.byName = devicesByName(n.reader.restored(n.Name, p.driver, p.name))
	}
	if d.name.set < 0 {
		return p.byName[d.name.rest]
	}
	return p.byName[p.sets[d.name.set]+d.name.rest]
}

// counterSet is a counter set while its pool is read.
type counterSet struct {
	counters map[string]resourceapi.Counter
	// names are in the order of their resources, which start at first.
	names []string
	first int32
	hash  uint64
}

func (b *Reader) newLayout(pool []*resourceapi.ResourceSlice, setNames []string) *layout {
	l := &layout{byName: map[relativeName]int32{}, offers: map[*subrequest][]Offer{}}
	sets := map[string]*counterSet{}
	for _, slice := range pool {
		l.driver = slice.Spec.Driver
		for _, published := range slice.Spec.SharedCounters {
			set := &counterSet{counters: maps.Clone(published.Counters), first: int32(len(l.totals))}
			delete(set.counters, devicemodel.CounterChecksum)
			set.names, set.hash = slices.Sorted(maps.Keys(set.counters)), b.hashCounters(set.counters)
			for _, name := range set.names {
				l.totals = append(l.totals, number(set.counters[name].Value))
			}
			sets[published.Name], l.units = set, l.units+1
		}
	}
	for _, slice := range pool {
		for i := range slice.Spec.Devices {
			api := &slice.Spec.Devices[i]
			var set *counterSet
			if len(api.ConsumesCounters) > 0 {
				set = sets[api.ConsumesCounters[0].CounterSet]
			}
			if set == nil {
				set, l.units = &counterSet{}, l.units+1
			}
			d := device{
				deviceType: b.deviceTypeOf(slice.Spec.Driver, api, set), name: relative(api.Name, setNames),
				number: int32(len(l.devices)), counters: set.first, own: int32(len(l.totals)),
			}
			l.devices, l.totals, l.byName[d.name] = append(l.devices, d), append(l.totals, d.deviceType.totals...), d.number
		}
	}
	return l
}
