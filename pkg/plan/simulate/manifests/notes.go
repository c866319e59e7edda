package manifests

import (
	"fmt"
	"slices"
)

// maxNotes is how many warnings about the files' text are shown.
const maxNotes = 10

// note records that something in the files does not count.
func (o *Objects) note(warning string) {
	switch {
	case slices.Contains(o.notes, warning):
	case len(o.notes) < maxNotes:
		o.notes = append(o.notes, warning)
	default:
		o.moreNotes++
	}
}

func (o *Objects) readingWarnings() []string {
	warnings := slices.Clone(o.notes)
	if o.moreNotes > 0 {
		warnings = append(warnings, fmt.Sprintf("%d more warnings about the files are not shown", o.moreNotes))
	}
	return warnings
}
