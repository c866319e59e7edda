package report

import (
	"cmp"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/util/display"
)

// List is the content of the JSON and YAML output.
type List struct {
	// Problem says why owners may be stale or lack something, empty if they do not.
	Problem string            `json:"problem,omitempty"`
	Owners  []ownership.Owner `json:"owners"`
}

// render writes the view in the form of the options. With a zero time it has no ages,
// with a zero width the table is never too wide.
func (o *Options) render(out io.Writer, v View, now time.Time, width int) error {
	owners := o.selected(v)
	if o.By != "" {
		u := sumUp(v, owners, o.By)
		if o.forPeople() {
			return display.PrintTable(out, u.rows())
		}
		u.Problem = o.problem(v)
		return display.PrintObject(out, o.Output, u)
	}
	switch {
	case !o.forPeople():
		return display.PrintObject(out, o.Output, List{Problem: o.problem(v), Owners: append([]ownership.Owner{}, owners...)})
	case len(owners) == 0:
		return nil
	}
	table := rows(newHolds(v, owners, now))
	if o.Output == Wide {
		return display.PrintTable(out, table)
	}
	_, err := io.WriteString(out, fitted(table, width))
	return err
}

// optionalColumns may be left out in a narrow terminal, the most important first.
var optionalColumns = []string{"NODE", "MEMORY", "GPU", "STATE", "GPUS", "AGE", "CLAIM", "CONTAINERS"}

// fitted is the table that is not wide, with the columns that fit into a width, and a note that
// names the others. With a zero width, all fit.
func fitted(table [][]string, width int) string {
	header := table[0][:narrowColumns]
	without := func(omitted []string) string {
		columns := slices.DeleteFunc(slices.Clone(header), func(column string) bool { return slices.Contains(omitted, column) })
		return display.Table(pick(table, columns))
	}
	if text := without(nil); width <= 0 || widest(text) <= width {
		return text
	}

	var omitted []string
	for i, column := range optionalColumns {
		if widest(without(slices.Concat(omitted, optionalColumns[i+1:]))) > width {
			omitted = append(omitted, column)
		}
	}

	note := "Too narrow for " + strings.Join(omitted, ", ") + ". Use -o wide to see all columns."
	return without(omitted) + display.Wrap(note, "", "", width)
}

// pick returns some columns of the result of [rows]. Without the column CLAIM, a claim that has no pod
// is named in the column POD.
func pick(table [][]string, columns []string) [][]string {
	picked := make([][]string, len(table))
	for i, row := range table {
		for _, column := range columns {
			cell := row[slices.Index(table[0], column)]
			if column == "POD" && cell == "-" && !slices.Contains(columns, "CLAIM") {
				cell = "(claim " + row[slices.Index(table[0], "CLAIM")] + ")"
			}
			picked[i] = append(picked[i], cell)
		}
	}
	return picked
}

// problem says why what is shown may be stale or lack something, empty if it does not.
func (o *Options) problem(v View) string {
	problems := []string{v.problem, v.withoutClaims}
	if o.By != "" {
		problems = append(problems, uncounted(o.selected(v)))
	}
	return joinProblems(problems...)
}

func joinProblems(problems ...string) string {
	return strings.Join(slices.DeleteFunc(problems, func(p string) bool { return p == "" }), "; ")
}

func widest(text string) int {
	most := 0
	for line := range strings.Lines(text) {
		most = max(most, utf8.RuneCountInString(strings.TrimSuffix(line, "\n")))
	}
	return most
}

// hold is an owner in words.
type hold struct {
	owner                              *ownership.Owner
	node, gpu, part, memory, gpus, age string
}

func newHolds(v View, owners []ownership.Owner, now time.Time) []hold {
	// On a device of unknown memory, a claim has a share if another has one.
	claims := map[deviceKey]int{}
	for _, owner := range v.owners {
		if !owner.AdminAccess {
			claims[deviceKey{owner.Device.Pool, owner.Device.Name}]++
		}
	}
	holds := make([]hold, len(owners))
	for i := range owners {
		owner := &owners[i]
		d := owner.Device
		shared := claims[deviceKey{d.Pool, d.Name}] > 1
		h := hold{
			owner: owner, node: v.hardware.nodeOf(d.Pool), gpu: v.hardware.gpuOf(d).name,
			part: partOf(v, owner, shared), memory: memoryText(v, owner), gpus: "-", age: age(owner.Since, now),
		}
		if d.Fraction > 0 {
			h.gpus = parts(d.Fraction)
		}
		holds[i] = h
	}
	return holds
}

