package convert

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/util/display"
)

// Result is what the settings become.
type Result struct {
	Fleet fleet.GPUFleet `json:"fleet"`
	// Classes serve the nvidia.com/mig-* resources. The chart has the other classes.
	Classes []resourceapi.DeviceClass `json:"classes,omitempty"`
	// Quotas are those that had to be rewritten.
	Quotas []corev1.ResourceQuota `json:"quotas,omitempty"`
	Values Values                 `json:"values"`
	// Notes name each setting that has no counterpart or that needs a change by hand.
	Notes []string `json:"notes,omitempty"`
	// HidingGPUs names the places with a setting that keeps GPUs from pods. Each has a note too.
	HidingGPUs []string `json:"-"`
}

// Values are the chart's values that the settings need, the spec of the GPUFleet among them.
type Values struct {
	DeviceClasses ClassValues    `json:"deviceClasses,omitzero"`
	Operator      OperatorValues `json:"operator"`
	// Sharing and Partitions are set, in place of a profile, if all nodes have the same settings.
	Sharing    fleet.Sharing   `json:"sharing,omitzero"`
	Partitions PartitionValues `json:"partitions,omitzero"`
}

// PartitionValues is the chart's partitions.
type PartitionValues struct {
	Strategy string                    `json:"strategy,omitempty"`
	Replicas []fleet.PartitionReplicas `json:"replicas,omitempty"`
}

// ValuesOf returns the chart's values for a converted spec, except for the DeviceClasses. A single
// profile for all nodes becomes plain values, because it would hide every profile that is added
// after it. Beside other profiles it stays a profile, because they would inherit plain values.
func ValuesOf(spec fleet.GPUFleetSpec) Values {
	values := Values{Operator: OperatorValues{Enabled: true, Fleet: spec}}
	if len(spec.Profiles) != 1 || len(spec.Profiles[0].NodeSelector) > 0 {
		return values
	}

	config := spec.Profiles[0].Config
	values.Operator.Fleet.Profiles = nil
	values.Sharing = config.Sharing
	values.Partitions = PartitionValues{Strategy: config.Partitions.Strategy, Replicas: config.Partitions.Replicas}
	return values
}

// ClassValues is the chart's deviceClasses.
type ClassValues struct {
	Extended struct {
		Enabled bool `json:"enabled"`
	} `json:"extended,omitzero"`
	GPU struct {
		Config *v1alpha1.GPUConfig `json:"config"`
	} `json:"gpu,omitzero"`
	MIG struct {
		Config *v1alpha1.MIGConfig `json:"config"`
	} `json:"mig,omitzero"`
}

// OperatorValues is the chart's operator.
type OperatorValues struct {
	Enabled bool               `json:"enabled"`
	Fleet   fleet.GPUFleetSpec `json:"fleet,omitzero"`
}

// Result converts what has been read. It fails if every document was skipped.
func (c *Converter) Result() (Result, error) {
	n := slices.Clone(c.notes)
	if c.unrelated > 0 {
		n.add("files of other programs", "%d skipped", c.unrelated)
	}
	if c.skipped+c.unrelated > 0 && c.converted == 0 && len(c.MIGProfiles) == 0 {
		return Result{}, fmt.Errorf("nothing to convert (%s); specify %s", display.Some(n, 3), convertible)
	}
	groups, err := c.groups(&n)
	if err != nil {
		return Result{}, err
	}
	spec := *c.spec.DeepCopy()
	spec.Driver.Root = driverRoot(groups, &n)
	if spec.Profiles, err = c.profiles(groups, &n); err != nil {
		return Result{}, err
	}
	resources, err := c.partitionResources(groups, &n)
	if err != nil {
		return Result{}, err
	}
	r := Result{
		Fleet: fleet.GPUFleet{
			TypeMeta:   metav1.TypeMeta{APIVersion: fleet.GroupVersion.String(), Kind: "GPUFleet"},
			ObjectMeta: metav1.ObjectMeta{Name: fleet.FleetName}, Spec: spec,
		},
		Values: ValuesOf(spec), HidingGPUs: sorted(c.hiding),
	}
	extended := slices.ContainsFunc(groups, func(g group) bool { return g.single() || g.sharing.Rename != nil })
	r.Values.DeviceClasses.Extended.Enabled = extended
	r.Values.DeviceClasses.useHostDevices(hostDevices(groups, &n))
	for _, resource := range resources {
		r.Classes = append(r.Classes, c.partitionClass(resource, r.Values.DeviceClasses.MIG.Config))
	}
	r.Quotas = c.rewrittenQuotas(extended, &n)
	c.noteQueues(extended, &n)
	r.Notes = append(c.sourceNotes(), n...)
	return r, nil
}

// driverRoot is empty where each node finds it by itself.
func driverRoot(groups []group, n *notes) string {
	var roots []string
	for _, g := range groups {
		if root := strings.TrimRight(g.flags.driverRoot, "/"); root != "" && root != operatorDriverRoot {
			roots = append(roots, root)
		}
	}
	if roots = sorted(roots); len(roots) > 1 {
		n.add("nvidiaDriverRoot", "left out; a GPUFleet supports only one NVIDIA driver root, but the settings specify %s", strings.Join(roots, " and "))
		return ""
	}
	if len(roots) == 0 {
		return ""
	}

	n.add("nvidiaDriverRoot", "driver.root turns off Apportion's search for the NVIDIA driver; remove it unless the driver is installed in %s, because the device plugin can work with a wrong path", roots[0])
	return roots[0]
}

// YAML is the notes and the chart's values as comments, then the GPUFleet, the DeviceClasses and the quotas.
func (c *Converter) YAML() (string, error) {
	r, err := c.Result()
	if err != nil {
		return "", err
	}
	var text strings.Builder
	text.WriteString(r.comments())
	if r.Values.DeviceClasses != (ClassValues{}) {
		values, err := display.Object("yaml", map[string]ClassValues{"deviceClasses": r.Values.DeviceClasses})
		if err != nil {
			return "", err
		}
		text.WriteString("# First install or upgrade the chart with these values (-o values prints a whole file):\n")
		for line := range strings.Lines(values) {
			text.WriteString("#   " + line)
		}
	}
	fleet, err := documents([]fleet.GPUFleet{r.Fleet})
	if err != nil {
		return "", err
	}
	objects, err := r.ObjectsYAML()
	return text.String() + fleet + objects, err
}

// ValuesYAML is the notes as comments, then a values file for the chart.
func (r Result) ValuesYAML() (string, error) {
	values, err := display.Object("yaml", r.Values)
	return r.comments() + values, err
}

// ObjectsYAML is what a values file cannot hold: the DeviceClasses and the quotas. It may be empty.
func (r Result) ObjectsYAML() (string, error) {
	classes, err := documents(r.Classes)
	if err != nil {
		return "", err
	}
	quotas, err := documents(r.Quotas)
	return classes + quotas, err
}

func (r Result) comments() string {
	var text strings.Builder
	for _, note := range r.Notes {
		fmt.Fprintf(&text, "# %s\n", display.Line(note))
	}
	return text.String()
}

func documents[T any](objects []T) (string, error) {
	var text strings.Builder
	for _, object := range objects {
		document, err := display.Object("yaml", object)
		if err != nil {
			return "", err
		}
		text.WriteString("---\n" + document)
	}
	return text.String(), nil
}
