package overrun

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"apportion.dev/apportion/pkg/util/display"
)

// Overrun is containers that use more of one device than all their shares have together. Mostly
// it is one container and one share.
type Overrun struct {
	Shares []Hold
	// Users are sorted by how much more each uses than its own shares have, the most first.
	Users []User
}

// User is a container with the bytes that it uses of a device.
type User struct {
	Container
	Bytes int64
}

// Used is the memory of all users, in bytes.
func (o Overrun) Used() (bytes int64) {
	for _, u := range o.Users {
		bytes += u.Bytes
	}
	return bytes
}

// Allowed is the memory of all shares, in bytes.
func (o Overrun) Allowed() (bytes int64) {
	for _, share := range o.Shares {
		bytes += share.Bytes
	}
	return bytes
}

// Excess is the memory that the users have beyond the shares, in bytes.
func (o Overrun) Excess() int64 { return o.Used() - o.Allowed() }

// String says who uses how much, for a condition or an Event. It names three containers at most.
func (o Overrun) String() string {
	var names []string
	for _, u := range o.Users {
		names = append(names, fmt.Sprintf("container %s of pod %s uses %dMi", u.Name, u.Pod.Name, mebibytes(u.Bytes)))
	}
	text, shares := display.Some(names, 3), "the share has"
	if len(o.Users) > 1 {
		text += fmt.Sprintf(", together %dMi", mebibytes(o.Used()))
	}
	if len(o.Shares) > 1 {
		shares = fmt.Sprintf("%d shares have", len(o.Shares))
	}
	return fmt.Sprintf("%s, but %s %dMi", text, shares, o.Allowed()>>20)
}

// mebibytes rounds up, so that an overrun never reads as equal to its share.
func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// sharesOf are the shares of the overrun that a container has.
func (o Overrun) sharesOf(c Container) []Hold {
	return slices.DeleteFunc(slices.Clone(o.Shares), func(h Hold) bool { return !slices.Contains(h.Containers, c) })
}

// excessOf is how much more a user has than its own shares. It is negative for one that would fit if
// it had them to itself.
func (o Overrun) excessOf(u User) int64 {
	return u.Bytes - Overrun{Shares: o.sharesOf(u.Container)}.Allowed()
}

// find returns the overruns among the holds of one device, given the bytes that containers use of it
// by their IDs.
//
// A container can have several shares and a share several containers, and NVML does not say which
// memory belongs to which share. So each container's memory is placed in its shares in the best
// possible way (a maximum flow). A container overruns if some of its memory finds no place, or if it
// fills a share that such a container needs and has no room elsewhere.
func find(holds []Hold, used map[string]int64) []Overrun {
	p := newPlacement(holds, used)
	for _, u := range p.users {
		for moved := u.left; moved > 0 && u.left > 0; {
			moved = u.place(u.left, map[*bin]bool{})
		}
	}
	// crowded has the overrun of each full share that memory without a place could be in.
	crowded := map[*bin]*group{}
	for _, u := range p.users {
		if u.left > 0 {
			(&group{}).spread(u, crowded)
		}
	}
	return slices.DeleteFunc(p.overruns(crowded), Overrun.isUpToNVML)
}

// isUpToNVML reports whether NVML's limit alone keeps the overrun's one container to its shares. That
// limit counts differently from the lists of processes, and it has the last word.
func (o Overrun) isUpToNVML() bool {
	for _, share := range o.Shares {
		if !share.Limited {
			return false
		}
	}
	return len(o.Users) == 1
}

// placement is how the memory of containers is divided among their shares.
type placement struct {
	bins  []*bin
	users []*item
}

// bin is a share, with the bytes that are placed in it by container.
type bin struct {
	Hold
	free   int64
	users  []*item
	placed map[*item]int64
}

// item is a container, with the bytes that have no place yet.
type item struct {
	User
	left  int64
	bins  []*bin
	group *group
}

// newPlacement has nothing placed. It leaves out containers that use nothing, or may use anything.
func newPlacement(holds []Hold, used map[string]int64) placement {
	used = maps.Clone(used)
	for _, h := range holds {
		for _, c := range h.Containers {
			if !h.watched() {
				delete(used, c.ID)
			}
		}
	}
	var p placement
	items := map[string]*item{}
	for _, h := range holds {
		b := &bin{Hold: h, free: h.Bytes, placed: map[*item]int64{}}
		p.bins = append(p.bins, b)
		for _, c := range h.Containers {
			if used[c.ID] <= 0 {
				continue
			}
			if items[c.ID] == nil {
				items[c.ID] = &item{User: User{c, used[c.ID]}, left: used[c.ID]}
				p.users = append(p.users, items[c.ID])
			}
			items[c.ID].bins, b.users = append(items[c.ID].bins, b), append(b.users, items[c.ID])
		}
	}
	return p
}

// place puts at most so many of a container's bytes into one of its shares, and returns how many.
// To make room it moves other containers' bytes to their other shares.
func (u *item) place(bytes int64, tried map[*bin]bool) int64 {
	for _, b := range u.bins {
		if tried[b] {
			continue
		}
		tried[b] = true
		b.makeRoom(bytes, tried)
		if moved := min(bytes, b.free); moved > 0 {
			b.free, b.placed[u], u.left = b.free-moved, b.placed[u]+moved, u.left-moved
			return moved
		}
	}
	return 0
}

// makeRoom moves at most so many bytes out of a share that is full.
func (b *bin) makeRoom(bytes int64, tried map[*bin]bool) {
	for _, other := range b.users {
		if b.free == 0 && b.placed[other] > 0 {
			moved := other.place(min(bytes, b.placed[other]), tried)
			b.free, b.placed[other], other.left = moved, b.placed[other]-moved, other.left+moved
		}
	}
}

// group is the containers and shares of one overrun. Groups that meet in a share are merged.
type group struct{ mergedInto *group }

func (g *group) root() *group {
	for g.mergedInto != nil {
		g = g.mergedInto
	}
	return g
}

// spread adds a container to the group, with its shares and whoever fills them.
func (g *group) spread(u *item, crowded map[*bin]*group) {
	if u.group != nil {
		return
	}
	u.group = g
	for _, b := range u.bins {
		if met := crowded[b]; met != nil {
			if met.root() != g {
				met.root().mergedInto = g
			}
			continue
		}
		crowded[b] = g
		for _, other := range b.users {
			if b.placed[other] > 0 {
				g.spread(other, crowded)
			}
		}
	}
}

// overruns returns the groups in the order of their first shares.
func (p placement) overruns(crowded map[*bin]*group) []Overrun {
	var overruns []Overrun
	index := map[*group]int{}
	for _, b := range p.bins {
		if crowded[b] == nil {
			continue
		}
		g := crowded[b].root()
		if _, known := index[g]; !known {
			index[g], overruns = len(overruns), append(overruns, Overrun{})
		}
		overruns[index[g]].Shares = append(overruns[index[g]].Shares, b.Hold)
	}
	for _, u := range p.users {
		if u.group != nil {
			o := &overruns[index[u.group.root()]]
			o.Users = append(o.Users, u.User)
		}
	}
	for _, o := range overruns {
		slices.SortStableFunc(o.Users, func(a, b User) int { return cmp.Compare(o.excessOf(b), o.excessOf(a)) })
	}
	return overruns
}
