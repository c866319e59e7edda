//go:build linux && cgo

package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/gpu/cuda"
	"apportion.dev/apportion/pkg/gpu/measure"
)

func newCheckPodCommand() *cobra.Command {
	var p cuda.Program
	var sizes []string
	var directory string
	var holdFor time.Duration
	cmd := &cobra.Command{
		Use:    "check-pod",
		Short:  "Measure with CUDA what this container can do with its GPU",
		Hidden: true,
		Long: `Runs in the pods of "apportion check". It lists CUDA's devices, runs a small kernel on
the first one, tries the allocations, and prints what it measured as one line of JSON.
The exit status is 1 if a call of CUDA failed, unless that was one of the allocations.`,
		Example: "apportion check-pod --allocate 1073741824 --hold",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if directory != "" {
				err := json.NewEncoder(cmd.OutOrStdout()).Encode(measure.Report{DeviceNodes: openAll(directory)})
				if err == nil && p.Hold {
					<-cmd.Context().Done()
				}
				return err
			}
			for _, size := range sizes {
				bytes, err := strconv.ParseUint(size, 10, 64)
				if err != nil || bytes == 0 {
					return command.Usagef("--allocate %q: specify a number of bytes above 0, such as 1073741824", size)
				}
				p.Allocations = append(p.Allocations, bytes)
			}
			ctx := cmd.Context()
			if holdFor > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, holdFor)
				defer cancel()
				p.Hold = true
			}
			return p.Run(ctx, func(r measure.Report) error { return json.NewEncoder(cmd.OutOrStdout()).Encode(r) })
		},
	}
	cmd.Flags().StringArrayVar(&sizes, "allocate", nil, "Allocate this many `bytes` of GPU memory, in addition to earlier allocations. Can be repeated.")
	cmd.Flags().BoolVar(&p.AllocateAndFree, "allocate-and-free", os.Getenv("ALLOCATE_AND_FREE") == "true", "Make and free many small allocations first, and report the free memory.")
	cmd.Flags().BoolVar(&p.Hold, "hold", false, "Keep the memory, and the GPU a little busy, until the process is terminated.")
	cmd.Flags().DurationVar(&holdFor, "hold-for", 0, "Like --hold, but end after this time at the latest.")
	cmd.Flags().StringVar(&directory, "device-nodes", "", "Instead of using CUDA, open each device node in this `directory`.")
	return cmd
}

// openAll opens and closes the device nodes of a directory.
func openAll(directory string) []measure.DeviceNode {
	nodes := []measure.DeviceNode{}
	entries, _ := os.ReadDir(directory) // Then the container has none that it can use.
	for _, entry := range entries {
		if entry.Type()&os.ModeCharDevice == 0 {
			continue
		}
		node := measure.DeviceNode{Path: filepath.Join(directory, entry.Name())}
		file, err := os.OpenFile(node.Path, os.O_RDWR, 0)
		if err == nil {
			err = file.Close()
		}
		if err != nil {
			node.Error, node.NoDriver = err.Error(), errors.Is(err, syscall.ENXIO)
		}
		nodes = append(nodes, node)
	}
	return nodes
}
