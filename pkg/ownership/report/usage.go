package report

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/ownership"
)

// Usage is who uses how much. Numbers are of whole GPUs; those that are not known are
// nil.
type Usage struct {
	By string `json:"by"`
	// GPUs are the published GPUs, and others that are held.
	GPUs *int     `json:"gpus,omitempty"`
	Used float64  `json:"used"`
	Free *float64 `json:"free,omitempty"`
	// Groups are sorted by what they use, the most first; nodes by name.
	Groups  []Group `json:"groups"`
	Problem string  `json:"problem,omitempty"`

	total Group
}

// Group is what one namespace, workload or node uses.
type Group struct {
	Namespace string `json:"namespace,omitempty"`
	// Workload is nil for claims that no pod uses, and of kind Pod for a pod without a
	// controller.
	Workload *ownership.Workload `json:"workload,omitempty"`
	Node     string              `json:"node,omitempty"`
	// GPUs and Free are of a node.
	GPUs *int     `json:"gpus,omitempty"`
	Used float64  `json:"used"`
	Free *float64 `json:"free,omitempty"`
	// Share is the fraction of all GPUs that is used here or, for a node, of its own GPUs; 0 to
	// 1.
	Share  *float64 `json:"share,omitempty"`
	Claims int      `json:"claims"`
	Pods   int      `json:"pods"`
}

// groupKey tells groups apart; by workload it has the namespace too.
type groupKey struct {
	namespace string
	workload  ownership.Workload
	node      string
}

// tally adds up what a group uses.
type tally struct {
	used         float64
	claims, pods sets.Set[types.UID]
	// gpus are a node's.
	gpus int
	// withheld is the unused part of the GPUs that are out of service.
	withheld float64
}

func newTally() *tally { return &tally{claims: sets.New[types.UID](), pods: sets.New[types.UID]()} }

func (t *tally) add(claim types.UID, used float64, pods []ownership.Consumer) {
	t.used += used
	t.claims.Insert(claim)
	for _, pod := range pods {
		t.pods.Insert(pod.UID)
	}
}

// group is the sum as a share of a number of GPUs, nil if that is not known.
func (t *tally) group(gpus *int) Group {
	return Group{Used: rounded(t.used), Share: ratio(&t.used, gpus), Claims: len(t.claims), Pods: len(t.pods)}
}

// sumUp adds up what owners use.
func sumUp(v View, owners []ownership.Owner, by string) Usage {
	groups, all := map[groupKey]*tally{}, newTally()
	of := func(key groupKey) *tally {
		if groups[key] == nil {
			groups[key] = newTally()
		}
		return groups[key]
	}
	held := sets.New[deviceKey]()
	usedOf := map[deviceKey]float64{}
	for _, owner := range owners {
		// Pods that are gone use nothing, whatever is still reserved for them.
		owner.Consumers = slices.DeleteFunc(slices.Clone(owner.Consumers), func(c ownership.Consumer) bool { return c.State == ownership.Gone })
		gpu := v.hardware.gpuOf(owner.Device)
		held.Insert(gpu)
		usedOf[gpu] += owner.Device.Fraction
		all.add(owner.Claim.UID, owner.Device.Fraction, owner.Consumers)
		users := split(v, owner, by)
		for key, pods := range users {
			of(key).add(owner.Claim.UID, owner.Device.Fraction/float64(len(users)), pods)
		}
	}
	u := Usage{By: by, Groups: []Group{}}
	if v.hardware != nil {
		held.Insert(v.hardware.gpus...)
		u.GPUs = new(len(held))
	}
	free := func(gpus *int, used float64) *float64 {
		if gpus == nil || v.partial {
			return nil
		}
		return new(rounded(max(0, float64(*gpus)-used)))
	}
	for gpu := range held {
		if v.hardware == nil {
			break
		}

		var withheld float64
		if v.hardware.outOfService.Has(gpu) {
			withheld = max(0, 1-usedOf[gpu])
		}
		all.withheld += withheld
		if by == ByNode {
			node := of(groupKey{node: v.hardware.nodeOf(gpu.pool)})
			node.gpus++
			node.withheld += withheld
		}
	}
	u.total = all.group(u.GPUs)
	u.Used, u.Free = u.total.Used, free(u.GPUs, all.used+all.withheld)
	for key, t := range groups {
		g := t.group(u.GPUs)
		if by == ByNode && v.hardware != nil {
			g = t.group(&t.gpus)
			g.GPUs, g.Free = &t.gpus, free(&t.gpus, t.used+t.withheld)
		}
		g.Namespace, g.Node = key.namespace, key.node
		if key.workload != (ownership.Workload{}) {
			g.Workload = &key.workload
		}
		u.Groups = append(u.Groups, g)
	}
	slices.SortFunc(u.Groups, compareGroups)
	return u
}

