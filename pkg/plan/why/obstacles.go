package why

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// obstacles says what keeps the pod off the nodes and, if it fits on none of them, off the instance types.
func (a *Answer) obstacles() (all []Sentence) {
	groups := a.Nodes.Groups
	lacks := func(g Group) bool { return g.Cause == diagnosis.NoDevices }
	suits := func(g Group) bool { return !lacks(g) && g.Cause != diagnosis.NoMatch }
	if !slices.ContainsFunc(groups, suits) && slices.ContainsFunc(groups, func(g Group) bool { return !lacks(g) }) {
		all = append(all, Sentence{Text: "No node has what it asks for, in use or not."})
	}
	shown, rest := mostTelling(slices.DeleteFunc(slices.Clone(groups), lacks), a.roomNode())
	for _, g := range shown {
		all = append(all, Sentence{Text: a.groupText(g, subjectOf(g.Names, "more nodes")), Nodes: g.Names})
	}
	if len(rest) > 0 {
		all = append(all, restText(rest, "node"))
	}
	if text := a.piecesText(); text != "" {
		all = append(all, Sentence{Text: text})
	}
	if i := slices.IndexFunc(groups, lacks); i >= 0 {
		all = append(all, a.withoutDevices(groups[i:]))
	}
	return append(all, a.typeObstacles(len(shown))...)
}

// withoutDevices puts all nodes without devices in one sentence.
func (a *Answer) withoutDevices(groups []Group) Sentence {
	g := groups[0]
	if len(groups) == 1 {
		return Sentence{Text: a.groupText(g, subjectOf(g.Names, "more nodes")), Nodes: g.Names}
	}
	all := namesOf(groups)
	return Sentence{Text: names(all, 2, "and", "more nodes") + " lack a kind of device that it asks for.", Nodes: all}
}

func namesOf(groups []Group) (all []string) {
	for _, g := range groups {
		all = append(all, g.Names...)
	}
	return all
}

// typeObstacles says less, the more is said of nodes.
func (a *Answer) typeObstacles(nodeGroups int) (all []Sentence) {
	types := a.InstanceTypes
	if len(types.Fit) > 0 || len(types.Groups) == 0 {
		return nil
	}
	shown, rest := mostTelling(types.Groups, "")
	if nodeGroups > 0 {
		shown, rest = types.Groups[:1], types.Groups[1:]
	}
	for _, g := range shown {
		who := subjectOf(g.Names, "more")
		who.text, who.newNodes = byNumber(len(g.Names), "Instance type ", "Instance types ")+who.text, true
		all = append(all, Sentence{Text: a.groupText(g, who)})
	}
	if len(rest) > 0 {
		all = append(all, Sentence{Text: restText(rest, "instance type").Text})
	}
	return all
}

// mostTelling picks the groups that get a sentence: the one with a certain node, then different causes.
func mostTelling(groups []Group, node string) (shown, rest []Group) {
	if len(groups) <= allGroups {
		return groups, nil
	}
	picked := map[int]bool{}
	pick := func(good func(i int) bool) {
		for i := range groups {
			if len(picked) < someGroups && good(i) {
				picked[i] = true
			}
		}
	}
	pick(func(i int) bool { return slices.Contains(groups[i].Names, node) })
	pick(func(i int) bool {
		return !slices.ContainsFunc(slices.Collect(maps.Keys(picked)), func(k int) bool { return groups[k].Cause == groups[i].Cause })
	})
	pick(func(int) bool { return true })
	for i, g := range groups {
		if picked[i] {
			shown = append(shown, g)
		} else {
			rest = append(rest, g)
		}
	}
	return shown, rest
}

// restText counts places by their causes.
func restText(groups []Group, noun string) Sentence {
	phrases := map[diagnosis.Cause]string{
		diagnosis.InUse: "without enough room on their devices", diagnosis.Resources: "short of CPU, memory or the like", diagnosis.Undecided: "undecided",
		diagnosis.Other: "for other reasons", diagnosis.Tainted: "tainted", diagnosis.Cordoned: "cordoned", diagnosis.Unpublished: "still publishing devices",
		diagnosis.Labels: "with other labels", diagnosis.Deleted: "being deleted", diagnosis.NoMatch: "with other devices", diagnosis.NoDevices: "without such devices",
	}
	counts := map[diagnosis.Cause]int{}
	for _, g := range groups {
		counts[g.Cause] += len(g.Names)
	}
	var texts []string
	for _, cause := range causes {
		if counts[cause] > 0 {
			texts = append(texts, fmt.Sprintf("%d %s", counts[cause], phrases[cause]))
		}
	}
	all := namesOf(groups)
	if len(texts) == 1 {
		return Sentence{Text: fmt.Sprintf("And %s %s.", counted(len(all), "more "+noun), phrases[groups[0].Cause]), Nodes: all}
	}
	return Sentence{Text: fmt.Sprintf("And %s: %s.", counted(len(all), "more "+noun), strings.Join(texts, ", ")), Nodes: all}
}

