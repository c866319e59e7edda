package bruteforce

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// maxGPUs is how many GPUs a cluster may have to be searched.
const maxGPUs = 6

// tenant is a pod with one device, without what tells it from others of its kind.
type tenant struct {
	asks    string
	cpu     int
	movable bool
	// device has the name that it would have on GPU 0, and memory is in bytes.
	device string
	memory int64
}

// content is a GPU with its tenants.
type content struct {
	id      int
	product string
	tenants []tenant
	cpu     int
	// without has the content after each tenant has left, and with the one after a tenant has come: nil
	// if it does not fit, or gets less than it had.
	without []*content
	with    map[tenant]*content
}

// contents knows each content once. What a newcomer gets on a GPU is for kube-scheduler's allocator to say.
type contents struct {
	t     testing.TB
	known map[string]*content
	asks  map[string]ask
	// empty has a cluster of one GPU for each product.
	empty map[string]*world
}

func newContents(t testing.TB) *contents {
	return &contents{t: t, known: map[string]*content{}, asks: map[string]ask{}, empty: map[string]*world{}}
}

func (all *contents) of(product string, tenants []tenant) *content {
	slices.SortFunc(tenants, func(a, b tenant) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	key := fmt.Sprint(product, tenants)
	if all.known[key] == nil {
		c := &content{id: len(all.known), product: product, tenants: tenants, without: make([]*content, len(tenants)), with: map[tenant]*content{}}
		for _, one := range tenants {
			c.cpu += one.cpu
		}
		all.known[key] = c
	}
	return all.known[key]
}

func (all *contents) tenant(w *world, p pod) tenant {
	const lengthOfGPU = len("gpu-00000000")
	asks := p.kind + p.detail
	all.asks[asks] = p.ask
	return tenant{asks, p.cpu, p.movable(), "gpu-00000000" + w.cluster.Devices(p.name)[0][lengthOfGPU:], w.memoryOf(p.name)}
}

func (all *contents) without(c *content, i int) *content {
	if c.without[i] == nil {
		c.without[i] = all.of(c.product, slices.Delete(slices.Clone(c.tenants), i, i+1))
	}
	return c.without[i]
}

func (all *contents) with(c *content, newcomer tenant) *content {
	newcomer.device = ""
	if next, known := c.with[newcomer]; known {
		return next
	}
	if all.empty[c.product] == nil {
		all.empty[c.product] = newWorld(all.t)
		all.empty[c.product].addNode(&node{name: "one", product: c.product, gpus: 1})
	}
	w := all.empty[c.product].clone()
	bind := func(name string, one tenant) bool {
		w.addPod(pod{name: name, ask: all.asks[one.asks]})
		return w.cluster.Bind(name, "one", func(_ int, d devicemodel.Device) bool { return one.device == "" || one.device == d.API.Name })
	}
	for i, one := range c.tenants {
		if !bind(fmt.Sprint("pod-", i), one) {
			all.t.Fatalf("the tenants %v do not fit on their GPU", c.tenants)
		}
	}
	c.with[newcomer] = nil
	if bind("new", newcomer) && w.memoryOf("new") >= newcomer.memory {
		placed := newcomer
		placed.device, placed.memory = w.cluster.Devices("new")[0], w.memoryOf("new")
		c.with[newcomer] = all.of(c.product, append(slices.Clone(c.tenants), placed))
	}
	return c.with[newcomer]
}

// layout is the contents of a cluster's GPUs, node by node.
type layout [maxGPUs]*content

// optimum finds the most GPUs that any sequence of moves frees in a cluster of equal-sized nodes.
type optimum struct {
	*contents
	nodes []*node
	// perNode is the number of a node's GPUs.
	perNode int
}

// best returns the most free GPUs, and the fewest moves to them. It visits every layout that can be
// reached, breadth first, until one is at the bound. Trading a free H100 for free L4s is no gain.
func (all *contents) best(w *world) (free, moves int) {
	o := optimum{all, w.nodes, w.nodes[0].gpus}
	start := o.layoutOf(w)
	free, memory := o.free(start)
	seen, bound := map[layout]bool{start: true}, o.bound(start)
	for level, depth := []layout{start}, 1; len(level) > 0 && free < bound; depth++ {
		var next []layout
		for _, from := range level {
			o.eachMove(from, func(to layout) {
				if seen[to] {
					return
				}
				seen[to], next = true, append(next, to)
				if count, gibibytes := o.free(to); count > free && gibibytes >= memory {
					free, moves = count, depth
				}
			})
		}
		level = next
	}
	return free, moves
}

// bound is a number of free GPUs that no layout exceeds. A GPU is whole, shared or partitioned, and has at
// most 80 GiB.
func (o optimum) bound(l layout) int {
	const most = 80 << 30
	gpus := l[:len(o.nodes)*o.perNode]
	left, bytes, pinned := len(gpus), map[string]int64{}, map[string]int{}
	for _, c := range gpus {
		for _, one := range c.tenants {
			bytes[o.asks[one.asks].kind] += one.memory
		}
		if slices.ContainsFunc(c.tenants, func(one tenant) bool { return !one.movable }) {
			pinned[o.asks[c.tenants[0].asks].kind]++
		}
	}
	for kind, sum := range bytes {
		left -= max(pinned[kind], int((sum+most-1)/most))
	}
	return left
}

func (o optimum) layoutOf(w *world) (l layout) {
	for i, n := range o.nodes {
		tenants := make([][]tenant, n.gpus)
		for _, p := range w.podsOn(n) {
			gpu := plantest.GPUOf(w.cluster.Devices(p.name)[0])
			tenants[gpu] = append(tenants[gpu], o.tenant(w, p))
		}
		for gpu := range tenants {
			l[i*o.perNode+gpu] = o.of(n.product, tenants[gpu])
		}
	}
	return o.sorted(l)
}

// sorted makes layouts equal that differ only in the order of a node's GPUs.
func (o optimum) sorted(l layout) layout {
	for i := range o.nodes {
		slices.SortFunc(l[i*o.perNode:(i+1)*o.perNode], func(a, b *content) int { return a.id - b.id })
	}
	return l
}

func (o optimum) free(l layout) (count, gibibytes int) {
	for _, c := range l[:len(o.nodes)*o.perNode] {
		if len(c.tenants) == 0 {
			count++
			gibibytes += map[string]int{plantest.H100: 80, plantest.L4: 24}[c.product]
		}
	}
	return count, gibibytes
}

// eachMove ends a pod and starts its replacement on a GPU, which may be its own, in every possible way.
func (o optimum) eachMove(l layout, visit func(layout)) {
	gpus := l[:len(o.nodes)*o.perNode]
	for from, c := range gpus {
		for i, one := range c.tenants {
			if !one.movable {
				continue
			}
			left := l
			left[from] = o.without(c, i)
			for to := range gpus {
				if arrived := o.with(left[to], one); arrived != nil && o.cpusLeft(left, to/o.perNode) >= one.cpu {
					next := left
					next[to] = arrived
					visit(o.sorted(next))
				}
			}
		}
	}
}

func (o optimum) cpusLeft(l layout, node int) int {
	left := o.nodes[node].cpu
	for _, c := range l[node*o.perNode : (node+1)*o.perNode] {
		left -= c.cpu
	}
	return left
}
