// Package report writes plans and explanations for people, as "apportion simulate" and
// "apportion explain" print them. It decides nothing.
//
// Empty columns are omitted. A plan with ten or more new nodes also counts them by type, as in "New
// nodes: 118 x g4dn.2xlarge, 2 x g6.xlarge". In the details of a pod that is not placed, existing
// nodes come first, then planned nodes, then instance types.
package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/display"
)

// Plan writes a plan for people: nodes, pods, pods without a place, and sums.
func Plan(out io.Writer, plan *simulate.Plan) error {
	return writePlan(out, plan, notPlacedTexts(plan.NotPlaced))
}

func writePlan(out io.Writer, plan *simulate.Plan, notPlaced []string) error {
	var sections []string
	for _, rows := range [][][]string{removalRows(plan), nodeRows(plan), podRows(plan)} {
		var text strings.Builder
		if len(rows) > 1 {
			if err := display.PrintTable(&text, withoutEmpty(rows)); err != nil {
				return err
			}
			sections = append(sections, text.String())
		}
	}
	if hasUnlike(plan) {
		sections[len(sections)-1] += "* kube-scheduler would choose other devices of this node.\n"
	}
	if pods := plan.WithoutDevices; len(pods) > 0 {
		sections = append(sections, display.Line("Asking for no GPU, and needing a node without one: "+display.Some(pods, 10))+"\n")
	}
	sections = append(sections, notPlaced...)
	if len(plan.Unplanned) > 0 {
		var text strings.Builder
		for _, object := range plan.Unplanned {
			text.WriteString(display.Line(object.String()) + "\n")
		}
		sections = append(sections, text.String())
	}
	sections = append(sections, typeCounts(plan.NodeClaims)+PlanSummary(plan)+"\n")
	_, err := io.WriteString(out, strings.Join(sections, "\n"))
	return err
}

// typeCounts is a line that counts new nodes by instance type, the most frequent first. It is empty if
// the table is short enough to count them there.
func typeCounts(nodes []simulate.NodeClaim) string {
	if len(nodes) < 10 {
		return ""
	}

	counts := map[string]int{}
	for _, n := range nodes {
		counts[n.InstanceType]++
	}
	var texts []string
	for _, name := range slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) }) {
		texts = append(texts, fmt.Sprintf("%d x %s", counts[name], display.Visible(name)))
	}
	return "New nodes: " + strings.Join(texts, ", ") + "\n"
}

// withoutEmpty leaves out empty columns.
func withoutEmpty(rows [][]string) [][]string {
	result := make([][]string, len(rows))
	for column := range rows[0] {
		if !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[column] != "-" }) {
			continue
		}
		for i := range rows {
			result[i] = append(result[i], rows[i][column])
		}
	}
	return result
}

func removalRows(plan *simulate.Plan) [][]string {
	rows := [][]string{{"NODE", "CAN GO", "PODS OR REASON"}}
	for _, r := range plan.Removals {
		var moves []string
		for _, m := range r.Pods {
			moves = append(moves, m.Namespace+"/"+m.Name+" to "+m.To)
		}
		verdict := "yes"
		if r.Reason != "" {
			verdict = "no"
		}
		rows = append(rows, []string{display.Visible(r.Node), verdict, display.Visible(cmp.Or(r.Reason, someNames(moves, 3), "it is empty"))})
	}
	return rows
}

func nodeRows(plan *simulate.Plan) [][]string {
	rows := [][]string{{"NODE", "NODEPOOL", "INSTANCE TYPE", "OFFERING", "PRICE", "OR", "REQUIRED LABELS", "PODS", "UNUSED"}}
	for _, n := range plan.Nodes {
		rows = append(rows, []string{display.Visible(n.Name), "-", "-", "-", "-", "-", "-", strconv.Itoa(len(n.Pods)), display.Visible(unusedText(n.Unused))})
	}
	for _, n := range plan.NodeClaims {
		var others []string
		for _, survivor := range n.Survivors {
			if survivor.InstanceType != n.InstanceType {
				others = append(others, survivor.InstanceType)
			}
		}
		rows = append(rows, []string{
			n.Name, display.Visible(display.OrDash(n.Pool)), display.Visible(n.InstanceType), display.Visible(offeringText(n)), priceText(n.Price), display.Visible(display.OrDash(someNames(others, 2))), display.Visible(display.OrDash(labelsText(n))),
			strconv.Itoa(len(n.Pods)), display.Visible(unusedText(n.Unused)),
		})
	}
	return rows
}

