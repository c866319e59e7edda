package why

import (
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/util/display"
)

func (a *Answer) findTaintRules(rules []*resourceapi.DeviceTaintRule) {
	for _, rule := range rules {
		taint := strings.TrimSuffix(rule.Spec.Taint.Key+"="+rule.Spec.Taint.Value, "=")
		if slices.ContainsFunc(a.Nodes.Groups, func(g Group) bool { return g.Devices != nil && g.Devices.Taint == taint }) {
			a.taintRules = append(a.taintRules, rule.Name)
		}
	}
}

func (a *Answer) taintRulesText() string {
	if len(a.taintRules) == 0 {
		return ""
	}
	return "Ask your administrator whether the DeviceTaintRule " + display.Some(a.taintRules, 3) + " is still needed: it adds that taint."
}
