// Package typefile turns the instance types that a user names into those that a plan needs. They
// come from the catalog, and from files with prices, zones, resources, and additional types.
//
// It knows the form of these files and the catalog, and nothing of pods.
package typefile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/nodeconfig"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/userfile"
)

// Options are what is common to all types.
type Options struct {
	// Zones apply to the types whose zones no file gives.
	Zones []string
	// Policy is the policy of their node drivers.
	Policy catalog.Policy
}

// entry is an instance type of a file.
type entry struct {
	// Name names a type in the catalog, unless Product and GPUs describe another.
	Name string `json:"name"`
	// Price is in any unit, 0 if unknown.
	Price float64  `json:"price,omitempty"`
	Zones []string `json:"zones,omitempty"`
	// Labels are more labels of its nodes, each with the values that are possible.
	Labels map[string]values `json:"labels,omitempty"`
	Taints []corev1.Taint    `json:"taints,omitempty"`
	// Allocatable is what pods can use on its nodes.
	Allocatable corev1.ResourceList `json:"allocatable,omitempty"`
	// VolumeLimits and Offerings are as in [simulate.InstanceType].
	VolumeLimits map[string]int      `json:"volumeLimits,omitempty"`
	Offerings    []simulate.Offering `json:"offerings,omitempty"`
	// Topology and Devices are as [FromNode] finds them.
	Topology []catalog.Location `json:"topology,omitempty"`
	Devices  []driverDevices    `json:"devices,omitempty"`
	// Config is that of the GPUFleet's profile which its nodes will have.
	Config *fleet.NodeConfig `json:"config,omitempty"`
}

// ownFields are the fields of an entry that the catalog does not know.
var ownFields = []string{"price", "zones", "labels", "taints", "allocatable", "volumeLimits", "offerings", "config", "topology", "devices"}

// values holds one value or several.
type values []string

// UnmarshalJSON accepts a string or a list of strings.
func (v *values) UnmarshalJSON(data []byte) error {
	if bytes.HasPrefix(data, []byte("[")) {
		var list []string
		err := yaml.Unmarshal(data, &list)
		*v = list
		return err
	}
	var one string
	err := yaml.Unmarshal(data, &one)
	*v = values{one}
	return err
}

// Load returns the instance types that the arguments stand for, in the order of their names within
// each cloud. An argument is the name of a type in the catalog, a pattern of such names ("p5*"), or
// a file. Without arguments, it returns the whole catalog.
func Load(arguments []string, options Options) ([]*simulate.InstanceType, error) {
	if len(arguments) == 0 {
		arguments = []string{"*"}
	}
	var types []catalog.InstanceType
	entries, named := map[string]entry{}, map[string]bool{}
	for _, argument := range arguments {
		if isFile(argument) {
			own, more, err := readFile(argument)
			if err != nil {
				return nil, fmt.Errorf("instance types in %s: %w", argument, err)
			}
			types = catalog.Merge(types, own)
			for _, e := range more {
				entries[e.Name], named[e.Name] = e, true
			}
			continue
		}
		found, err := find(argument)
		if err != nil {
			return nil, err
		}
		named[argument] = true
		// What a file says about a type takes precedence.
		found = slices.DeleteFunc(found, func(t catalog.InstanceType) bool {
			_, known := entries[t.Name]
			return known
		})
		types = catalog.Merge(types, found)
	}
	result := make([]*simulate.InstanceType, 0, len(types))
	shared := newBuilders(options.Policy)
	for _, t := range types {
		it, err := instanceType(shared, t, entries[t.Name], options)
		if err != nil {
			return nil, fmt.Errorf("instance type %s: %w", t.Name, err)
		}
		it.LastResort = !named[t.Name] && (t.Product.Virtual() || t.Arch != "amd64" || t.Attached)
		if t.Attached {
			it.AttachedGPUs = t.GPUs
		}
		result = append(result, it)
	}
	return result, nil
}

func isFile(argument string) bool {
	switch filepath.Ext(argument) {
	case ".yaml", ".yml", ".json":
		return true
	}
	return strings.ContainsRune(argument, filepath.Separator)
}

// find returns the types in the catalog that match a name or a pattern.
func find(argument string) ([]catalog.InstanceType, error) {
	if !strings.ContainsAny(argument, "*?[") {
		t, err := catalog.Lookup(argument)
		return []catalog.InstanceType{t}, err
	}
	if _, err := path.Match(argument, ""); err != nil {
		return nil, fmt.Errorf("instance types %q: this is not a pattern: %w", argument, err)
	}
	found := slices.DeleteFunc(catalog.Types(), func(t catalog.InstanceType) bool {
		matches, _ := path.Match(argument, t.Name) // The pattern is valid.
		return !matches
	})
	if len(found) == 0 {
		return nil, fmt.Errorf("instance types %q: no type has such a name", argument)
	}
	return found, nil
}

