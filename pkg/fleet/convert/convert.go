// Package convert says what the settings of NVIDIA's device plugin and GPU operator become with
// Apportion. No setting is dropped without a note. It is pure.
package convert

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

const (
	gpuResource = "nvidia.com/gpu"
	migResource = "nvidia.com/mig-"
	// configLabel chooses a node's config among those of a ConfigMap.
	configLabel = "nvidia.com/device-plugin.config"
)

// Converter collects settings. Set its fields, call Read for each file, then YAML.
type Converter struct {
	// DriverName is the name of the DRA driver and of its DeviceClass for GPUs.
	DriverName string
	// MIGProfiles get a DeviceClass each. Read adds those that it finds.
	MIGProfiles []string

	spec fleet.GPUFleetSpec
	// configs are the device plugin's, by name; defaultConfig applies to nodes without a label.
	configs       map[string]fleet.NodeConfig
	defaultConfig string
	notes         []string
}

// settings is an object from which each setting is taken as it is converted.
type settings map[string]any

// take removes the value at a dotted path and returns it, if it is of the type.
func take[T any](from settings, path string) (value T, ok bool) {
	key, rest, nested := strings.Cut(path, ".")
	if nested {
		inner, _ := from[key].(map[string]any)
		return take[T](inner, rest)
	}
	if value, ok = from[key].(T); ok {
		delete(from, key)
	}
	return value, ok
}

// takeList is take for a list of objects.
func takeList(from settings, path string) []settings {
	list, _ := take[[]any](from, path)
	objects := make([]settings, len(list))
	for i, item := range list {
		objects[i], _ = item.(map[string]any)
	}
	return objects
}

func (c *Converter) note(where, format string, args ...any) {
	c.notes = append(c.notes, where+": "+fmt.Sprintf(format, args...))
}

// noteRest notes what has not been taken, down to a depth.
func (c *Converter) noteRest(prefix string, rest settings, depth int) {
	for _, key := range slices.Sorted(maps.Keys(rest)) {
		inner, nested := rest[key].(map[string]any)
		if nested && depth > 1 {
			c.noteRest(prefix+key+".", inner, depth-1)
		} else if rest[key] != nil && (!nested || len(inner) > 0) {
			c.note(prefix+key, "no counterpart")
		}
	}
}

// Read takes the documents of a file. It fails for a document of a kind that it does not know.
func (c *Converter) Read(data []byte) error {
	decoder, found := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(data), 4096), 0
	for {
		var document settings
		err := decoder.Decode(&document)
		switch {
		case errors.Is(err, io.EOF) && found == 0:
			return errors.New("it has no settings")
		case errors.Is(err, io.EOF):
			return nil
		case err == nil && len(document) == 0:
			continue
		case err == nil:
			err = c.document(document)
		}
		if found++; err != nil {
			return fmt.Errorf("document %d: %w", found, err)
		}
	}
}

func (c *Converter) document(d settings) error {
	kind, _ := take[string](d, "kind")
	name, _ := take[string](d, "metadata.name")
	if namespace, ok := take[string](d, "metadata.namespace"); ok {
		name = namespace + "/" + name
	}
	switch {
	case kind == "List":
		var errs []error
		for _, item := range takeList(d, "items") {
			errs = append(errs, c.document(item))
		}
		return errors.Join(errs...)
	case kind == "ConfigMap":
		return c.pluginConfigs(d, "data")
	case kind == "ClusterPolicy":
		spec, _ := take[map[string]any](d, "spec")
		return c.clusterPolicy(spec)
	case kind == "ResourceQuota":
		c.quota(kind+" "+name, d)
	case kind == "ClusterQueue":
		c.queue(kind+" "+name, d)
	case kind == "" && d["version"] == "v1":
		c.defaultConfig = "default"
		return c.pluginConfig(c.defaultConfig, d)
	case kind == "" && slices.ContainsFunc([]string{"devicePlugin", "driver", "mig", "toolkit", "gfd", "dcgmExporter"}, func(key string) bool { return d[key] != nil }):
		return c.clusterPolicy(d)
	default:
		return fmt.Errorf("kind %q cannot be converted; specify a device plugin's config, its ConfigMap, a ClusterPolicy or its Helm values, a ResourceQuota or a ClusterQueue", kind)
	}
	return nil
}

