package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// repeatable is the annotation of a flag that keeps all of its values, although it is no list.
const repeatable = "repeatable"

// refuseSecondValues makes the flags of a command, and of those below it, refuse a value that would
// replace an earlier one.
func refuseSecondValues(cmd *cobra.Command) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		_, isList := f.Value.(pflag.SliceValue)
		_, keepsAll := f.Annotations[repeatable]
		if !isList && !keepsAll {
			f.Value = &singleValue{Value: f.Value, flag: f}
		}
	})
	for _, c := range cmd.Commands() {
		refuseSecondValues(c)
	}
}

type singleValue struct {
	pflag.Value
	flag *pflag.Flag
	text string
}

func (v *singleValue) Set(text string) error {
	if v.flag.Changed && text != v.text {
		return fmt.Errorf("it takes one value, and already has %q", v.text)
	}
	v.text = text
	return v.Value.Set(text)
}