// readFile reads a file of instance types. It returns the types that the file describes or adds
// details to, and the file's entries.
func readFile(name string) ([]catalog.InstanceType, []entry, error) {
	data, err := userfile.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil, errors.New("there is no such file")
	}
	if err == nil {
		data, err = userfile.Single(data)
	}
	if err != nil {
		return nil, nil, err
	}
	var file map[string]any
	if err := yaml.UnmarshalStrict(data, &file); err != nil {
		return nil, nil, oneLine(err)
	}
	listed, ok := file["instanceTypes"].([]any)
	if !ok || len(listed) == 0 {
		return nil, nil, errors.New("instanceTypes is missing: list the types there")
	}
	var entries []entry
	var types []catalog.InstanceType
	var described []any
	for i, item := range listed {
		fields, ok := item.(map[string]any)
		if !ok {
			return nil, nil, fmt.Errorf("instance type %d: this is not an object with a name", i+1)
		}
		e, isOwn, err := readEntry(fields)
		if err != nil {
			return nil, nil, fmt.Errorf("instance type %d: %w", i+1, err)
		}
		if slices.ContainsFunc(entries, func(other entry) bool { return other.Name == e.Name }) {
			return nil, nil, fmt.Errorf("instance type %s appears twice", e.Name)
		}
		entries = append(entries, e)
		if isOwn {
			described = append(described, fields)
			continue
		}
		t, err := catalog.Lookup(e.Name)
		if err != nil {
			return nil, nil, fmt.Errorf("%w; or describe it by product and gpus", err)
		}
		types = append(types, t)
	}
	own, err := describedTypes(file, described)
	return catalog.Merge(types, own), entries, err
}

// readEntry removes the fields that the catalog does not know from a file's entry, and says whether
// other fields are left, which describe a type.
func readEntry(fields map[string]any) (e entry, isOwn bool, err error) {
	taken := map[string]any{"name": fields["name"]}
	for _, name := range ownFields {
		if value, is := fields[name]; is {
			taken[name] = value
			delete(fields, name)
		}
	}
	data, err := json.Marshal(taken)
	if err == nil {
		data, err = userfile.Checked(data, &e)
	}
	if err != nil {
		return e, false, err
	}
	if err := yaml.UnmarshalStrict(data, &e); err != nil {
		return e, false, oneLine(userfile.Explain(err))
	}
	switch {
	case e.Name == "":
		return e, false, errors.New("name is missing")
	case e.Price < 0:
		return e, false, fmt.Errorf("%s: price %v is negative", e.Name, e.Price)
	}
	for _, driver := range slices.Sorted(maps.Keys(e.VolumeLimits)) {
		if e.VolumeLimits[driver] < 0 {
			return e, false, fmt.Errorf("%s: the volume limit of %s is negative", e.Name, driver)
		}
	}
	for i, o := range e.Offerings {
		if err := checkOffering(o); err != nil {
			return e, false, fmt.Errorf("%s: offering %d: %w", e.Name, i+1, err)
		}
	}
	for key, all := range e.Labels {
		if reasons := validation.IsQualifiedName(key); len(reasons) > 0 {
			return e, false, fmt.Errorf("%s: label %q: %s", e.Name, key, strings.Join(reasons, "; "))
		}
		for _, value := range all {
			if reasons := validation.IsValidLabelValue(value); len(reasons) > 0 {
				return e, false, fmt.Errorf("%s: label %s: %q: %s", e.Name, key, value, strings.Join(reasons, "; "))
			}
		}
	}
	return e, len(fields) > 1, nil
}

func checkOffering(o simulate.Offering) error {
	switch reserved := o.CapacityType == "reserved"; {
	case !reserved && o.CapacityType != "spot" && o.CapacityType != "on-demand":
		return fmt.Errorf("capacityType %q is unknown; valid values: on-demand, spot, reserved", o.CapacityType)
	case reserved != (o.Reservation != "") || reserved != (o.Count != nil):
		return errors.New("reservation and count are required with capacityType reserved, and not allowed otherwise")
	case o.Price != nil && *o.Price < 0 || reserved && *o.Count < 0:
		return errors.New("its price or count is negative")
	case len(validation.IsValidLabelValue(o.Zone)) > 0:
		return fmt.Errorf("zone %q cannot be the value of a label", o.Zone)
	}
	return nil
}

