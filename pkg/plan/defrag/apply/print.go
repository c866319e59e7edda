package apply

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/display"
)

// mostLines is how many lines of steps or of outcomes are printed, unless all are asked for.
const mostLines = 12

// remedies are the flags that remove obstacles.
var remedies = map[simulate.ObstacleKind]string{
	simulate.ObstacleJob:       " (--include-jobs)",
	simulate.ObstacleCritical:  " (--include-critical)",
	simulate.ObstacleGroup:     " (--include-groups)",
	simulate.ObstacleLocalData: " (--include-local-data)",
	defrag.ObstacleMaxMoves:    " (--max-moves)",
}

// Remedy follows the description of an obstacle, and names the flag that removes it, if any.
func Remedy(o simulate.Obstacle) string { return remedies[o.Kind] }

// Printer writes plans and results for people.
type Printer struct {
	Out io.Writer
	// All prints every step and every GPU, where otherwise the text fits on a screen.
	All bool
}

func (p Printer) print(lines []string) error {
	for i := range lines {
		lines[i] = display.Visible(lines[i])
	}
	_, err := io.WriteString(p.Out, strings.Join(lines, "\n")+"\n")
	return err
}

// Plan prints a plan.
func (p Printer) Plan(plan *defrag.Plan) error {
	lines := []string{summary(plan)}
	if plan.Incomplete {
		lines = append(lines, "The search reached its limit. Another run after these moves may find more.")
	}
	if steps := p.steps(plan.Steps); len(steps) > 0 {
		lines = slices.Concat(lines, []string{""}, steps)
	}
	if down := downtime(plan); len(down) > 0 {
		lines = append(lines, "", "Down until replaced, as each is its workload's only ready pod: "+display.Some(down, 3))
	}
	if blocked := p.blocked(plan.Blocked); len(blocked) > 0 {
		lines = slices.Concat(lines, []string{"", "What keeps other GPUs partly used:"}, blocked)
	}
	return p.print(lines)
}

func downtime(plan *defrag.Plan) (pods []string) {
	for _, step := range plan.Steps {
		for _, m := range step.Moves {
			if name := m.Namespace + "/" + m.Name; m.Downtime && !slices.Contains(pods, name) {
				pods = append(pods, name)
			}
		}
	}
	return pods
}

func summary(plan *defrag.Plan) string {
	if len(plan.Steps) == 0 {
		return fmt.Sprintf("No moves would gain anything. Free GPUs: %d.", plan.Before.FreeGPUs)
	}
	return fmt.Sprintf("%s in %s. %s", count(plan.Moves(), "move"), count(len(plan.Steps), "step"), change(plan.Before, plan.After))
}

// change speaks of large partitions only as a gain. There are fewer also where a GPU has become free.
func change(before, after defrag.Totals) string {
	text := fmt.Sprintf("Free GPUs: %d -> %d.", before.FreeGPUs, after.FreeGPUs)
	if after.LargePartitions > before.LargePartitions {
		text += fmt.Sprintf(" Large partitions that fit on GPUs in use: %d -> %d.", before.LargePartitions, after.LargePartitions)
	}
	return text
}

func (p Printer) steps(steps []defrag.Step) (lines []string) {
	for i, step := range steps {
		if !p.All && i > 0 && len(lines)+1+len(step.Moves) > mostLines {
			rest := defrag.Plan{Steps: steps[i:]}
			return append(lines, fmt.Sprintf("... and %s with %s (--all lists them)", count(len(rest.Steps), "more step"), count(rest.Moves(), "move")))
		}
		heading := fmt.Sprintf("%d. To %s", i+1, purpose(step.Gains, step.For))
		if step.For == nil && len(step.Gains) == 1 && step.Gains[0].Product != "" {
			heading += " (" + step.Gains[0].Product + ")"
		}
		if len(step.Uses) > 0 {
			heading += ", using up " + display.Some(gpuNames(step.Uses), 3)
		}
		lines = append(lines, heading+":")
		for _, m := range step.Moves {
			lines = append(lines, "   "+moveText(m, step))
		}
	}
	return lines
}

func gpuNames(gpus []defrag.GPU) (names []string) {
	for _, gpu := range gpus {
		names = append(names, gpu.String())
	}
	return names
}

