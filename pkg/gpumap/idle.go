package gpumap

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/common/model"

	"apportion.dev/apportion/pkg/gpu"
)

const idleSeconds = "apportion_idle_seconds"

// IdleQuery gets from Prometheus what [UsageOf] needs to find idle holders. Of several samples, the least is certain.
const IdleQuery = `min by (__name__, UUID, uuid, namespace, claim, request) (` + idleSeconds + `)`

// IdleHold names a hold by the UUID of its GPU or partition, and by its holder.
type IdleHold struct {
	UUID      string `json:"uuid"`
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	Request   string `json:"request"`
}

type holdKey struct {
	gpuUUID string
	IdleHold
}

// HoldID has the labels by which an exporter tells holds apart without naming them.
type HoldID struct{ ClaimUID, Device, ShareID string }

// NameHolders gives samples of idle time the names of their holders on some nodes, and drops those of other holders.
func NameHolders(samples model.Vector, nodes []*Node) model.Vector {
	holders := map[HoldID]Holder{}
	for _, node := range nodes {
		for _, g := range node.GPUs {
			for _, h := range g.Holds {
				holders[h.ID] = h.Holder
			}
		}
	}

	return slices.DeleteFunc(samples, func(s *model.Sample) bool {
		m := s.Metric
		h, known := holders[HoldID{string(m["claim_uid"]), string(m["device"]), string(m["share_id"])}]
		if known {
			m["namespace"], m["claim"], m["request"] = model.LabelValue(h.Namespace), model.LabelValue(h.Claim), model.LabelValue(h.Request)
		}
		return !known && m[model.MetricNameLabel] == idleSeconds
	})
}

// addIdle notes the holds that are idle according to all their samples.
func addIdle(usage map[string]Usage, samples model.Vector) {
	busy := map[holdKey]bool{}
	for _, s := range samples {
		if m := s.Metric; m[model.MetricNameLabel] == idleSeconds {
			key := holdKey{string(m["UUID"]), IdleHold{string(m["uuid"]), string(m["namespace"]), string(m["claim"]), string(m["request"])}}
			idle := float64(s.Value) >= gpu.IdleAfter.Seconds()
			busy[key] = busy[key] || !idle
		}
	}

	inOrder := func(a, b holdKey) int {
		return cmp.Or(cmp.Compare(a.UUID, b.UUID), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Claim, b.Claim), cmp.Compare(a.Request, b.Request))
	}
	for _, key := range slices.SortedFunc(maps.Keys(busy), inOrder) {
		if u := usage[key.gpuUUID]; !busy[key] {
			u.Idle = true
			u.IdleHolds = append(u.IdleHolds, key.IdleHold)
			usage[key.gpuUUID] = u
		}
	}
}

// idlePart is the size of a hold if it is idle, and otherwise 0.
func (u Usage) idlePart(g *GPU, h *Hold) float64 {
	if u.Idle && (u.IdleHolds == nil || slices.Contains(u.IdleHolds, IdleHold{cmp.Or(h.UUID, g.UUID), h.Namespace, h.Claim, h.Request})) {
		return h.Size
	}
	return 0
}