// describedTypes reads the types that are described, as the catalog reads a file of its
// own.
func describedTypes(file map[string]any, described []any) ([]catalog.InstanceType, error) {
	if len(described) == 0 {
		return nil, nil
	}
	file["instanceTypes"] = described
	if file["cloud"] == nil {
		file["cloud"] = noCloud
	}
	data, err := yaml.Marshal(file)
	if err != nil {
		return nil, err
	}
	return catalog.Load(bytes.NewReader(data))
}

// instanceType puts together what catalog and file know.
// builders predict nodes under a policy, and under the same with the other MIG mode.
type builders struct{ chosen, other *catalog.Builder }

func newBuilders(policy catalog.Policy) builders {
	other := policy
	other.MIGMode = !other.MIGMode
	return builders{&catalog.Builder{Policy: policy}, &catalog.Builder{Policy: other}}
}

func instanceType(b builders, t catalog.InstanceType, e entry, options Options) (*simulate.InstanceType, error) {
	t = completed(t)
	if err := e.checkLayout(t, cmp.Or(options.Policy.DriverName, catalog.DefaultDriverName)); err != nil {
		return nil, err
	}
	t.Topology = e.Topology
	zones := e.Zones
	if len(zones) == 0 {
		zones = options.Zones
	}
	if e.Config != nil {
		devices, err := nodeconfig.Apply(options.Policy.Devices, *e.Config)
		if err != nil {
			return nil, fmt.Errorf("config: %w", oneLine(err))
		}
		policy := options.Policy
		policy.Devices = devices
		b = newBuilders(policy)
	}
	it, err := b.chosen.InstanceType(t, zones, e.Price)
	if err != nil {
		return nil, err
	}
	result := &simulate.InstanceType{InstanceType: *it, Taints: e.Taints, VolumeLimits: e.VolumeLimits, Offerings: e.Offerings, EstimatedCost: catalog.EstimatedCost(t)}
	result.Templates = e.withDevices(result.Templates)
	if t.Cloud != noCloud {
		result.Cloud = t.Cloud
	}
	result.Allocatable, result.Capacity = resources(t, e.Allocatable)
	if t.Product.MIG != nil && t.Product.MIG.ModeNeedsReset {
		other, err := b.other.InstanceType(t, nil, 0)
		if err != nil {
			return nil, err
		}
		result.OtherMIGMode = &simulate.MIGMode{Enabled: b.other.Policy.MIGMode, Templates: e.withDevices(other.Templates)}
	}
	labels, err := b.chosen.Labels(t)
	if err != nil {
		return nil, err
	}
	maps.Copy(result.Labels, labels)
	for key, all := range e.Labels {
		result.Labels[key] = all
	}
	if region := result.Label(corev1.LabelTopologyRegion).Values; len(region) == 1 {
		result.Labels[corev1.LabelTopologyRegion] = region
	}
	return result, nil
}

// AddTemplates gives instance types the templates of further drivers, replacing any for the same
// driver and pool. A type that the catalog does not know is built from its templates alone, with
// the given zones; one that the catalog knows but that is not in types was not asked for.
func AddTemplates(types []*simulate.InstanceType, templates map[string][]allocator.Template, zones []string) []*simulate.InstanceType {
	result := slices.Clone(types)
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		i := slices.IndexFunc(result, func(it *simulate.InstanceType) bool { return it.Name == name })
		it := &simulate.InstanceType{}
		it.Name, it.Labels = name, catalog.CloudLabels(catalog.InstanceType{Name: name})
		if len(zones) > 0 {
			it.Labels[corev1.LabelTopologyZone] = zones
		}
		if i >= 0 {
			*it = *result[i]
			result[i] = it
		} else if _, err := catalog.Lookup(name); err == nil {
			continue
		} else {
			result = append(result, it)
		}
		it.Templates = slices.DeleteFunc(slices.Clone(it.Templates), func(old allocator.Template) bool {
			return slices.ContainsFunc(templates[name], func(t allocator.Template) bool { return t.Driver == old.Driver && t.Pool == old.Pool })
		})
		it.Templates = append(it.Templates, templates[name]...)
		slices.SortStableFunc(it.Templates, func(a, b allocator.Template) int {
			return cmp.Or(cmp.Compare(a.Driver, b.Driver), cmp.Compare(a.Pool, b.Pool))
		})
	}
	return result
}

func oneLine(err error) error {
	return errors.New(strings.Join(strings.Fields(err.Error()), " "))
}
