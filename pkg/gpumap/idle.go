package gpumap

import (
	"cmp"

	"github.com/prometheus/common/model"

	"apportion.dev/apportion/pkg/gpu"
)

const idleSeconds = "apportion_idle_seconds"

// IdleQuery gets from Prometheus what [UsageOf] needs to find idle holders. Of several samples, the least is certain.
const IdleQuery = `min by (__name__, UUID, uuid, namespace, claim, request) (` + idleSeconds + `)`

// IdleHolds are the idle holds of one GPU.
type IdleHolds map[holdKey]bool

type holdKey struct{ gpuUUID, deviceUUID, namespace, claim, request string }

// addIdle notes the holds that are idle according to all their samples.
func addIdle(usage map[string]Usage, samples model.Vector) {
	busy := map[holdKey]bool{}
	for _, s := range samples {
		if m := s.Metric; m[model.MetricNameLabel] == idleSeconds {
			key := holdKey{string(m["UUID"]), string(m["uuid"]), string(m["namespace"]), string(m["claim"]), string(m["request"])}
			idle := float64(s.Value) >= gpu.IdleAfter.Seconds()
			busy[key] = busy[key] || !idle
		}
	}

	for key := range busy {
		if u := usage[key.gpuUUID]; !busy[key] {
			u.Idle = true
			u.IdleHolds = cmp.Or(u.IdleHolds, &IdleHolds{})
			(*u.IdleHolds)[key] = true
			usage[key.gpuUUID] = u
		}
	}
}

// idlePart is the size of a hold if it is idle, and otherwise 0.
func (u Usage) idlePart(g *GPU, h *Hold) float64 {
	if u.Idle && (u.IdleHolds == nil || (*u.IdleHolds)[holdKey{g.UUID, cmp.Or(h.UUID, g.UUID), h.Namespace, h.Claim, h.Request}]) {
		return h.Size
	}
	return 0
}
