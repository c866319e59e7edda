package gpumetrics

import (
	"cmp"
	"slices"
	"sync"
)

// field is a known field, and where its value comes from.
type field struct {
	Field
	source
	// standard is true for those of DCGM's default list.
	standard bool
}

// standardField marks a field of DCGM's default list.
func (f field) standardField() field {
	f.standard = true
	return f
}

// perInstance marks a field for which MIG partitions have values, too.
func (f field) perInstance() field {
	f.PerInstance = true
	return f
}

// by marks a counter that has several values, told apart by a label.
func (f field) by(label string) field {
	f.By = label
	return f
}

func gauge(name, help string, s source) field {
	return field{Name: name, Help: help, Type: Gauge, source: s}
}

func counter(name, help string, s source) field {
	return field{Name: name, Help: help, Type: Counter, source: s}
}

// text is a label, which a GPU's partitions have as well.
func text(name, help string, s source) field {
	return field{Name: name, Help: help, Type: Label, PerInstance: true, source: s}
}

// allFields are all known fields, by name.
var allFields = sync.OnceValue(func() []field {
	fields := withNewNames(slices.Concat(
		clockFields(), powerFields(), utilizationFields(), memoryFields(), errorFields(),
		linkFields(), profilingFields(), identityFields(),
	))
	for i := range fields {
		fields[i].OverTime = fields[i].sampled || fields[i].metric != nil || fields[i].field != nil && fields[i].field.rate
	}
	slices.SortFunc(fields, func(a, b field) int { return cmp.Compare(a.Name, b.Name) })
	return fields
})

// Fields are all known fields, by name.
func Fields() []Field {
	fields := make([]Field, 0, len(allFields()))
	for _, f := range allFields() {
		fields = append(fields, f.Field)
	}
	return fields
}

// Default are the names of the known fields of DCGM's default list, sorted.
func Default() []string {
	var names []string
	for _, f := range allFields() {
		if f.standard {
			names = append(names, f.Name)
		}
	}
	return names
}

// lookup finds a field by its name.
func lookup(name string) (field, bool) {
	fields := allFields()
	i := slices.IndexFunc(fields, func(f field) bool { return f.Name == name })
	if i < 0 {
		return field{}, false
	}
	return fields[i], true
}
