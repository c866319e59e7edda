package why

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// The headings of the parts of a [Text]. Asks is a sentence that needs none.
const (
	HeadingObstacles = "In its way"
	HeadingHelp      = "What would help"
)

// Text is an answer in sentences. Their number and length are bounded. They are neither wrapped nor
// escaped, and have commands and expressions in backticks.
type Text struct {
	Summary   string     `json:"summary"`
	Asks      string     `json:"asks,omitempty"`
	Obstacles []Sentence `json:"obstacles,omitempty"`
	Help      []Sentence `json:"help,omitempty"`
}

// Sentence is one point, in one sentence or a few.
type Sentence struct {
	Text string `json:"text"`
	// Nodes are all that an obstacle is about.
	Nodes []string `json:"-"`
	// Kind is set for help, and Room for help that speaks of one.
	Kind HelpKind   `json:"kind,omitempty"`
	Room *room.Room `json:"-"`
}

// Text puts the answer in words.
func (a *Answer) Text() Text {
	t := a.text()
	t.Summary = joined([]string{t.Summary, a.EarlierPod})
	return t
}

func (a *Answer) text() Text {
	if a.partial != nil {
		return *a.partial
	}
	t := Text{Summary: "Pod " + a.Namespace + "/" + a.Name + " " + a.verdict() + "."}
	if a.Problem != "" && a.Predecessor != "" {
		t.Help = []Sentence{{Kind: HelpChange, Text: rolloutAdvice(a.deployment, a.Predecessor, "quota")}}
	}
	t.Help = append(t.Help, a.Borrow.borrowAdvice()...)
	if a.kueue != "" && len(a.Nodes.Fit) == 0 {
		t.Help = append(t.Help, Sentence{Kind: HelpNone, Text: a.kueue})
	}
	if a.Problem != "" || a.Unexamined {
		return t
	}
	if asks := a.asksText(); asks != "" {
		t.Asks = "It asks for " + asks + "."
	}
	if len(a.Nodes.Fit) == 0 {
		t.Obstacles = a.obstacles()
		t.Help = append(t.Help, a.help()...)
		return t
	}
	if gets := devicesText(devicesOf(a.Gets)); gets != "" {
		t.Asks += " On " + a.Nodes.Fit[0].Name + " it would get " + gets + "."
	}
	if a.Doubt != "" {
		t.Obstacles = append(t.Obstacles, Sentence{Text: sentence(a.Doubt)})
	}
	if a.SchedulerMessage != "" {
		t.Obstacles = append(t.Obstacles, Sentence{Text: "kube-scheduler last said: " + abbreviated(a.SchedulerMessage, mostLineLength)})
	}
	return t
}

// mostLineLength leaves room for more in the 1,024 bytes of an Event's note.
const mostLineLength = 900

// Line says what the pod asks for and what is in its way. It names no other pod.
func (a *Answer) Line() string {
	t := a.Text()
	if len(t.Obstacles) == 0 {
		return abbreviated(sentence("it "+a.verdict()), mostLineLength)
	}
	texts := []string{t.Asks}
	for _, s := range t.Obstacles {
		texts = append(texts, s.Text)
	}
	return abbreviated(strings.Join(texts, " "), mostLineLength)
}

// Line is [Answer.Line] for one pod of a plan. It is empty if the pod's diagnosis shows no obstacle, or if
// it has none.
func Line(n *simulate.NotPlaced) string {
	a := newAnswer(n.Namespace, n.Name, n.Reason, n.Diagnosis)
	if len(a.obstacles()) == 0 {
		return ""
	}
	return a.Line()
}

// verdict follows the pod's name.
func (a *Answer) verdict() string {
	nodes := a.Nodes
	switch {
	case a.Problem != "":
		return "fits nowhere: " + a.Problem
	case a.Unexamined:
		return "has no place, and was not examined: `apportion explain pod` says why"
	case len(nodes.Fit) > 0 && a.Doubt != "":
		return "has room on " + names(fitNames(nodes.Fit), 3, "and", "more") + ", but may not be bound"
	case len(nodes.Fit) == 1:
		return "fits on " + nodes.Fit[0].Name
	case len(nodes.Fit) > 1:
		return fmt.Sprintf("fits on %d of %d nodes: %s", len(nodes.Fit), nodes.Total, names(fitNames(nodes.Fit), 3, "and", "more"))
	case nodes.Total == 0 && len(a.InstanceTypes.Fit) > 0:
		return "needs a new node, as there is none"
	case nodes.Total+a.InstanceTypes.Total == 0:
		return "fits nowhere, as there is no node"
	case nodes.Total == 0:
		return "fits on no instance type, and there is no node"
	case nodes.Total == 1:
		return "does not fit on the only node"
	}
	return fmt.Sprintf("fits on none of the %d nodes", nodes.Total)
}

func fitNames(places []Fit) (all []string) {
	for _, place := range places {
		all = append(all, place.Name)
	}
	return all
}

func devicesOf(claims []simulate.Claim) (all []simulate.Device) {
	for _, claim := range claims {
		all = append(all, claim.Devices...)
	}
	return all
}

// profile matches the name of a MIG profile.
var profile = regexp.MustCompile(`^(\d+c\.)?\d+g\.\d+gb`)

// devicesText says what a pod has or gets: "one 10Gi share", "2 x 3g.40gb partition".
func devicesText(devices []simulate.Device) string {
	var kinds []string
	counts := map[string]int{}
	for _, d := range devices {
		kind := productName(d.Kind)
		switch memory := d.Consumed[devicemodel.CapacityMemory]; {
		case d.Share && d.Replicas > 0:
			kind = "replica"
		case d.Share && !memory.IsZero():
			kind = memoryText(memory.Value()) + " share"
		case d.Share:
			kind = "share"
		case kind == devicemodel.TypeGPU:
			kind = "GPU"
		case profile.MatchString(kind):
			kind += " partition"
		case kind == "":
			kind = "device"
		}
		if counts[kind]++; !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	for i, kind := range kinds {
		if kinds[i] = "one " + kind; counts[kind] > 1 {
			kinds[i] = fmt.Sprintf("%d x %s", counts[kind], kind)
		}
	}
	return listSome(kinds, 2, "and", "other kinds")
}
