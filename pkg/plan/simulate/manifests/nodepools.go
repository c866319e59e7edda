package manifests

import (
	"fmt"
	"slices"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// addNodePool only warns about a faulty pool, because the pods can be planned without it.
func (o *Objects) addNodePool(name string, raw []byte, where string) {
	pool := &karpenterv1.NodePool{}
	switch err := decodeInto(raw, pool); {
	case err != nil:
		o.note(fmt.Sprintf("%s: NodePool %s is not used: %v", where, name, err))
	case slices.ContainsFunc(o.NodePools, func(other *karpenterv1.NodePool) bool { return other.Name == pool.Name }):
		o.note(fmt.Sprintf("%s: NodePool %s appears twice, and only the first is used", where, name))
	default:
		o.NodePools = append(o.NodePools, pool)
		if pool.Spec.Template.Spec.Requirements == nil {
			o.note(fmt.Sprintf("%s: NodePool %s has no spec.template.spec.requirements, so it allows every instance type; check the spelling", where, name))
		}
	}
}
