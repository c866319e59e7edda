package computedomain

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/protocol/stored"
)

const (
	// ChannelsConfigMap has the [Channels], in Apportion's namespace, where tenants cannot write.
	ChannelsConfigMap = "apportion-channels"
	// RecordKey is the key of a ConfigMap's record.
	RecordKey = "record.json"
	// LastChannel follows from the default of the kernel module's NVreg_ImexChannelCount.
	LastChannel = 2047
)

// Channels records which domain has which channel. Only the operator writes it.
type Channels struct {
	stored.Header
	// Last is the number that was assigned last.
	Last     int32     `json:"last"`
	Assigned []Channel `json:"assigned"`
}

// Channel is that of one domain.
type Channel struct {
	Number    int32     `json:"number"`
	UID       types.UID `json:"uid"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	// All is true if its pods get every channel.
	All bool `json:"all,omitempty"`
}

// Decode reads the record of a ConfigMap.
func Decode[T any](from *corev1.ConfigMap, record *T) error {
	if err := stored.Unmarshal([]byte(from.Data[RecordKey]), stored.First, record); err != nil {
		return fmt.Errorf("ConfigMap %s/%s: %w; restore it, or delete it when no pod has a channel", from.Namespace, from.Name, err)
	}
	return nil
}

// Of returns the entry of a domain, nil if it has none.
func (c *Channels) Of(domain types.UID) *Channel {
	if i := slices.IndexFunc(c.Assigned, func(ch Channel) bool { return ch.UID == domain }); i >= 0 {
		return &c.Assigned[i]
	}
	return nil
}

// Assign gives a domain a number that is not reserved, and returns nil if none is free. Numbers go
// round, so that one rests for as long as possible: a force-deleted pod outlives its claim. Channel 0
// is everybody's under NVIDIA's drivers.
func (c *Channels) Assign(d *Domain, reserved map[int32]string) *Channel {
	taken := make(map[int32]bool, len(c.Assigned))
	for _, ch := range c.Assigned {
		taken[ch.Number] = true
	}
	for step := range int32(LastChannel) {
		if number := (c.Last+step)%LastChannel + 1; !taken[number] && reserved[number] == "" {
			c.Last, c.Assigned = number, append(c.Assigned, Channel{Number: number, UID: d.UID, Namespace: d.Namespace, Name: d.Name})
			return &c.Assigned[len(c.Assigned)-1]
		}
	}
	return nil
}
