package gpumap

import (
	"cmp"
	"slices"
)

// TotalsOf sums up a map.
func TotalsOf(m *Map) Totals {
	t := Totals{Pending: len(m.Pending)}
	namespaces, products := sums{}, sums{}
	for _, n := range m.Nodes {
		for i := range n.GPUs {
			g := &n.GPUs[i]
			one := Sum{GPUs: 1, Parts: g.Parts}
			for j := range g.Holds {
				h := &g.Holds[j]
				if sum := namespaces.of(h.Namespace); g.State != Broken {
					idle := m.Usage[g.UUID].idlePart(g, h)
					sum.add(Sum{Used: h.Size, Idle: idle})
					one.Idle += idle
				}
			}
			t.add(one)
			products.of(g.Product).add(one)
		}
	}
	t.Sum, t.Namespaces, t.Products = t.rounded(), namespaces.list(), products.list()
	return t
}

func (s *Sum) add(o Sum) {
	s.GPUs, s.Idle = s.GPUs+o.GPUs, s.Idle+o.Idle
	s.Parts = Parts{s.Used + o.Used, s.Free + o.Free, s.Fragmented + o.Fragmented, s.Blocked + o.Blocked, s.Broken + o.Broken}
}

func (s Sum) rounded() Sum {
	s.Parts, s.Idle = Parts{rounded(s.Used), rounded(s.Free), rounded(s.Fragmented), rounded(s.Blocked), s.Broken}, rounded(s.Idle)
	return s
}

type sums map[string]*Sum

func (all sums) of(name string) *Sum {
	if all[name] == nil {
		all[name] = &Sum{Name: name}
	}
	return all[name]
}

// list returns the sums, highest use first.
func (all sums) list() []Sum {
	list := []Sum{}
	for _, s := range all {
		list = append(list, s.rounded())
	}
	slices.SortFunc(list, func(a, b Sum) int { return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Name, b.Name)) })
	return list
}
