// Package nodeflags has the flags that describe nodes which do not exist yet.
package nodeflags

import (
	"github.com/spf13/pflag"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// Heading is that of the flags in a long help.
const Heading = "New node flags"

// Add adds the flags that change a new node's devices.
func Add(flags *pflag.FlagSet, policy *catalog.Policy) {
	command.AddUnder(flags, Heading, func(flags *pflag.FlagSet) {
		flags.StringVar(&policy.DriverVersion, "driver-version", "", "Version of NVIDIA's driver on new nodes, such as 580.95.05; the attribute is left out if empty.")
		flags.StringVar(&policy.CUDADriverVersion, "cuda-driver-version", "", "CUDA version of the NVIDIA driver on new nodes, such as 13.0; the attribute is left out if empty.")
		flags.StringSliceVar(&policy.HostDevices, "host-devices", nil, "Host devices that new nodes have: GDRCopy, GDS, MOFED, IMEX.")
		flags.BoolVar(&policy.MIGMode, "mig-mode", false, "Assume MIG is enabled on new A100 and A30 nodes.")
		flags.StringSliceVar(&policy.Devices.Exclude, "exclude-products", nil, "GPU products that new nodes do not offer, as in the chart value excludeDevices.")
	})
}

// AddLabels adds the flags that change a new node's labels.
func AddLabels(flags *pflag.FlagSet, policy *catalog.Policy) {
	command.AddUnder(flags, Heading, func(flags *pflag.FlagSet) {
		flags.BoolVar(&policy.Labels.Shared, "node-labels-shared-suffix", false, "Product names in the labels of new nodes end with -SHARED, as with the kubelet plugin's flag of this name.")
	})
}
