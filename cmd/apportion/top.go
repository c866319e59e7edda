package main

import (
	"context"
	"fmt"

	"github.com/gdamore/tcell/v3"
	"github.com/go-logr/logr"
	"github.com/spf13/cobra"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpumap/feed"
	"apportion.dev/apportion/pkg/gpumap/top"
)

func newTopCommand(s surroundings) *cobra.Command {
	o, order := &feedFlags{planFlags: newPlanFlags(s.connect)}, newOutputFlag(top.Orders...)
	var view top.View
	var once bool
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Watch the cluster's GPUs in the terminal",
		Long: `Shows a line for each GPU, with its holders and its utilization, and keeps it up to date.
LAYOUT is the GPU's memory in eighths: # and = are held, . is free, and x is free but fits
no partition. Keys: s sorts, / filters, arrows scroll, q quits.`,
		Example: `# The busiest GPUs first
apportion top --sort util
# What does one team hold, as plain text?
apportion top --once --filter team-a/`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			view.Order, view.Namespace = order.value, o.namespace
			// Lines of the log would tear the screen, which itself says when it is stale.
			return o.follow(klog.NewContext(cmd.Context(), logr.Discard()), func(ctx context.Context, f *feed.Feed) error {
				if _, _, isTerminal := s.terminal(cmd.OutOrStdout()); once || !isTerminal {
					return top.Print(cmd.OutOrStdout(), f.Measured(ctx), view)
				}
				screen, err := tcell.NewScreen()
				if err != nil {
					return fmt.Errorf("use the terminal: %w; specify --once for plain text", err)
				}
				return top.Run(ctx, screen, f.Map, view)
			})
		},
	}
	o.add(cmd, "Only GPUs with a claim in this namespace; all GPUs by default.")
	cmd.Flags().Var(order, "sort", "Order of the lines.")
	cmd.Flags().StringVar(&view.Filter, "filter", "", "Show only lines that contain all of these words.")
	cmd.Flags().BoolVar(&once, "once", false, "Print the table and exit, as without a terminal.")
	return cmd
}
