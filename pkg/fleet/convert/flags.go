package convert

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// flags are the device plugin's settings that a config file, the environment and the command line
// can all have. Each is nil or empty where it is not set.
type flags struct {
	migStrategy, driverRoot   string
	gdrcopy, gds, mofed, imex *bool
	// visibleDevices is never in a config file.
	visibleDevices string
}

// over returns f, with what it does not set from below.
func (f flags) over(below flags) flags {
	return flags{
		migStrategy: cmp.Or(f.migStrategy, below.migStrategy), driverRoot: cmp.Or(f.driverRoot, below.driverRoot),
		gdrcopy: cmp.Or(f.gdrcopy, below.gdrcopy), gds: cmp.Or(f.gds, below.gds), mofed: cmp.Or(f.mofed, below.mofed), imex: cmp.Or(f.imex, below.imex),
	}
}

// takeFrom reads a config file, or the values of the device plugin's chart, which have no prefix.
func (f *flags) takeFrom(s settings, prefix string) error {
	var channels []int
	err := errors.Join(
		takeInto(s, prefix+"migStrategy", &f.migStrategy), takeInto(s, prefix+"nvidiaDriverRoot", &f.driverRoot),
		takeInto(s, prefix+"gdrcopyEnabled", &f.gdrcopy), takeInto(s, prefix+"gdsEnabled", &f.gds), takeInto(s, prefix+"mofedEnabled", &f.mofed),
		takeInto(s, "imex.channelIDs", &channels))
	if len(channels) > 0 {
		f.imex = new(true)
		if !slices.Equal(channels, []int{0}) {
			err = errors.Join(err, fmt.Errorf("imex.channelIDs is %v; the device plugin allows only [0]", channels))
		}
	}
	return errors.Join(err, f.validate())
}

func (f flags) validate() error {
	if !slices.Contains([]string{"", "none", "single", "mixed"}, f.migStrategy) {
		return fmt.Errorf("the MIG strategy %q is unknown; valid values: none, single, mixed", f.migStrategy)
	}
	return nil
}

// visibleDevices tells NVIDIA's container runtime which GPUs the device plugin's own container sees.
const visibleDevices = "NVIDIA_VISIBLE_DEVICES"

// plumbing are the variables and flags that only make a device plugin's own container work. C is the
// flag of a shell, and V sets the log level.
var plumbing = []string{
	"C", "CONFIG_FILE", "HOOK_PATH", "LD_LIBRARY_PATH", "MPS_ROOT", "NODE_NAME", "NVIDIA_DRIVER_CAPABILITIES", "NVIDIA_MIG_MONITOR_DEVICES", "PATH", "V",
}

// readCommand reads a container's environment and then its arguments, which win. It returns the
// names of settings whose values are not in the manifest, and of all others that it does not convert.
func (f *flags) readCommand(container corev1.Container) (unread, unknown []string, err error) {
	texts := map[string]*string{
		"MIG_STRATEGY": &f.migStrategy, "NVIDIA_DRIVER_ROOT": &f.driverRoot, "DRIVER_ROOT": &f.driverRoot, visibleDevices: &f.visibleDevices,
	}
	switches := map[string]**bool{"GDRCOPY_ENABLED": &f.gdrcopy, "GDS_ENABLED": &f.gds, "MOFED_ENABLED": &f.mofed}
	const channels = "IMEX_CHANNEL_IDS"
	variables := slices.Clone(container.Env)
	spelling := map[string]string{}
	arguments := slices.Concat(container.Command, container.Args)
	for i, argument := range arguments {
		if strings.Contains(argument, " --") {
			unknown = append(unknown, "the flags inside its shell script")
		}
		if !strings.HasPrefix(argument, "-") {
			continue
		}
		flag, value, joined := strings.Cut(argument, "=")
		name := strings.ToUpper(strings.ReplaceAll(strings.TrimLeft(flag, "-"), "-", "_"))
		spelling[name] = flag
		if !joined && switches[name] != nil {
			value = "true"
		} else if !joined && i+1 < len(arguments) {
			value = arguments[i+1]
		}
		variables = append(variables, corev1.EnvVar{Name: name, Value: value})
	}
	for _, v := range variables {
		switch {
		case v.Name == "", slices.Contains(plumbing, v.Name):
		case texts[v.Name] == nil && switches[v.Name] == nil && v.Name != channels:
			unknown = append(unknown, cmp.Or(spelling[v.Name], v.Name))
		case v.ValueFrom != nil:
			unread = append(unread, v.Name)
		case v.Value == "":
		case texts[v.Name] != nil:
			*texts[v.Name] = v.Value
		case v.Name == channels:
			f.imex = new(true)
		default:
			on, err := strconv.ParseBool(v.Value)
			if err != nil {
				return nil, nil, fmt.Errorf("%s is %q; specify true or false", v.Name, v.Value)
			}
			*switches[v.Name] = &on
		}
	}
	if len(container.EnvFrom) > 0 {
		unread = append(unread, "envFrom")
	}
	return unread, sorted(unknown), f.validate()
}
