package manifests

import (
	"errors"
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// Limits for [Options.Untrusted]. A small input can expand a lot: through YAML aliases, replicas,
// and lists of empty objects.
const (
	maxObjects      = 1000
	maxDecodedBytes = 16 << 20
	maxPodBytes     = 128 << 20
	// Approximate decoded sizes of a list entry and of any other value.
	itemBytes, valueBytes = 512, 32
)

// hugeQuantity matches JSON strings such as "1e-2000000000", which take hours to round.
var hugeQuantity = regexp.MustCompile(`"[^"\w]*[0-9.]*[eE][+-]?[0-9]{5,}[^"\w]*"`)

// budget counts what untrusted manifests take. A nil one allows everything.
type budget struct{ bytes, objects int }

// document is called before anything expands the document's aliases.
func (b *budget) document(text []byte) error {
	if b == nil {
		return nil
	}
	var root yaml.Node
	if err := yaml.Unmarshal(text, &root); err != nil {
		return err
	}
	for queue := []*yaml.Node{&root}; len(queue) > 0; queue = queue[1:] {
		n, each := queue[0], valueBytes
		if n.Kind == yaml.SequenceNode {
			each = itemBytes
		}
		if b.bytes += len(n.Value) + each*len(n.Content); b.bytes > maxDecodedBytes {
			return errors.New("decoded, the manifests take more than 16 MiB: use fewer aliases and shorter lists")
		}
		if queue = append(queue, n.Content...); n.Alias != nil {
			queue = append(queue, n.Alias)
		}
	}
	return nil
}

// object is called before the object's JSON is decoded.
func (b *budget) object(raw []byte) error {
	if b == nil {
		return nil
	}
	if b.objects++; b.objects > maxObjects {
		return fmt.Errorf("specify at most %d objects", maxObjects)
	}
	if value := hugeQuantity.Find(raw); value != nil {
		return fmt.Errorf("%.40s reads as a number with a huge exponent: write another value", value)
	}
	return nil
}
