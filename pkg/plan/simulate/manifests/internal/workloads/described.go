package workloads

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/util/natural"
	"apportion.dev/apportion/pkg/util/userfile"
)

// Description says where the objects of a kind have their pod templates and counts.
type Description struct {
	Group   string         `json:"group"`
	Kind    string         `json:"kind"`
	PodSets []DescribedSet `json:"podSets"`
}

// DescribedSet is a [podSet] as paths: names of fields, joined by dots.
type DescribedSet struct {
	// ForEach is a list or a map with one set in each item. The other paths then start at the item.
	ForEach string `json:"forEach,omitempty"`
	// Template is a pod template, or else PodSpec the spec of one; "." for the item itself.
	Template string `json:"template,omitempty"`
	PodSpec  string `json:"podSpec,omitempty"`
	// Replicas are multiplied. Each must be in the object, or in one of its items.
	Replicas []string `json:"replicas,omitempty"`
}

// GroupKind is the kind that is described.
func (d Description) GroupKind() schema.GroupKind {
	return schema.GroupKind{Group: d.Group, Kind: d.Kind}
}

// ParseDescriptions reads the JSON of a file of them.
func ParseDescriptions(data []byte) ([]Description, error) {
	var file struct {
		Kinds []Description `json:"kinds"`
	}
	if err := yaml.UnmarshalStrict(data, &file); err != nil {
		return nil, userfile.Explain(err)
	}
	if len(file.Kinds) == 0 {
		return nil, errors.New("kinds is missing: list the kinds there")
	}
	seen := map[schema.GroupKind]bool{}
	for i, d := range file.Kinds {
		_, builtIn := kinds[d.GroupKind()]
		switch {
		case d.Group == "" && d.Kind != "PodTemplate" || strings.Contains(d.Group, "/") || d.Kind == "" || len(d.PodSets) == 0:
			return nil, fmt.Errorf("kind %d: specify its group without a version, its kind and its podSets", i+1)
		case builtIn || seen[d.GroupKind()]:
			return nil, fmt.Errorf("%s is known already: remove it", d.GroupKind())
		case slices.ContainsFunc(d.PodSets, func(s DescribedSet) bool { return (s.Template == "") == (s.PodSpec == "") }):
			return nil, fmt.Errorf("%s: give each of its podSets either a template or a podSpec", d.GroupKind())
		}
		seen[d.GroupKind()] = true
	}
	return file.Kinds, nil
}

// pods reads an object of the kind. A set that the object lacks is left out, but one must be there.
func (d Description) pods(r *reading) (sets []podSet) {
	missed := ""
	for _, described := range d.PodSets {
		items := r.itemsAt(described.ForEach)
		if len(items) == 0 {
			missed = described.ForEach
		}
		for _, name := range slices.SortedFunc(maps.Keys(items), natural.Compare) {
			set := podSet{role: name, count: 1}
			var found bool
			if described.Template != "" {
				found = r.valueAt(items[name], described.Template, &set.template)
			} else {
				found = r.valueAt(items[name], described.PodSpec, &set.template.Spec)
			}
			if !found {
				missed = cmp.Or(described.Template, described.PodSpec)
				continue
			}
			if len(set.template.Spec.Containers) == 0 {
				r.fail("%s has no containers: correct the description of its kind", cmp.Or(described.Template, described.PodSpec))
			}
			for _, path := range described.Replicas {
				var n *int32
				if !r.valueAt(items[name], path, &n) {
					r.lacksCount(path, name, items)
				}
				set.count = min(set.count*r.count(path, n, 1), math.MaxInt32)
			}
			prefix := r.Name
			if len(d.PodSets) > 1 || name != "" {
				prefix += "-" + strconv.Itoa(len(sets))
			}
			set.each = numbered(prefix)
			sets = append(sets, set)
		}
	}
	if len(sets) == 0 {
		r.unknown = "it has no pod template where the description of its kind says: correct that"
	} else if missed != "" && r.podSpecs() > len(sets) {
		r.unknown = "it has pods that are not described, and nothing at " + missed + ": correct the description of its kind"
	}
	if r.unknown != "" {
		return nil
	}
	return sets
}

// lacksCount takes a path for an optional field only if another item shows that it is right.
func (r *reading) lacksCount(path, item string, items map[string]json.RawMessage) {
	for _, other := range items {
		if r.valueAt(other, path, new(json.RawMessage)) {
			r.warnings = append(r.warnings, "item "+item+" has no "+path+", which counts as 1")
			return
		}
	}

	r.unknown = "its count " + path + " was found nowhere: write it in the object, or correct the description of its kind"
	if item != "" {
		r.unknown += ", whose paths start at each item of forEach"
	}
}

var containersField = regexp.MustCompile(`"containers"\s*:\s*\[`)

// podSpecs counts the lists of containers in an object. In a string, the quotes would be escaped.
func (o *Object) podSpecs() int { return len(containersField.FindAllIndex(o.JSON, -1)) }

// itemsAt returns the items of a list or a map by their keys, and for no path the object itself.
func (r *reading) itemsAt(path string) (items map[string]json.RawMessage) {
	if path == "" {
		return map[string]json.RawMessage{"": r.JSON}
	}
	var raw json.RawMessage
	if r.valueAt(r.JSON, path, &raw) && !bytes.HasPrefix(raw, []byte("[")) {
		r.valueAt(r.JSON, path, &items)
		return items
	}
	var list []json.RawMessage
	r.valueAt(r.JSON, path, &list)
	items = map[string]json.RawMessage{}
	for i, item := range list {
		items[strconv.Itoa(i)] = item
	}
	return items
}

// valueAt decodes the value at a path, and says whether there is one.
func (r *reading) valueAt(raw json.RawMessage, path string, into any) bool {
	for field := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '.' }) {
		var fields map[string]json.RawMessage
		if bytes.HasPrefix(raw, []byte("[")) {
			r.fail("%s: a list comes before %s, and a list within a list cannot be described: specify the pods as Pods or Deployments", path, field)
			return false
		}
		if err := json.Unmarshal(raw, &fields); err != nil {
			r.fail("%s: what comes before %s is not an object: correct the description of its kind", path, field)
			return false
		}
		if raw = fields[field]; raw == nil || string(raw) == "null" {
			return false
		}
	}
	if err := r.files.decode(raw, into); err != nil {
		r.fail("%s: %w", path, err)
	}
	return r.ok()
}