// memoryText is the memory that an owner has: "any" for a share that takes none, and so has no limit.
func memoryText(v View, owner *ownership.Owner) string {
	whole, known := v.hardware.memoryOf(owner.Device)
	consumed, consumes := consumedMemory(owner)
	switch {
	case owner.AdminAccess:
		return "-"
	case known && owner.MemoryLimitBytes == nil && v.hardware.partOfDevice(owner) == 1:
		// With all replicas of a device, a claim consumes the memory of just one.
		return whole.String()
	case consumes && consumed.IsZero():
		return "any"
	case consumes && owner.BurstBytes > 0:
		return consumed.String() + ".." + resource.NewQuantity(owner.BurstBytes, resource.BinarySI).String()
	case consumes:
		return consumed.String()
	case known:
		return whole.String()
	}
	return "-"
}

// consumedMemory is what a share takes of the memory.
func consumedMemory(owner *ownership.Owner) (resource.Quantity, bool) {
	for _, name := range []string{devicemodel.CapacityMemory, owner.Device.Driver + "/" + devicemodel.CapacityMemory} {
		if text, ok := owner.Consumed[name]; ok {
			quantity, err := resource.ParseQuantity(text)
			return quantity, err == nil
		}
	}
	return resource.Quantity{}, false
}

// partOf says which part of a GPU is held: "whole", "share", a partition as "1g.10gb@4" by its
// profile and where it starts, or "1g.10gb@4 share"; "admin" is for claims that only observe.
// shared says whether the device has several claims.
func partOf(v View, owner *ownership.Owner, shared bool) string {
	d := owner.Device
	share, known := isShare(v, owner, shared)
	var words []string
	switch {
	case d.Type == devicemodel.TypeMIG || d.Profile != "":
		partition := display.OrDash(d.Profile)
		if name, err := devicemodel.Parse(d.Name); err == nil && name.IsPartition() {
			partition = name.Profile + "@" + strconv.Itoa(name.Start)
		}
		words = append(words, partition)
	case d.IsVFIO():
		words = append(words, devicemodel.TypeVFIO)
	case owner.AdminAccess:
	case !known:
		words = append(words, "-")
	case !share:
		words = append(words, "whole")
	}
	if percent := cmp.Or(owner.Consumed[devicemodel.CapacityComputePercent], "0"); share && percent != "0" {
		words = append(words, "share, "+percent+"% compute")
	} else if share {
		words = append(words, "share")
	}
	if owner.AdminAccess {
		words = append(words, "admin")
	}
	return strings.Join(words, " ")
}

// isShare says whether the claim has less than the whole device. A device that can be
// shared may also be held as a whole; known is false where it cannot be told which.
func isShare(v View, owner *ownership.Owner, shared bool) (share, known bool) {
	switch part := v.hardware.partOfDevice(owner); {
	case owner.Device.ShareID == "" || owner.AdminAccess || owner.Device.Fraction == 1:
		return false, true
	case part > 0:
		return part < 1, true
	case shared || owner.Device.Type == devicemodel.TypeGPU && owner.Device.Fraction > 0:
		return true, true
	}
	whole, knowsWhole := v.hardware.memoryOf(owner.Device)
	consumed, consumes := consumedMemory(owner)
	return knowsWhole && consumes && consumed.Cmp(whole) < 0, knowsWhole && consumes
}

// use is a pod's use of a device in words.
type use struct{ pod, state, containers, uid, workload string }

// uses are those of all pods, or a row of dashes if there is none.
func (h hold) uses() []use {
	if len(h.owner.Consumers) == 0 {
		return []use{{"-", "-", "-", "-", "-"}}
	}
	var all []use
	for _, c := range h.owner.Consumers {
		var containers []string
		for _, container := range c.Containers {
			text := container.Name
			if container.Kind != ownership.RegularContainer {
				text = string(container.Kind) + ":" + text
			}
			containers = append(containers, text)
		}
		all = append(all, use{
			pod: c.Name, state: string(c.State), containers: display.OrDash(strings.Join(containers, ",")),
			uid: string(c.UID), workload: workloadText(c.Workload),
		})
	}
	return all
}

func workloadText(w *ownership.Workload) string {
	if w == nil {
		return "-"
	}
	return w.Kind + "/" + w.Name
}

// narrowColumns is the number of columns in a table that is not wide.
const narrowColumns = 11

func rows(holds []hold) [][]string {
	table := [][]string{{
		"NODE", "GPU", "PART", "MEMORY", "GPUS", "NAMESPACE", "CLAIM", "POD", "STATE", "CONTAINERS", "AGE",
		"WORKLOAD", "REQUEST", "DEVICE", "UUID", "PARENT UUID", "SHARE ID", "CLAIM UID", "POD UID",
	}}
	for _, h := range holds {
		claim, d := h.owner.Claim, h.owner.Device
		for _, u := range h.uses() {
			table = append(table, []string{
				h.node, h.gpu, h.part, h.memory, h.gpus, claim.Namespace, claim.Name, u.pod, u.state, u.containers, h.age,
				u.workload, display.OrDash(h.owner.Request), d.Name, display.OrDash(d.UUID),
				display.OrDash(d.ParentUUID), display.OrDash(string(d.ShareID)), string(claim.UID), u.uid,
			})
		}
	}
	return table
}
