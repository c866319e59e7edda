package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/kubebugs"
)

// installedSettings is the content of [drivername.NewNodesAnnotation].
type installedSettings struct {
	// Arguments have the form --name=value.
	Arguments []string `json:"arguments"`
	// Omitted names the settings that they cannot express.
	Omitted []string `json:"omitted"`
}

// adoptSettings gives the installation's values to the flags about new nodes that the user has not
// specified. Its notes say what is assumed.
func (o *planFlags) adoptSettings(classes []*resourceapi.DeviceClass, published []*resourceapi.ResourceSlice) (notes []string, _ error) {
	if o.nodeSettings == nil || o.foreignDriver {
		return nil, nil
	}
	text := ""
	for _, class := range classes {
		if class.Name == o.driverName {
			text = cmp.Or(text, class.Annotations[drivername.NewNodesAnnotation])
		}
	}
	if text == "" && slices.ContainsFunc(published, o.hasSharingSettings) {
		return []string{"New nodes are planned with default settings, apart from flags such as --sharing-replicas. " +
			"The installation's settings are known only from DeviceClass " + o.driverName + ", so add that class to your files"}, nil
	}
	if text == "" {
		return nil, nil
	}

	var settings installedSettings
	err := json.Unmarshal([]byte(text), &settings)
	if err == nil {
		notes, err = o.adopt(settings)
	}
	if err != nil {
		return nil, fmt.Errorf("annotation %s of DeviceClass %s: %w; apply the chart again", drivername.NewNodesAnnotation, o.driverName, err)
	}
	return notes, nil
}

// hasSharingSettings recognizes an installation in a dump without its classes. By default, a device has a
// share for each MiB.
func (o *planFlags) hasSharingSettings(slice *resourceapi.ResourceSlice) bool {
	return slice.Spec.Driver == o.driverName && slices.ContainsFunc(slice.Spec.Devices, func(d resourceapi.Device) bool {
		shares, counted := d.Capacity[devicemodel.CapacityShares]
		return counted && shares.Value.Value() != new(d.Capacity[devicemodel.CapacityMemory].Value).Value()>>20
	})
}

func (o *planFlags) adopt(settings installedSettings) (notes []string, _ error) {
	// An annotation must not set the command's other flags, such as those that name files.
	allowed := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(planFlags).addNodeSettings(allowed)

	var adopted []string
	for _, argument := range settings.Arguments {
		name, value, _ := strings.Cut(strings.TrimPrefix(argument, "--"), "=")
		if allowed.Lookup(name) == nil {
			notes = append(notes, fmt.Sprintf("The installation's setting %.80q is unknown, and is ignored: use the CLI of the installed release", argument))
		} else if flag := o.nodeSettings.Lookup(name); !flag.Changed && value != flag.DefValue {
			if err := flag.Value.Set(value); err != nil {
				return nil, fmt.Errorf("--%s: %w", name, err)
			}
			adopted = append(adopted, argument)
		}
	}

	note := "New nodes are planned with the installation's settings, unless a flag overrides them"
	if len(adopted) > 0 {
		note += ": " + strings.Join(adopted, " ")
	}
	notes = append(notes, note)
	if len(settings.Omitted) > 0 {
		notes = append(notes, "New nodes are planned without "+display.Some(settings.Omitted, 5)+": describe such nodes with flags")
	}
	return notes, nil
}

// fitKubernetes leaves out what new nodes do not offer on an old release, and says so. A version
// without a patch means its latest, and one that cannot be read is reported by the planner.
func (o *planFlags) fitKubernetes(text string) (notes []string) {
	if strings.Count(text, ".") == 1 {
		text += ".999"
	}
	release, err := version.ParseGeneric(text)
	if err != nil || release.Major() != 1 || kubebugs.CountersAreSafe(release) || o.foreignDriver {
		return nil
	}

	o.unsafeCounters = true
	notes = []string{"No node offers on-demand partitions, because they need Kubernetes 1.36.2 or newer"}
	if release.Minor() < 36 {
		notes = append(notes, "Before Kubernetes 1.36, nvidia.com/gpu needs the feature gate DRAExtendedResource, and shares need DRAConsumableCapacity. "+
			"Without them, request whole GPUs with a ResourceClaim")
	}
	return notes
}
