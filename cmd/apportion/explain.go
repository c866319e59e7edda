package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/report"
)

func newExplainCommand(connect func(kubeconfig, context string) (*clients, error)) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain",
		Short: "Explain where something fits, and why it does not fit elsewhere",
		Example: `# Why is this pod pending?
apportion explain pod train-0 -n team-a`,
	}
	cmd.AddCommand(newExplainPodCommand(connect))
	return cmd
}

// explainOptions are the flags of "explain pod".
type explainOptions struct{ planFlags }

func newExplainPodCommand(connect func(kubeconfig, context string) (*clients, error)) *cobra.Command {
	o := &explainOptions{planFlags: newPlanFlags(connect)}
	cmd := &cobra.Command{
		Use:   "pod NAME",
		Short: "Explain where a pending pod fits, and why it does not fit elsewhere",
		Long: `Checks every node of the cluster and every instance type for one pending pod, and
says whether its claims, and all else that it requests, could be met there now, and if
not, the first thing that is missing. Other pending pods do not count.

The exit status is 0 if the pod fits somewhere and 3 if it fits nowhere.`,
		Example: `# Why is this pod pending?
apportion explain pod train-0 -n team-a
# Would it fit on a new node of these types?
apportion explain pod train-0 -n team-a --instance-types 'p5*'`,
		RunE: longRun(o.progress, &memorySaver{}, func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0]) }),
	}
	o.namespace = metav1.NamespaceDefault
	o.add(cmd, "Namespace of the pod. Without this flag, the context's namespace is searched first.")
	return cmd
}

func (o *explainOptions) run(cmd *cobra.Command, name string) error {
	in, err := o.input(cmd, true)
	if err != nil {
		return err
	}
	warnings := append(in.unplannedLines(), in.warnings...)
	has := func(namespace string) bool {
		return slices.ContainsFunc(in.Pods, func(pod *corev1.Pod) bool { return pod.Namespace == namespace && pod.Name == name })
	}
	if !cmd.Flags().Changed("namespace") && !has(o.namespace) && has(metav1.NamespaceDefault) {
		warnings = append(warnings, fmt.Sprintf("Namespace %s has no pod %q; this is the one in namespace default.", o.namespace, name))
		o.namespace = metav1.NamespaceDefault
	}
	pod, err := o.pod(in.Pods, name)
	if err != nil {
		return err
	}
	all, err := simulate.Explain(cmd.Context(), in.Input, simulate.Options{
		Policy: allocator.Policy(o.policy.value), KeepTerminating: true, Now: time.Now(), Progress: o.showPlanning,
	}, pod)
	o.progress.end()
	if err != nil {
		return err
	}
	explanation := all[0]
	if err := warn(cmd.ErrOrStderr(), append(warnings, explanation.Warnings...)); err != nil {
		return err
	}
	if o.output.value == "text" {
		err = report.Explanation(cmd.OutOrStdout(), explanation)
	} else {
		err = display.PrintObject(cmd.OutOrStdout(), o.output.value, explanation)
	}
	if err == nil && !explanation.Fits() {
		return errNotPlaced
	}
	return err
}

// pod finds the pod, which must wait for a node.
func (o *planFlags) pod(pods []*corev1.Pod, name string) (*corev1.Pod, error) {
	for _, pod := range pods {
		if pod.Namespace != o.namespace || pod.Name != name {
			continue
		}
		switch {
		case pod.Spec.NodeName != "":
			return nil, fmt.Errorf("pod %s/%s is not pending: it is on node %s", o.namespace, name, pod.Spec.NodeName)
		case !simulate.Pending(pod):
			return nil, fmt.Errorf("pod %s/%s is not pending: it is finished or being deleted", o.namespace, name)
		}
		return pod, nil
	}
	return nil, fmt.Errorf("there is no pod %q in namespace %s: specify its namespace with -n", name, o.namespace)
}