// purpose follows "to".
func purpose(gains []defrag.Gain, room *defrag.Room) string {
	if room != nil {
		return fmt.Sprintf("make room for pod %s/%s on %s", room.Namespace, room.Name, room.Node)
	}
	var whole []defrag.GPU
	var texts []string
	for _, gain := range gains {
		if gain.Profile == "" {
			whole = append(whole, gain.GPU)
		} else {
			texts = append(texts, fmt.Sprintf("make room for a %s partition on %s", gain.Profile, gain.GPU))
		}
	}
	if len(whole) > 0 {
		texts = slices.Insert(texts, 0, "free "+display.Some(gpuNames(whole), 3))
	}
	return strings.Join(texts, " and ")
}

// moveText leaves out where a pod comes from if the step's heading says so.
func moveText(m defrag.Move, step defrag.Step) string {
	from, to := m.From.GPUs(), m.To.GPUs()
	text := fmt.Sprintf("move %s/%s (%s)", m.Namespace, m.Name, devicesText(m.From.Devices))
	if slices.Equal(from, to) {
		return text + " within its GPU"
	}
	if step.For != nil || len(step.Gains) != 1 || !slices.Equal(from, []defrag.GPU{step.Gains[0].GPU}) {
		text += " from " + display.Some(gpuNames(from), 2)
	}
	text += " to " + display.Some(gpuNames(to), 2)
	if kind := m.To.Devices[0].Kind; len(m.From.Devices) == 1 && kind != m.From.Devices[0].Kind {
		text += " (" + kind + ")"
	}
	return text
}

func devicesText(devices []simulate.Device) string {
	if len(devices) != 1 {
		return count(len(devices), "device")
	}
	d := devices[0]
	memory := d.Consumed[devicemodel.CapacityMemory]
	name, err := devicemodel.Parse(d.Device)
	switch {
	case d.Share && memory.IsZero():
		return "a replica"
	case d.Share:
		return memory.String() + " share"
	case err == nil && name.IsPartition():
		return name.Profile
	}
	return "whole GPU"
}

// blocked has a line for each kind of obstacle, with an example.
func (p Printer) blocked(all []defrag.Blocked) (lines []string) {
	var rows [][]string
	var groups [][]defrag.Blocked
	for _, b := range all {
		i := slices.IndexFunc(groups, func(group []defrag.Blocked) bool { return group[0].Obstacle.Kind == b.Obstacle.Kind })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], b)
	}
	slices.SortStableFunc(groups, func(a, b []defrag.Blocked) int { return len(b) - len(a) })
	for _, group := range groups {
		if !p.All && len(group) > 1 {
			rows = append(rows, []string{count(len(group), "GPU"), blockedText(group[0], "such as pod ")})
			continue
		}
		for _, b := range group {
			rows = append(rows, []string{b.GPU.String(), blockedText(b, "pod ")})
		}
	}
	for line := range strings.Lines(display.Columns(rows, 2)) {
		lines = append(lines, "   "+strings.TrimRight(line, " \n"))
	}
	return lines
}

func blockedText(b defrag.Blocked, beforePod string) string {
	text := defrag.Describe(b.Obstacle) + Remedy(b.Obstacle)
	if b.Pod == "" {
		return text
	}
	return beforePod + b.Pod + ": " + text
}

// Result prints what a run did.
func (p Printer) Result(r *Result) error {
	var lines []string
	for _, o := range r.Gained {
		line := "Done: " + purpose(o.Gains, o.For)
		if len(o.TakenBy) > 0 {
			line += "; since taken by " + display.Some(o.TakenBy, 3)
		}
		lines = append(lines, line)
	}
	lines = p.shortened(lines, "done")
	var missed []string
	for _, o := range r.Missed {
		missed = append(missed, "Not done: "+purpose(o.Gains, o.For)+": "+o.Reason)
	}
	total := "Evicted " + count(len(r.Moves), "pod") + "."
	if r.After != nil {
		total += " " + change(r.Before, *r.After)
	}
	return p.print(slices.Concat([]string{""}, lines, p.shortened(missed, "not done"), []string{total}))
}

func (p Printer) shortened(lines []string, rest string) []string {
	const most = mostLines / 2
	if p.All || len(lines) <= most {
		return lines
	}
	return append(lines[:most-1], fmt.Sprintf("... and %d more steps %s", len(lines)-most+1, rest))
}

func count(n int, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprintf("%d %s", n, what)
}