// classOf is the DeviceClass that serves a resource of the device plugin; empty for other resources.
func (c *Converter) classOf(resource string) string {
	resource = strings.TrimSuffix(resource, ".shared")
	if profile, ok := strings.CutPrefix(resource, migResource); ok {
		// Names of resources have "." for the "+" of profiles.
		profile = strings.Replace(profile, "gb.", "gb+", 1)
		c.MIGProfiles = append(c.MIGProfiles, profile)
		return c.migClass(profile).Name
	}
	if resource == gpuResource {
		return c.DriverName
	}
	return ""
}

func (c *Converter) migClass(profile string) resourceapi.DeviceClass {
	name := strings.ReplaceAll(profile, "+", ".")
	return resourceapi.DeviceClass{
		TypeMeta:   metav1.TypeMeta{APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "DeviceClass"},
		ObjectMeta: metav1.ObjectMeta{Name: "mig-" + name + "." + c.DriverName},
		Spec: resourceapi.DeviceClassSpec{
			ExtendedResourceName: new(migResource + name),
			Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: fmt.Sprintf(
				"device.driver == %[1]q && device.attributes[%[1]q].type == %[2]q && device.attributes[%[1]q].profile == %[3]q", c.DriverName, devicemodel.TypeMIG, profile)}}},
		},
	}
}

var (
	migProfile = regexp.MustCompile(`^\d+g\.\d+gb([-+][a-z.]+)?$`)
	notInNames = regexp.MustCompile(`[^a-z0-9]+`)
)

// profiles returns one profile per config. The one for unlabeled nodes comes last and matches all.
func (c *Converter) profiles() []fleet.Profile {
	var labelled, rest []fleet.Profile
	taken := map[string]bool{"none": true}
	for i, key := range slices.Sorted(maps.Keys(c.configs)) {
		name := strings.Trim(fmt.Sprintf("%.50s", notInNames.ReplaceAllString(strings.ToLower(key), "-")), "-")
		if name == "" || taken[name] {
			name = fmt.Sprint("config-", i)
		}
		taken[name] = true
		profile := fleet.Profile{Name: name, Config: c.configs[key]}
		if key == c.defaultConfig || c.defaultConfig == "" && (key == "default" || len(c.configs) == 1) {
			rest = append(rest, profile)
			continue
		}
		profile.NodeSelector = map[string]string{configLabel: key}
		labelled = append(labelled, profile)
	}
	return append(labelled, rest...)
}

// YAML is the notes as comments, then the GPUFleet and the DeviceClasses.
func (c *Converter) YAML() (string, error) {
	object := fleet.GPUFleet{ObjectMeta: metav1.ObjectMeta{Name: fleet.FleetName}, Spec: c.spec}
	object.APIVersion, object.Kind, object.Spec.Profiles = fleet.GroupVersion.String(), "GPUFleet", c.profiles()
	objects := []any{object}
	for _, profile := range slices.Compact(slices.Sorted(slices.Values(c.MIGProfiles))) {
		if !migProfile.MatchString(profile) {
			return "", fmt.Errorf("%q is not a MIG profile; write it as nvidia-smi does, such as 1g.10gb", profile)
		}
		objects = append(objects, c.migClass(profile))
	}
	var text strings.Builder
	for _, note := range c.notes {
		fmt.Fprintf(&text, "# %s\n", display.Line(note))
	}
	for _, object := range objects {
		document, err := display.Object("yaml", object)
		if err != nil {
			return "", err
		}
		text.WriteString("---\n" + document)
	}
	return text.String(), nil
}