// piecesText tells a pod that wants whole GPUs how much is unused of those that are in use.
func (a *Answer) piecesText() string {
	sum, whole := 0.0, 0
	for _, g := range a.Nodes.Groups {
		if g.Cause == diagnosis.InUse && g.Shortage == nil && a.allChoices(g.Devices, Choice.isWholeGPU) {
			sum, whole = sum+g.Devices.Left.GPUs, whole+g.Devices.States[diagnosis.Free]
		}
	}
	if sum < 1.1 {
		return ""
	}
	if whole > 0 {
		return "Another " + tenths(sum) + " GPUs are unused, in pieces of GPUs that are in use."
	}
	return tenths(sum) + " GPUs are unused in all, but only in pieces of GPUs that are in use."
}

func (c Choice) isWholeGPU() bool { return c.Type == diagnosis.GPU && c.Part == Whole }

// choices are those of the request that some devices do not suffice for.
func (a *Answer) choices(d *diagnosis.Devices) (all []Choice) {
	for i, ask := range a.Asks {
		if i == d.Request || d.Request == diagnosis.Together {
			all = append(all, ask.OneOf...)
		}
	}
	return all
}

func (a *Answer) allChoices(d *diagnosis.Devices, are func(Choice) bool) bool {
	return !slices.ContainsFunc(a.choices(d), func(c Choice) bool { return !are(c) })
}

// subject is the places that a sentence is about.
type subject struct {
	text, first string
	count       int
	newNodes    bool
}

func subjectOf(all []string, rest string) subject {
	return subject{text: names(all, 2, "and", rest), first: all[0], count: len(all)}
}

// says makes a sentence with the form of a verb that goes with the subject.
func (s subject) says(one, many, rest string) string {
	return s.text + " " + byNumber(s.count, one, many) + " " + rest + "."
}

func (s subject) has(what string) string { return s.says("has", "have", what) }
func (s subject) is(what string) string  { return s.says("is", "are", what) }

func (a *Answer) groupText(g Group, who subject) string {
	detail := abbreviated(g.Detail, mostDetailLength)
	switch g.Cause {
	case diagnosis.InUse, diagnosis.NoMatch, diagnosis.NoDevices:
		return strings.TrimSpace(a.devicesText(g, who) + " " + sentence(detail))
	case diagnosis.Resources:
		return who.has(shortageText(g.Shortage, who))
	case diagnosis.Unpublished:
		return who.has("a driver that has published only some of its devices so far")
	case diagnosis.Deleted:
		return who.is("being deleted")
	case diagnosis.Cordoned:
		return who.is("cordoned")
	case diagnosis.Tainted:
		if isReservation(g.Taint) {
			return who.is("reserved for another pod, for which room is being made")
		}
		return who.has("the taint " + g.Taint + ", which the pod does not tolerate")
	case diagnosis.Labels:
		text := who.says("does", "do", "not match its node selector or affinity")
		if detail != "" {
			text += " " + who.first + ": " + detail + "."
		}
		return text
	case diagnosis.Undecided:
		return who.says("is", "are", "undecided: the search for devices took too long, and the pod may fit")
	}
	return who.text + ": " + strings.TrimSuffix(detail, ".") + "."
}

// isReservation says whether a taint, as key=value:effect, is the one of preemption.
func isReservation(taint string) bool {
	key, _, _ := strings.Cut(strings.Replace(taint, ":", "=", 1), "=")
	return key == reservation.TaintKey
}

// shortageText follows "has".
func shortageText(s *diagnosis.Shortage, who subject) string {
	switch {
	case s.Resource == corev1.ResourcePods:
		return "no room for another pod"
	case s.Total.IsZero():
		return "no " + string(s.Resource)
	case s.Left.IsZero():
		return "no " + strings.Replace(string(s.Resource), string(corev1.ResourceCPU), "CPU", 1) + " left"
	case who.newNodes:
		return byNumber(who.count, "only ", "at most ") + amountText(s.Resource, s.Left) + " for pods"
	}
	return byNumber(who.count, "only ", "at most ") + amountText(s.Resource, s.Left) + " left"
}

// roomNode is the node on which the search would make room, empty if there is none.
func (a *Answer) roomNode() string {
	if a.Room == nil || cmp.Or(a.Room.Move, a.Room.Evict) == nil {
		return ""
	}
	return cmp.Or(a.Room.Move, a.Room.Evict).Node
}