func offeringText(n simulate.NodeClaim) string {
	if n.Labels[simulate.CapacityTypeLabel] == "" {
		return "-"
	}
	return strings.TrimSpace(n.Labels[corev1.LabelTopologyZone] + " " + n.Labels[simulate.CapacityTypeLabel] + " " + n.Reservation)
}

// someNames lists the first few of many names.
func someNames(names []string, most int) string {
	if len(names) <= most+1 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

func priceText(price *float64) string {
	if price == nil {
		return "-"
	}
	return strconv.FormatFloat(*price, 'f', -1, 64)
}

// labelsText are the labels that the pods need.
func labelsText(n simulate.NodeClaim) string {
	var texts []string
	for _, key := range n.RequiredLabels {
		texts = append(texts, key+"="+n.Labels[key])
	}
	return strings.Join(texts, ",")
}

// unusedText says what a node has left, "-" for no device.
func unusedText(u simulate.Unused) string {
	var texts []string
	for _, d := range u.Devices {
		texts = append(texts, fmt.Sprintf("%d x %s", d.Count, d.Kind))
	}
	for _, p := range u.Parts {
		if p.Largest != "" {
			texts = append(texts, fmt.Sprintf("up to %s of %s", p.Largest, p.Device))
			continue
		}
		count := "a share"
		if shares := p.Capacity[devicemodel.CapacityShares]; shares.Value() > 1 {
			count = shares.String() + " shares"
		}
		texts = append(texts, fmt.Sprintf("%s of %s", amountsText(p.Capacity, count), p.Device))
	}
	return display.OrDash(strings.Join(texts, "; "))
}

func podRows(plan *simulate.Plan) [][]string {
	rows := [][]string{{"POD", "NODE", "CLAIM", "DEVICES"}}
	add := func(node string, pods []simulate.Pod) {
		for _, pod := range pods {
			name := display.Visible(pod.Namespace + "/" + pod.Name)
			if pod.Unlike {
				name += " *"
			}
			for _, claim := range pod.Allocated {
				rows = append(rows, []string{name, display.Visible(node), display.Visible(claim), "allocated before"})
			}
			if len(pod.Claims)+len(pod.Allocated) == 0 {
				rows = append(rows, []string{name, display.Visible(node), "-", "-"})
			}
			for _, claim := range pod.Claims {
				rows = append(rows, []string{name, display.Visible(node), display.Visible(claim.Name), display.Visible(display.OrDash(devicesText(claim.Devices)))})
			}
		}
	}
	for _, n := range plan.Nodes {
		add(n.Name, n.Pods)
	}
	for _, n := range plan.NodeClaims {
		add(n.Name, n.Pods)
	}
	return rows
}

func hasUnlike(plan *simulate.Plan) bool {
	unlike := func(pod simulate.Pod) bool { return pod.Unlike }
	return slices.ContainsFunc(plan.Nodes, func(n simulate.NodePods) bool { return slices.ContainsFunc(n.Pods, unlike) }) ||
		slices.ContainsFunc(plan.NodeClaims, func(n simulate.NodeClaim) bool { return slices.ContainsFunc(n.Pods, unlike) })
}

// devicesText counts whole devices of a kind, and says what shares take of which device.
func devicesText(devices []simulate.Device) string {
	var texts []string
	counts := map[string]int{}
	var kinds []string
	for _, d := range devices {
		kind := cmp.Or(d.Kind, d.Device)
		switch {
		case d.AdminAccess:
			kind += " (admin access)"
		case d.Share && d.Replicas > 0:
			texts = append(texts, replicasText(d))
			continue
		case d.Share:
			texts = append(texts, fmt.Sprintf("%s of %s", amountsText(d.Consumed, "a share"), deviceText(d)))
			continue
		}
		if counts[kind]++; counts[kind] == 1 {
			kinds = append(kinds, kind)
		}
	}
	for i, kind := range kinds {
		kinds[i] = fmt.Sprintf("%d x %s", counts[kind], kind)
	}
	return strings.Join(append(kinds, texts...), ", ")
}

// deviceText names a device and, if it is known, its model.
func deviceText(d simulate.Device) string {
	if d.Kind == "" {
		return d.Device
	}
	return d.Device + " (" + d.Kind + ")"
}

// replicasText says how many of a device's replicas a share is, and what else it takes.
func replicasText(d simulate.Device) string {
	shares := d.Consumed[devicemodel.CapacityShares]
	text := fmt.Sprintf("%d of %d replicas of %s", shares.Value(), d.Replicas, d.Device)
	if amounts := amountsText(d.Consumed, ""); amounts != "" {
		text += " (" + amounts + ")"
	}
	return text
}

// amountsText formats the non-zero capacities, except the number of shares, of which each share
// takes one.
func amountsText(amounts map[resourceapi.QualifiedName]resource.Quantity, none string) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(devicemodel.WithoutTurn(amounts))) {
		if quantity := amounts[name]; name != devicemodel.CapacityShares && !quantity.IsZero() {
			texts = append(texts, fmt.Sprintf("%s %s", name, quantity.String()))
		}
	}
	return cmp.Or(strings.Join(texts, ", "), none)
}

