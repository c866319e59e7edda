//go:build !linux || !cgo

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func newInventoryCommand() *cobra.Command { return withoutNVML("inventory", inventoryShort) }
func newFakeCommand() *cobra.Command      { return withoutNVML("fake", fakeShort) }

func statusWithoutPlugin(_ context.Context, _ string, why error, _ time.Time) (fleet.GPUNodeStatus, error) {
	return fleet.GPUNodeStatus{}, fmt.Errorf("%w; without the plugin, %w", why, errNoNVML("doctor --local"))
}
