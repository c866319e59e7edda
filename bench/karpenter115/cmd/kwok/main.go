// Command kwok runs Karpenter 1.15 with its provider kwok, whose nodes are only objects. Each instance
// type has the GPUs that Karpenter's provider for AWS expects of the type with the same name, if its
// EC2NodeClass has the annotation karpenter.k8s.aws/nvidia-consumable-capacity: memory.
//
// It is for TestKarpentersOwnDRA in e2e/suite/provisioner, and links nothing of the AWS SDK.
package main

import (
	"fmt"
	"os"

	"github.com/aws/karpenter-provider-aws/pkg/providers/nvidiadra"
	kwok "sigs.k8s.io/karpenter/kwok/cloudprovider"
	"sigs.k8s.io/karpenter/pkg/controllers"
	"sigs.k8s.io/karpenter/pkg/controllers/state"
	"sigs.k8s.io/karpenter/pkg/operator"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	ctx, karpenter := operator.NewOperator()
	types, err := kwok.ConstructInstanceTypes(ctx)
	if err != nil {
		return fmt.Errorf("read the instance types: %w", err)
	}

	mode, err := nvidiadra.ParseConsumableCapacity("memory")
	if err != nil {
		return fmt.Errorf("choose how GPUs are shared: %w", err)
	}
	models := nvidiadra.NewDefaultProvider().ResolveDynamicResources(ctx, types, mode)
	for _, instanceType := range types {
		instanceType.DynamicResources = models[instanceType.Name]
	}

	client := karpenter.GetClient()
	provider := kwok.NewCloudProvider(ctx, client, types)
	cluster := state.NewCluster(karpenter.Clock, client, provider)
	all := controllers.NewControllers(ctx, karpenter.Manager, karpenter.Clock, client, karpenter.EventRecorder,
		provider, provider, cluster, karpenter.InstanceTypeStore, karpenter.PredictionStore)
	karpenter.WithControllers(ctx, all...).Start(ctx)
	return nil
}
