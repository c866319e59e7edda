package provision

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// requirements are a pool's, by label.
type requirements map[string][]corev1.NodeSelectorRequirement

// stableKeys are what Karpenter takes deprecated labels to mean.
var stableKeys = map[string]string{
	"beta.kubernetes.io/arch":           corev1.LabelArchStable,
	"beta.kubernetes.io/os":             corev1.LabelOSStable,
	corev1.LabelInstanceType:            corev1.LabelInstanceTypeStable,
	corev1.LabelFailureDomainBetaZone:   corev1.LabelTopologyZone,
	corev1.LabelFailureDomainBetaRegion: corev1.LabelTopologyRegion,
	"topology.ebs.csi.aws.com/zone":     corev1.LabelTopologyZone,
	"topology.disk.csi.azure.com/zone":  corev1.LabelTopologyZone,
}

func stableKey(key string) string {
	if stable, deprecated := stableKeys[key]; deprecated {
		return stable
	}
	return key
}

// requirementsOf reads a pool as Karpenter does, to which the labels of the template are requirements
// too. That matters only for those that a launch sets.
func requirementsOf(pool *karpenterv1.NodePool) requirements {
	all := requirements{}
	for _, r := range pool.Spec.Template.Spec.Requirements {
		all[stableKey(r.Key)] = append(all[stableKey(r.Key)], r)
	}
	for key, value := range pool.Spec.Template.Labels {
		if key = stableKey(key); setByProvider(key) {
			all[key] = append(all[key], corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{value}})
		}
	}
	return all
}

func (rs requirements) keys() []string { return slices.Sorted(maps.Keys(rs)) }

// allow says whether a label may have a value.
func (rs requirements) allow(key, value string) bool {
	return !slices.ContainsFunc(rs[key], func(r corev1.NodeSelectorRequirement) bool { return !meets(r, value) })
}

// allowed returns those of the values that a label may have.
func (rs requirements) allowed(key string, values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool { return !rs.allow(key, value) })
}

// allowAbsence says whether a node may lack a label.
func (rs requirements) allowAbsence(key string) bool {
	return !slices.ContainsFunc(rs[key], func(r corev1.NodeSelectorRequirement) bool {
		return r.Operator != corev1.NodeSelectorOpNotIn && r.Operator != corev1.NodeSelectorOpDoesNotExist
	})
}

// allowAnyValue says whether it is enough that a label exists.
func (rs requirements) allowAnyValue(key string) bool {
	return !slices.ContainsFunc(rs[key], func(r corev1.NodeSelectorRequirement) bool { return r.Operator != corev1.NodeSelectorOpExists })
}

// ofEveryGPU matches the labels that a provider gives to all its types with GPUs, whether or not the
// catalog knows their values.
var ofEveryGPU = regexp.MustCompile(`^karpenter\.[^/]+/(instance|sku)-gpu-(count|name)$`)

// listed returns the values that a label may have, if the operator In lists them.
func (rs requirements) listed(key string) (values []string, are bool) {
	for _, r := range rs[key] {
		if r.Operator == corev1.NodeSelectorOpIn {
			return rs.allowed(key, r.Values), true
		}
	}
	return nil, false
}

// examples returns values that a label may have, and none only if there is none.
func (rs requirements) examples(key string) []string {
	values := []string{"true"}
	for _, r := range rs[key] {
		for _, value := range r.Values {
			if n, err := strconv.Atoi(value); err == nil {
				values = append(values, value, strconv.Itoa(n+1), strconv.Itoa(max(0, n-1)))
			} else {
				values = append(values, value+"0")
			}
		}
	}
	return rs.allowed(key, values)
}

func meets(r corev1.NodeSelectorRequirement, value string) bool {
	switch r.Operator {
	case corev1.NodeSelectorOpIn:
		return slices.Contains(r.Values, value)
	case corev1.NodeSelectorOpNotIn:
		return !slices.Contains(r.Values, value)
	case corev1.NodeSelectorOpExists:
		return true
	}
	n, err := strconv.Atoi(value)
	bound, boundErr := strconv.Atoi(strings.Join(r.Values, ","))
	if err != nil || boundErr != nil {
		return false
	}
	switch r.Operator {
	case corev1.NodeSelectorOpGt:
		return n > bound
	case corev1.NodeSelectorOpLt:
		return n < bound
	case karpenterv1.OpGte:
		return n >= bound
	case karpenterv1.OpLte:
		return n <= bound
	}
	return false
}

// setByProvider says whether a label comes with the launch, as opposed to an administrator's own,
// which Karpenter copies from the NodeClaim.
func setByProvider(key string) bool {
	domain, _, prefixed := strings.Cut(stableKey(key), "/")
	return prefixed && (strings.HasPrefix(domain, "karpenter.") || strings.HasPrefix(domain, "topology.") || slices.Contains([]string{
		"kubernetes.io", "eks.amazonaws.com", "kubernetes.azure.com",
	}, domain)) || slices.Contains([]string{corev1.LabelInstanceTypeStable, corev1.LabelWindowsBuild}, stableKey(key))
}

// zoneIDLabel names a zone of AWS alike in all accounts.
const zoneIDLabel = "topology.k8s.aws/zone-id"

// chosenAtLaunch says whether a label tells where or how a machine is bought. Any instance type can
// meet a requirement on such a label, if the cloud has capacity.
func chosenAtLaunch(key string) bool {
	_, name, _ := strings.Cut(key, "/")
	return slices.Contains([]string{corev1.LabelTopologyZone, corev1.LabelTopologyRegion, zoneIDLabel, simulate.CapacityTypeLabel}, key) ||
		setByProvider(key) && (name == "instance-tenancy" || strings.HasPrefix(name, "capacity-reservation-") || strings.HasPrefix(name, "placement-"))
}

// nodeRequirementsOf returns all that a pod's node selector and required node affinity say of labels.
func nodeRequirementsOf(pod *corev1.Pod) (all []corev1.NodeSelectorRequirement) {
	for _, key := range slices.Sorted(maps.Keys(pod.Spec.NodeSelector)) {
		all = append(all, corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{pod.Spec.NodeSelector[key]}})
	}
	if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
		all = append(all, expressionsOf(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution)...)
	}
	return all
}

func expressionsOf(selector *corev1.NodeSelector) (all []corev1.NodeSelectorRequirement) {
	if selector != nil {
		for _, term := range selector.NodeSelectorTerms {
			all = append(all, term.MatchExpressions...)
		}
	}
	return all
}
