package command

import (
	"slices"

	"github.com/spf13/pflag"
)

const headingAnnotation = "heading"

// AddUnder adds the flags that declare makes, which a long help lists under a heading.
func AddUnder(flags *pflag.FlagSet, heading string, declare func(*pflag.FlagSet)) {
	group := pflag.NewFlagSet(heading, pflag.ContinueOnError)
	declare(group)

	group.VisitAll(func(f *pflag.Flag) {
		if f.Annotations == nil {
			f.Annotations = map[string][]string{}
		}
		f.Annotations[headingAnnotation] = []string{heading}
		flags.AddFlag(f)
	})
}

// IsUnder reports whether a flag was added under a heading.
func IsUnder(f *pflag.Flag, heading string) bool {
	return slices.Contains(f.Annotations[headingAnnotation], heading)
}
