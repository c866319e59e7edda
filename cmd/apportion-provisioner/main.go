// Command apportion-provisioner has Karpenter launch nodes for pods with claims.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/cmd/internal/apiserver"
	"apportion.dev/apportion/cmd/internal/nodeflags"
	"apportion.dev/apportion/cmd/internal/service"
	"apportion.dev/apportion/cmd/internal/sharing"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/provision/controller"
	"apportion.dev/apportion/pkg/plan/simulate/typefile"
)

const defaultTypes = "/etc/apportion/types.yaml"

func main() {
	service.Program{
		Name:  controller.Name,
		Short: "Launch nodes for pods with claims for NVIDIA GPUs (experimental)",
		Long: `Plans nodes for the pods with claims that kube-scheduler cannot place, and has Karpenter
launch them from the NodePools with the label apportion.dev/provision=true.

The flags about partitions and shares must be those of the kubelet plugin on the new nodes.`,
		Example: `  # As the chart runs it:
  apportion-provisioner --lease-namespace apportion`,
		Options: &options{},
	}.Main()
}

// options are the program's flags.
type options struct {
	controller        controller.Options
	policy            catalog.Policy
	sharing           sharing.Flags
	types, kubeconfig string
}

// AddFlags adds the flags to a set.
func (o *options) AddFlags(flags *pflag.FlagSet) {
	c := &o.controller
	flags.StringVar(&o.types, "instance-types", defaultTypes, "File of the instance types that may be launched. If it is empty, or the default file is missing, all types in the catalog may be launched.")
	flags.StringVar(&o.policy.DriverName, "driver-name", catalog.DefaultDriverName, "Name of the DRA driver.")
	nodeflags.Add(flags, &o.policy)
	nodeflags.AddLabels(flags, &o.policy)
	o.sharing.Add(flags)
	flags.BoolVar(&c.ExtendedResources, "extended-resources", true, "Also launch nodes for pods that ask for nvidia.com/gpu, where a DeviceClass serves that name. If false, Karpenter launches those nodes.")
	flags.BoolVar(&c.InitializeOnly, "initialize-only", false, "Launch and delete nothing. Only mark Karpenter's GPU nodes as initialized while no pod holds a GPU there, so that Karpenter can remove them.")
	flags.BoolVar(&c.Consolidate, "consolidate", false, "Remove a node if all of its pods fit on other nodes. The pods are evicted.")
	flags.DurationVar(&c.ConsolidateAfter, "consolidate-after", 15*time.Minute, "Minimum age of a node that --consolidate removes.")
	flags.StringVar(&c.LeaseNamespace, "lease-namespace", "", "Namespace of the Lease for leader election. If empty, no leader is elected, so run only one provisioner.")
	flags.StringVar(&c.StateNamespace, "state-namespace", "", "Namespace of the ConfigMap that records which launches are paused after failures. Defaults to --lease-namespace. If both are empty, the namespace of the pod or of the kubeconfig's context is used.")
	flags.StringVar(&c.MetricsAddress, "metrics-address", ":8080", "Where /metrics is served; 0 to disable.")
	flags.StringVar(&c.HealthAddress, "health-address", ":8081", "Where /healthz and /readyz are served; 0 to disable.")
	flags.StringVar(&o.kubeconfig, "kubeconfig", "", "Kubeconfig file; the pod's service account is used if empty.")
}

// Complete reads the instance types.
func (o *options) Complete(context.Context) (err error) {
	if err := o.sharing.Apply(&o.policy.Devices); err != nil {
		return err
	}
	files := []string{o.types}
	if _, err := os.Stat(defaultTypes); o.types == "" || o.types == defaultTypes && errors.Is(err, fs.ErrNotExist) {
		files = nil
	}
	if o.controller.InstanceTypes, err = typefile.Load(files, typefile.Options{Policy: o.policy}); err != nil {
		return err
	}
	return o.controller.Validate()
}

// Run works until ctx ends.
func (o *options) Run(ctx context.Context) error {
	config, err := apiserver.Config(o.kubeconfig, controller.Name)
	if err != nil {
		return err
	}
	c := &o.controller
	if c.StateNamespace = cmp.Or(c.StateNamespace, c.LeaseNamespace); c.StateNamespace == "" {
		rules := &clientcmd.ClientConfigLoadingRules{ExplicitPath: o.kubeconfig}
		if c.StateNamespace, _, err = clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{}).Namespace(); err != nil {
			return fmt.Errorf("find the provisioner's namespace: %w; specify --state-namespace", err)
		}
	}
	config.QPS, config.Burst = 100, 200
	return controller.Run(ctx, config, o.controller)
}
