package allocator

import (
	"crypto/sha256"
	"fmt"
	"sync"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// Cache keeps what later loops can reuse: compiled selectors and their results, and what
// instance types look like. It is safe for concurrent use, even by several Allocators.
// Templates are identified by their content, so a caller may rebuild its instance types for
// each loop. Those that two Allocators in a row did not see are forgotten.
type Cache struct {
	fit    *fit.Cache
	labels *cells.Interner

	mutex sync.Mutex
	types generations[*InstanceType, *instanceType]
	sets  generations[digest, *templateSet]
	// lists avoids rehashing a list of templates that several instance types share.
	lists generations[listKey, *templateSet]
	// names numbers the names of instance types.
	names map[string]int
}

type digest [sha256.Size]byte

type listKey struct {
	first  *Template
	length int
}

// NewCache returns an empty Cache.
func NewCache() *Cache {
	c := &Cache{fit: fit.NewCache(), labels: cells.NewInterner(), names: make(map[string]int)}
	c.next()
	return c
}

// generations is a map that forgets what was not asked for between two calls of next.
type generations[K comparable, V any] struct {
	current, previous map[K]V
}

func (g *generations[K, V]) next() {
	g.previous, g.current = g.current, make(map[K]V)
}

func (g *generations[K, V]) get(key K, make func() V) V {
	if v, ok := g.current[key]; ok {
		return v
	}
	v, ok := g.previous[key]
	if !ok {
		v = make()
	}
	g.current[key] = v
	return v
}

// instanceType is an InstanceType in a form that is quick to search.
type instanceType struct {
	name   string
	number int // of the name
	labels cells.Labels
	set    *templateSet
}

// templateSet holds the templates shared by all instance types whose templates are equal, names
// included.
type templateSet struct {
	templates []Template
	compiled  []*solver.Template
	// held is what is taken on every node, nil if nothing.
	held *solver.Usage
	// err says what is wrong with the templates.
	err error
}

// next starts a loop.
func (c *Cache) next() {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.types.next()
	c.sets.next()
	c.lists.next()
}

// instanceTypes looks up all types at once. If two have the same name, that name is returned.
func (c *Cache) instanceTypes(types []*InstanceType) (found []*instanceType, twice string) {
	found = make([]*instanceType, len(types))
	c.mutex.Lock()
	defer c.mutex.Unlock()
	var seen []uint64
	for i, t := range types {
		found[i] = c.types.get(t, func() *instanceType { return c.instanceType(t) })
		word, bit := found[i].number/64, uint64(1)<<(found[i].number%64)
		if word >= len(seen) {
			seen = append(seen, make([]uint64, len(c.names)/64+1-len(seen))...)
		}
		if seen[word]&bit != 0 {
			return nil, t.Name
		}
		seen[word] |= bit
	}
	return found, ""
}

func (c *Cache) instanceType(t *InstanceType) *instanceType {
	number, ok := c.names[t.Name]
	if !ok {
		number = len(c.names)
		c.names[t.Name] = number
	}
	return &instanceType{name: t.Name, number: number, labels: c.labels.Labels(t.Labels), set: c.templateSet(t.Templates)}
}

func (c *Cache) templateSet(templates []Template) *templateSet {
	key := listKey{length: len(templates)}
	if len(templates) > 0 {
		key.first = &templates[0]
	}
	return c.lists.get(key, func() *templateSet { return c.compile(templates) })
}

// digestOf hashes templates in protobuf, which takes a fraction of the time of JSON.
func digestOf(templates []Template) (digest, error) {
	hash := sha256.New()
	for _, t := range templates {
		fmt.Fprintf(hash, "%q%q%q", t.Driver, t.Pool, t.Bindings)
		writeHeld(hash, t.Held)
		for _, slice := range t.Slices {
			// Marshal stores the text of each quantity in it, and other goroutines may be reading the templates.
			spec := resourceapi.ResourceSliceSpec{Devices: slice.Devices, SharedCounters: slice.SharedCounters}
			data, err := spec.DeepCopy().Marshal()
			if err != nil {
				return digest{}, err
			}
			fmt.Fprintln(hash, len(data))
			hash.Write(data)
		}
	}
	return digest(hash.Sum(nil)), nil
}

func (c *Cache) compile(templates []Template) *templateSet {
	content, err := digestOf(templates)
	if err != nil {
		return &templateSet{err: fmt.Errorf("reading the templates: %w", err)}
	}
	return c.sets.get(content, func() *templateSet {
		set := &templateSet{templates: templates, held: heldOnEveryNode(templates)}
		for _, t := range templates {
			compiled, err := solver.NewTemplate(c.fit, t.Driver, t.Pool, t.Slices, t.Bindings)
			if err != nil {
				set.err = err
				return set
			}
			set.compiled = append(set.compiled, compiled)
		}
		return set
	})
}
