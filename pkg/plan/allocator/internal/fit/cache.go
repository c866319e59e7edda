package fit

import (
	"sync"
	"sync/atomic"

	dracel "k8s.io/dynamic-resource-allocation/cel"
)

const (
	// cachedExpressions is how many compiled selectors are kept at most. kube-scheduler
	// keeps 10; a cluster has a few for each device class.
	cachedExpressions = 1024
	// cachedFilters and cachedContents bound the other tables. Each entry of the larger
	// one takes about a kilobyte.
	cachedFilters  = 4096
	cachedContents = 65536
	// cachedResults is the most results that all contents together remember. Each takes about a
	// hundred bytes.
	cachedResults = 1 << 19
)

// Cache keeps what does not depend on the state of a cluster: device contents, compiled
// selectors, and which contents they select. Devices that selectors and capacity requests
// cannot tell apart share one content, and each selector is evaluated once per content. A Cache
// may be used by many goroutines at once, loop after loop. Its memory is bounded: a full table
// is emptied.
type Cache struct {
	compile func(expression string, options dracel.Options) dracel.CompilationResult

	mu          sync.Mutex
	contents    map[string]*Content
	capacities  map[string]capacitySet
	expressions map[string]*expression
	filters     map[string]*Filter
	numbers     map[string]uint64
	serial      uint64

	results atomic.Int64
	// epoch is incremented when there are too many results: contents then forget theirs.
	epoch atomic.Int64
}

// NewCache makes an empty cache.
func NewCache() *Cache {
	return &Cache{
		compile:     dracel.GetCompiler(dracel.Features{EnableConsumableCapacity: true}).CompileCELExpression,
		contents:    make(map[string]*Content),
		capacities:  make(map[string]capacitySet),
		expressions: make(map[string]*expression),
		filters:     make(map[string]*Filter),
		numbers:     make(map[string]uint64),
	}
}

// intern returns the table's entry for key, which create makes if there is none.
func intern[T any](c *Cache, table *map[string]T, limit int, key []byte, create func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry, ok := (*table)[string(key)]; ok {
		return entry
	}
	if len(*table) >= limit {
		*table = make(map[string]T)
	}
	entry := create()
	(*table)[string(key)] = entry
	return entry
}

// Number numbers keys: equal keys get the same number as long as the cache remembers it, and
// different keys never do.
func (c *Cache) Number(key []byte) uint64 {
	return intern(c, &c.numbers, cachedContents, key, c.nextSerial)
}

// nextSerial returns the next serial number. The caller holds the lock.
func (c *Cache) nextSerial() uint64 {
	c.serial++
	return c.serial
}

// expression is one CEL expression, compiled when it is first needed.
type expression struct {
	text     string
	compiled func() *dracel.CompilationResult
}

func (c *Cache) expression(text string) *expression {
	return intern(c, &c.expressions, cachedExpressions, []byte(text), func() *expression {
		return &expression{text: text, compiled: sync.OnceValue(func() *dracel.CompilationResult {
			return new(c.compile(text, dracel.Options{DisableCostEstimation: true}))
		})}
	})
}