// notPlacedTexts says why pods have no place. Pods whose texts differ only in their names are
// grouped together.
func notPlacedTexts(pods []simulate.NotPlaced) []string {
	var keys, texts []string
	names, keyOf := map[string][]string{}, map[string]string{}
	for _, pod := range pods {
		name, text := pod.Namespace+"/"+pod.Name, ""
		for _, line := range Reasons(pod.Reason, pod.Candidates) {
			text += "  " + display.Visible(line) + "\n"
		}
		if pod.Omitted > 0 {
			text += fmt.Sprintf("  and %d more candidates, which \"apportion explain pod --details\" lists\n", pod.Omitted)
		}
		key := cmp.Or(keyOf[pod.Namespace+"/"+pod.Like], strings.ReplaceAll(text, pod.Name, ""))
		if names[key] == nil {
			keys, texts = append(keys, key), append(texts, text)
		}
		names[key], keyOf[name] = append(names[key], name), key
	}
	for i, key := range keys {
		texts[i] = "NOT PLACED: " + display.Visible(someNames(names[key], 4)) + "\n" + texts[i]
	}
	return texts
}

// Reasons says why a pod has no place: its own reason, if any, and a line for each distinct reason
// among the candidates, with their names. Reasons that differ only in their numbers count as the same.
func Reasons(own string, candidates []simulate.Candidate) []string {
	var lines []string
	if own != "" {
		lines = append(lines, own)
	}
	type group struct {
		kind   simulate.CandidateKind
		reason string
	}
	var groups []group
	names, reasons := map[group][]string{}, map[group][]string{}
	for _, c := range candidates {
		reason := reasonText(c)
		g := group{c.Kind, numbers.ReplaceAllString(reason, "#")}
		if names[g] == nil {
			groups = append(groups, g)
		}
		name := c.Name
		if c.Kind == simulate.KindNodeClaim {
			name += " as " + c.InstanceType
		}
		names[g], reasons[g] = append(names[g], name), append(reasons[g], reason)
	}
	for _, g := range groups {
		reason := reasons[g][0]
		if len(slices.Compact(slices.Clone(reasons[g]))) > 1 {
			reason += " (numbers of the first)"
		}
		lines = append(lines, someNames(names[g], 3)+": "+reason)
	}
	return lines
}

