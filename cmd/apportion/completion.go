package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// kubectlCompleter is the name under which kubectl runs a plugin for completions.
const kubectlCompleter = "kubectl_complete-"

// completionPatience is how long the Tab key waits for a cluster.
const completionPatience = 3 * time.Second

// values are what the shell can offer for a flag or an argument.
type values func(cmd *cobra.Command) []string

// addCompletions completes the values of a command's flags, by their names, and of its argument.
func addCompletions(cmd *cobra.Command, s surroundings) {
	nodes, pods := s.names("nodes"), s.names("pods")
	byName := map[string]values{
		"context": contexts, "instance-types": instanceTypeNames, "fake": productNames, "gpus": productNames,
		"namespace": s.names("namespaces"), "namespaces": s.names("namespaces"), "node": nodes, "nodes": nodes, "drain": nodes, "pod": pods,
		"ignore": func(*cobra.Command) []string { return preflightChecks() },
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		offer := byName[f.Name]
		if choice, ok := f.Value.(*outputFlag); ok {
			offer = func(*cobra.Command) []string { return choice.allowed }
		}
		if offer != nil && !f.Hidden {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, offer.complete) // It fails only for an unknown flag, or a second time.
		}
	})
	_, argument, _ := strings.Cut(cmd.Use, " ")
	if offer := map[string]values{"[NODE]": nodes, "POD": pods}[argument]; offer != nil {
		cmd.ValidArgsFunction = offer.complete
	}
	for _, c := range cmd.Commands() {
		addCompletions(c, s)
	}
}

// complete offers the values that continue the last item of a list. If none does, the shell
// offers files, which --instance-types takes too.
func (v values) complete(cmd *cobra.Command, _ []string, typed string) (found []string, _ cobra.ShellCompDirective) {
	before := typed[:strings.LastIndex(typed, ",")+1]
	for _, value := range v(cmd) {
		if strings.HasPrefix(before+value, typed) {
			found = append(found, before+value)
		}
	}
	if len(found) == 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

func instanceTypeNames(*cobra.Command) (names []string) {
	for _, t := range catalog.Types() {
		names = append(names, t.Name)
	}
	return names
}

func productNames(*cobra.Command) (names []string) {
	for _, product := range products.All() {
		names = append(names, product.Name)
	}
	return names
}

func flagValue(cmd *cobra.Command, name string) string {
	if f := cmd.Flags().Lookup(name); f != nil && f.Changed {
		return f.Value.String()
	}
	return ""
}

func contexts(cmd *cobra.Command) []string {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = flagValue(cmd, "kubeconfig")
	config, err := rules.Load()
	if err != nil {
		cobra.CompDebugln(err.Error(), false)
		return nil
	}
	return slices.Sorted(maps.Keys(config.Contexts))
}

// names are those of the cluster's nodes, namespaces or pods. A shell has no place for an error.
func (s surroundings) names(resource string) values {
	return func(cmd *cobra.Command) (names []string) {
		c, err := s.connect(flagValue(cmd, "kubeconfig"), flagValue(cmd, "context"))
		if err != nil {
			cobra.CompDebugln(err.Error(), false)
			return nil
		}
		namespace := ""
		if resource == "pods" {
			namespace = cmp.Or(flagValue(cmd, "namespace"), c.namespace)
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionPatience)
		defer cancel()
		list, err := c.metadata.Resource(corev1.SchemeGroupVersion.WithResource(resource)).Namespace(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			cobra.CompDebugln(err.Error(), false)
			return nil
		}
		for _, item := range list.Items {
			names = append(names, item.Name)
		}
		return names
	}
}
