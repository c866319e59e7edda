package main

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/pflag"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // Kubeconfigs may name its providers.
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/ownership/kube"
	"apportion.dev/apportion/pkg/ownership/report"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/util/slicecodec"
)

// clients are for one cluster.
type clients struct {
	typed kubernetes.Interface
	// metadata reads objects without their contents.
	metadata metadata.Interface
	gpuNodes gpunode.Client
	config   *rest.Config
	// namespace is the one that kubectl would use without -n.
	namespace string
	// context is the name of the kubeconfig's context; empty in a pod.
	context string
	// foreignDriver says that --driver-name, specified or found, names a driver that is not Apportion.
	foreignDriver bool
	// noDriver says that the cluster has neither a class nor a slice of that driver.
	noDriver bool
	// classes are the cluster's, if they could be listed.
	classes []*resourceapi.DeviceClass
}

// clusterFlags are the flags with which kubectl selects a cluster and a namespace.
type clusterFlags struct{ kubeconfig, context, namespace string }

// addClusterFlags adds them. What the namespace selects differs between commands.
func (f *clusterFlags) addClusterFlags(flags *pflag.FlagSet, namespaceUsage string) {
	flags.StringVar(&f.kubeconfig, "kubeconfig", "", "Path of the kubeconfig file (environment: KUBECONFIG).")
	flags.StringVar(&f.context, "context", "", "Name of the kubeconfig context to use.")
	flags.StringVarP(&f.namespace, "namespace", "n", f.namespace, namespaceUsage)
}

var errNoCluster = errors.New("no cluster is configured")

// connect makes the clients of the cluster that a kubeconfig names, which is found as
// kubectl finds it, or of the cluster of the pod in which the program runs.
func connect(kubeconfig, context string) (*clients, error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = kubeconfig
	rules.WarnIfAllMissing = false // The error below says more.
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{CurrentContext: context})
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return nil, fmt.Errorf("%w: specify --kubeconfig or set KUBECONFIG", errNoCluster)
	}
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w", err)
	}
	namespace, _, err := loader.Namespace()
	if err != nil {
		return nil, fmt.Errorf("read the namespace of the kubeconfig context: %w", err)
	}
	file, err := loader.RawConfig()
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w", err)
	}
	// Warnings of the API server would appear in the middle of the table.
	config.WarningHandler, config.WarningHandlerWithContext = nil, rest.NoWarnings{}
	config.QPS, config.Burst = 50, 100
	metadataClient, err := metadata.NewForConfig(config)
	config.ContentType, config.AcceptContentTypes = runtime.ContentTypeProtobuf, runtime.ContentTypeProtobuf+","+runtime.ContentTypeJSON
	typed, typedErr := slicecodec.NewClient(config)
	gpuNodes, gpuNodesErr := gpunode.NewClient(config)
	if err := errors.Join(err, typedErr, gpuNodesErr); err != nil {
		return nil, fmt.Errorf("create a client for the cluster: %w", err)
	}
	return &clients{typed: typed, metadata: metadataClient, gpuNodes: gpuNodes, config: config, namespace: namespace, context: cmp.Or(context, file.CurrentContext)}, nil
}

// explainList adds a remedy to an error from reading the cluster.
func explainList(err error) error {
	if e, ok := errors.AsType[*live.ListError](err); ok {
		return failedList{report.Explain(e.Err, kube.VerbList, e.Resource, e.Where, ""), e.Resource + e.Where}
	}
	return err
}

// failedList keeps what could not be listed, such as "pods in all namespaces".
type failedList struct {
	error
	objects string
}

func (e failedList) Unwrap() error { return e.error }
