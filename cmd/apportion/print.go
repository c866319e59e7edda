package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/util/display"
)

// outputFlag is the value of -o, or of another flag that takes one of a few words.
type outputFlag struct {
	value   string
	allowed []string
}

func newOutputFlag(allowed ...string) *outputFlag {
	return &outputFlag{value: allowed[0], allowed: allowed}
}

func (f *outputFlag) String() string { return f.value }
func (f *outputFlag) Type() string   { return strings.Join(f.allowed, "|") }

func (f *outputFlag) Set(value string) error {
	if forPeople(value) && forPeople(f.allowed[0]) {
		value = f.allowed[0]
	}
	if !slices.Contains(f.allowed, value) {
		return fmt.Errorf("valid values: %s", strings.Join(f.allowed, ", "))
	}
	f.value = value
	return nil
}

// forPeople says whether a form is one of the two names that commands have for their plain output.
func forPeople(form string) bool { return form == "table" || form == "text" }

// text is a value in the form that was asked for.
func (f *outputFlag) text(value any, table string) (string, error) {
	if forPeople(f.value) {
		return table, nil
	}
	return display.Object(f.value, value)
}

// printDocuments prints values as documents of YAML.
func printDocuments[T any](out io.Writer, values []T) error {
	var texts []string
	for _, value := range values {
		text, err := display.Object("yaml", value)
		if err != nil {
			return err
		}
		texts = append(texts, text)
	}
	_, err := io.WriteString(out, strings.Join(texts, "---\n"))
	return err
}
