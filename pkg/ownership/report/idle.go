package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/util/display"
)

// IdleMetric is the exporter's metric of how long holders have been idle.
const IdleMetric = "apportion_idle_seconds"

// IdleOptions say who counts as idle.
type IdleOptions struct {
	// AtLeast leaves out those who have been idle for less.
	AtLeast time.Duration
	// Measure returns the samples of [IdleMetric] of some nodes, or more. With an error, it may return a
	// part of them.
	Measure func(ctx context.Context, nodes []string) (model.Vector, error)
}

// IdleList is the content of the JSON and YAML output of [Options.ShowIdle].
type IdleList struct {
	// Problem says why owners may be stale or missing, empty if they are not.
	Problem string `json:"problem,omitempty"`
	// Owners are sorted by how long they have been idle, the longest first.
	Owners []IdleOwner `json:"owners"`
	// NotMeasured is how many others may be idle too.
	NotMeasured int `json:"notMeasured"`
}

// IdleOwner is an owner that does not use what it holds.
type IdleOwner struct {
	ownership.Owner
	IdleSeconds float64 `json:"idleSeconds"`
}

// ShowIdle prints the owners that are idle on out, and problems and hints on notes. It fails if there
// are owners and none is measured, which must not read as if all were at work.
func (o *Options) ShowIdle(ctx context.Context, source Source, idle IdleOptions, out, notes io.Writer) error {
	v, err := source.Read(ctx)
	if err != nil {
		return err
	}
	owners := slices.DeleteFunc(o.selected(v), func(owner ownership.Owner) bool { return owner.AdminAccess })
	list := IdleList{Owners: []IdleOwner{}}
	if len(owners) == 0 {
		err = o.checkNames(v)
	} else {
		list, err = idle.list(ctx, v, owners)
	}
	if err != nil {
		return err
	}
	list.Problem = joinProblems(v.problem, list.Problem)
	if !o.forPeople() {
		return errors.Join(display.PrintObject(out, o.Output, list), printNotes(notes, list.Problem))
	}
	switch {
	case len(owners) == 0:
		return printNotes(notes, list.Problem, o.nothing(v))
	case len(list.Owners) == 0 && idle.AtLeast > 0:
		return printNotes(notes, list.Problem, "No holder is known to have been idle for "+duration.HumanDuration(idle.AtLeast))
	case len(list.Owners) == 0:
		return printNotes(notes, list.Problem, "No holder is known to be idle")
	}
	return errors.Join(display.PrintTable(out, o.idleRows(v, list.Owners)), printNotes(notes, list.Problem, idleTotal(list.Owners)))
}

// list measures some owners.
func (idle IdleOptions) list(ctx context.Context, v View, owners []ownership.Owner) (IdleList, error) {
	nodes := sets.New[string]()
	for _, owner := range owners {
		nodes.Insert(v.hardware.nodeOf(owner.Device.Pool))
	}
	samples, err := idle.Measure(ctx, sets.List(nodes))
	list, seconds := IdleList{Owners: []IdleOwner{}}, idleSeconds(samples)
	for _, owner := range owners {
		key := owner.Key()
		switch s, measured := seconds[holdKey{string(key.ClaimUID), key.Device, string(key.ShareID)}]; {
		case !measured:
			list.NotMeasured++
		case s > 0 && s >= idle.AtLeast.Seconds():
			list.Owners = append(list.Owners, IdleOwner{owner, s})
		}
	}
	slices.SortStableFunc(list.Owners, func(a, b IdleOwner) int { return cmp.Compare(b.IdleSeconds, a.IdleSeconds) })
	if list.NotMeasured == 0 {
		return list, ctx.Err()
	}
	if err == nil {
		err = errors.New("a claim has no " + IdleMetric + " before it is prepared, or where its use cannot be measured, or from an exporter that is older than this command")
	}
	if list.NotMeasured == len(owners) {
		return list, fmt.Errorf("no holder is measured: %w", err)
	}
	list.Problem = fmt.Sprintf("%d of %d holders are not measured: %v", list.NotMeasured, len(owners), err)
	return list, ctx.Err()
}

// holdKey is what the labels of a series say of a hold.
type holdKey struct{ claimUID, device, shareID string }

// idleSeconds sorts samples by hold. Prometheus may have several, of which the least is certain.
func idleSeconds(samples model.Vector) map[holdKey]float64 {
	seconds := map[holdKey]float64{}
	for _, s := range samples {
		key, value := holdKey{string(s.Metric["claim_uid"]), string(s.Metric["device"]), string(s.Metric["share_id"])}, float64(s.Value)
		if other, twice := seconds[key]; value >= 0 && value < longest.Seconds() && (!twice || value < other) {
			seconds[key] = value
		}
	}
	return seconds
}

// longest is more than any holder can have been idle, and less than a duration holds.
const longest = 100 * 365 * 24 * time.Hour

// idleColumns are the columns of the table of owners that follow IDLE, unless it is wide.
var idleColumns = []string{"GPUS", "MEMORY", "NAMESPACE", "POD", "STATE", "NODE"}

func (o *Options) idleRows(v View, owners []IdleOwner) [][]string {
	columns := idleColumns
	if o.Output == Wide {
		columns = rows(nil)[0]
	}
	plain := make([]ownership.Owner, len(owners))
	for i := range owners {
		plain[i] = owners[i].Owner
	}
	table := [][]string{append([]string{"IDLE"}, columns...)}
	for i, h := range newHolds(v, plain, o.Now()) {
		for _, cells := range pick(rows([]hold{h}), columns)[1:] {
			row := []string{duration.HumanDuration(time.Duration(owners[i].IdleSeconds * float64(time.Second)))}
			table = append(table, append(row, cells...))
		}
	}
	return table
}

func idleTotal(owners []IdleOwner) string {
	gpus := 0.0
	for _, owner := range owners {
		gpus += owner.Device.Fraction
	}
	return "GPUs held but idle: " + parts(gpus)
}
