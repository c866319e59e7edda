package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
)

func readSchema() (*schema, error) {
	const file = "deployments/helm/apportion/values.schema.json"
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var s schema
	if err := json.Unmarshal(data, &s); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &s, nil
}

// schema is the part of the chart's JSON schema that says which values Helm accepts.
type schema struct {
	Type       jsonTypes          `json:"type"`
	Enum       []json.RawMessage  `json:"enum"`
	Properties map[string]*schema `json:"properties"`
	Items      *schema            `json:"items"`
}

// jsonTypes is written as one string or as a list.
type jsonTypes []string

func (t *jsonTypes) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		data = slices.Concat([]byte("["), data, []byte("]"))
	}
	return json.Unmarshal(data, (*[]string)(t))
}

// accepts says whether the schema has the value at a path ("a.b"; "a.[].b" in a list) and allows
// each of the forms: the name of a JSON type, or "=" and a constant in JSON.
func (s *schema) accepts(path string, forms []string) bool {
	for key := range strings.SplitSeq(path, ".") {
		if key == "[]" {
			s = s.Items
		} else {
			s = s.Properties[key]
		}
		if s == nil {
			return false
		}
	}
	listed := false
	for _, form := range forms {
		constant, isConstant := strings.CutPrefix(form, "=")
		listed = listed || isConstant
		switch {
		case isConstant && s.Enum != nil && !slices.ContainsFunc(s.Enum, func(v json.RawMessage) bool { return string(v) == constant }):
			return false
		case !isConstant && s.Type != nil && !slices.Contains(s.Type, form):
			return false
		}
	}
	// A value that was free must not be limited to a list.
	return listed || s.Enum == nil
}

// lines describes every value below a path, in the form that [schema.accepts] checks.
func (s *schema) lines(path ...string) []string {
	var lines []string
	if len(path) > 0 {
		words := append([]string{"value", strings.Join(path, ".")}, s.Type...)
		for _, constant := range s.Enum {
			words = append(words, "="+string(constant))
		}
		lines = append(lines, strings.Join(words, " "))
	}
	for key, child := range s.Properties {
		lines = append(lines, child.lines(append(slices.Clip(path), key)...)...)
	}
	if s.Items != nil {
		lines = append(lines, s.Items.lines(append(slices.Clip(path), "[]")...)...)
	}
	return lines
}