// numbers matches standalone numbers, and not those in names.
var numbers = regexp.MustCompile(`\b\d+\b`)

func reasonText(c simulate.Candidate) string {
	if c.Unknown {
		return "not known: " + c.Reason
	}
	if c.Fits {
		return "it fits"
	}
	return c.Reason
}

// PlanSummary returns a plan's totals in one line.
func PlanSummary(plan *simulate.Plan) string {
	t := plan.Totals
	nodes := strings.TrimPrefix(counted(t.NodeClaims, "new node"), "0 ")
	text := fmt.Sprintf("%s: %d on nodes that exist, %d on %s", counted(t.Pods, "pod"), t.OnNodes, t.OnNodeClaims, nodes)
	// The bound assumes the largest instance type, so a lower one says nothing against many small, cheaper nodes.
	if t.NodeClaims > 0 && t.NodeClaims == plan.LowerBound.Nodes {
		text += fmt.Sprintf(" (at least %d needed)", plan.LowerBound.Nodes)
	}
	if len(plan.WithoutDevices) > 0 {
		text += fmt.Sprintf(", %d for nodes without GPUs", len(plan.WithoutDevices))
	}
	text += fmt.Sprintf(", %d not placed", t.NotPlaced)
	if len(plan.Unplanned) > 0 {
		text += fmt.Sprintf(", %s not planned", counted(len(plan.Unplanned), "object"))
	}
	if t.Price != nil {
		text += ", price " + priceText(t.Price)
	}
	if t.Price != nil && plan.LowerBound.Nodes > 0 {
		text += " (at least " + priceText(&plan.LowerBound.Price) + ")"
	}
	return text
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// Explanation writes where a pod fits.
func Explanation(out io.Writer, e *simulate.Explanation) error {
	if _, err := fmt.Fprintln(out, display.Visible(ExplanationSummary(e))); err != nil {
		return err
	}
	for _, candidates := range [][]simulate.Candidate{e.Nodes, e.InstanceTypes} {
		if len(candidates) == 0 {
			continue
		}
		rows := [][]string{{"NODE", "PRICE", "FITS", "DEVICES OR REASON"}}
		if candidates[0].Kind == simulate.KindInstanceType {
			rows[0][0] = "INSTANCE TYPE"
		}
		for _, c := range candidates {
			fits, why := "no", reasonText(c)
			if c.Unknown {
				fits = "?"
			}
			if c.Fits {
				fits, why = "yes", claimsText(c.Claims)
			}
			rows = append(rows, []string{display.Visible(c.Name), priceText(c.Price), fits, display.Visible(display.OrDash(why))})
		}
		if _, err := fmt.Fprintln(out); err != nil {
			return err
		}
		if err := display.PrintTable(out, withoutEmpty(rows)); err != nil {
			return err
		}
	}
	return nil
}

// ExplanationSummary says in one line where the pod fits.
func ExplanationSummary(e *simulate.Explanation) string {
	name := "Pod " + e.Namespace + "/" + e.Name
	if e.Reason != "" {
		return name + " fits nowhere: " + e.Reason
	}
	count := func(all []simulate.Candidate) int {
		n := 0
		for _, c := range all {
			if c.Fits {
				n++
			}
		}
		return n
	}
	return fmt.Sprintf("%s fits on %d of %s and on %d of %s.", name,
		count(e.Nodes), counted(len(e.Nodes), "node"), count(e.InstanceTypes), counted(len(e.InstanceTypes), "instance type"))
}

// claimsText names the devices of claims, with their names on nodes.
func claimsText(claims []simulate.Claim) string {
	var texts []string
	for _, claim := range claims {
		var names []string
		for _, d := range claim.Devices {
			names = append(names, d.Device)
		}
		texts = append(texts, fmt.Sprintf("%s: %s (%s)", claim.Name, display.OrDash(devicesText(claim.Devices)), someNames(names, 2)))
	}
	return strings.Join(texts, "; ")
}