// split says which groups use what an owner holds, with the pods of each. Workloads that use
// the same hold share it evenly, so that their parts add up: their actual usage is not measured
// here.
func split(v View, owner ownership.Owner, by string) map[groupKey][]ownership.Consumer {
	switch by {
	case ByNamespace:
		return map[groupKey][]ownership.Consumer{{namespace: owner.Claim.Namespace}: owner.Consumers}
	case ByNode:
		return map[groupKey][]ownership.Consumer{{node: v.hardware.nodeOf(owner.Device.Pool)}: owner.Consumers}
	}
	users := map[groupKey][]ownership.Consumer{}
	for _, c := range owner.Consumers {
		key := groupKey{namespace: owner.Claim.Namespace, workload: ownership.Workload{APIVersion: "v1", Kind: "Pod", Name: c.Name}}
		if c.Workload != nil {
			key.workload = *c.Workload
		}
		users[key] = append(users[key], c)
	}
	if len(users) == 0 {
		users[groupKey{namespace: owner.Claim.Namespace}] = nil
	}
	return users
}

// uncounted says what the sums lack, empty if nothing.
func uncounted(owners []ownership.Owner) string {
	unknown := map[string]bool{}
	for _, owner := range owners {
		if owner.Device.Fraction == 0 && !owner.AdminAccess {
			unknown[owner.Device.Pool+"/"+owner.Device.Name] = true
		}
	}
	if len(unknown) == 0 {
		return ""
	}
	return "Not counted, as it is not known which part of a GPU they are: " + strings.Join(slices.Sorted(maps.Keys(unknown)), ", ")
}

func compareGroups(a, b Group) int {
	if a.Node != "" || b.Node != "" {
		return strings.Compare(a.Node, b.Node)
	}
	return cmp.Or(cmp.Compare(b.Used, a.Used), strings.Compare(a.Namespace, b.Namespace), strings.Compare(workloadText(a.Workload), workloadText(b.Workload)))
}

// ratio is a number of GPUs as a fraction of all GPUs, nil if that is not known.
func ratio(part *float64, gpus *int) *float64 {
	if part == nil || gpus == nil || *gpus == 0 {
		return nil
	}
	return new(rounded(*part / float64(*gpus)))
}

// rows are the table of what each group uses, and then of all.
func (u Usage) rows() [][]string {
	if u.By == ByNode {
		table := [][]string{{"NODE", "GPUS", "USED", "FREE", "SHARE", "CLAIMS", "PODS"}}
		total := u.total
		total.Node, total.GPUs, total.Free = "TOTAL", u.GPUs, u.Free
		for _, g := range append(slices.Clip(u.Groups), total) {
			table = append(table, []string{
				g.Node, orUnknown(g.GPUs, strconv.Itoa), parts(g.Used), orUnknown(g.Free, parts), orUnknown(g.Share, percent),
				strconv.Itoa(g.Claims), strconv.Itoa(g.Pods),
			})
		}
		return table
	}
	table := [][]string{{"NAMESPACE", "WORKLOAD", "GPUS", "SHARE", "CLAIMS", "PODS"}}
	add := func(namespace, workload string, g Group) {
		table = append(table, []string{namespace, workload, parts(g.Used), orUnknown(g.Share, percent), strconv.Itoa(g.Claims), strconv.Itoa(g.Pods)})
	}
	for _, g := range u.Groups {
		add(g.Namespace, workloadText(g.Workload), g)
	}
	add("USED", "", u.total)
	table = append(table,
		[]string{"FREE", "", orUnknown(u.Free, parts), orUnknown(ratio(u.Free, u.GPUs), percent)},
		[]string{"TOTAL", "", orUnknown(u.GPUs, strconv.Itoa), orUnknown(u.total.Share, func(float64) string { return percent(1) })})
	if u.By == ByNamespace {
		for i := range table {
			table[i] = slices.Delete(table[i], 1, 2)
		}
	}
	return table
}

// orUnknown writes a number, or "-" if it is not known.
func orUnknown[T any](number *T, text func(T) string) string {
	if number == nil {
		return "-"
	}
	return text(*number)
}
