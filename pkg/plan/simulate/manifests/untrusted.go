package manifests

import (
	"encoding/json"
	"fmt"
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

// budget counts what untrusted manifests take. A nil one allows everything.
type budget struct{ bytes, objects int }

// object is called once for each object, before its JSON is decoded into Go types.
func (b *budget) object(raw []byte) error {
	if b == nil {
		return nil
	}
	if b.objects++; b.objects > maxObjects {
		return fmt.Errorf("specify at most %d objects", maxObjects)
	}
	var value any
	if err := json.Unmarshal(raw, &value); err != nil {
		return err
	}
	if b.bytes += decodedBytes(value); b.bytes > maxDecodedBytes {
		return fmt.Errorf("decoded, the manifests take more than %d MiB: use fewer aliases and shorter lists", maxDecodedBytes>>20)
	}
	return nil
}

func decodedBytes(value any) (n int) {
	switch value := value.(type) {
	case string:
		return len(value)
	case []any:
		for _, item := range value {
			n += itemBytes + decodedBytes(item)
		}
	case map[string]any:
		for key, entry := range value {
			n += 2*valueBytes + len(key) + decodedBytes(entry)
		}
	}
	return n
}
