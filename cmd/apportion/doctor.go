package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/cmd/internal/command"
	"apportion.dev/apportion/pkg/fleet/doctor"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// errNotReady is the exit status if a node is not ready.
const errNotReady = command.Status(3)

type doctorOptions struct {
	surroundings
	kubeconfig, context string
	local               bool
	driver              nodeDriver
	hardware            inventoryOptions
}

func newDoctorCommand(s surroundings) *cobra.Command {
	o := &doctorOptions{surroundings: s}
	cmd := &cobra.Command{
		Use:   "doctor [NODE]",
		Short: "Show what nodes lack, and what to do",
		Long: `Prints the cluster's GPUNodes, and for each node all that is wrong with it. With --local it
asks the driver on this node, or reads the hardware if that does not run, and needs no API
server. The exit status is 3 if a node with GPUs is not ready.`,
		Example: `# All nodes
apportion doctor
# On a node, as root
apportion doctor --local`,
		RunE: func(cmd *cobra.Command, args []string) error {
			read := o.readCluster
			if o.local {
				read = o.readNode
			}
			nodes, err := read(cmd.Context(), args)
			if err != nil {
				return err
			}
			text, ready := doctor.Report(nodes)
			if _, err := io.WriteString(cmd.OutOrStdout(), text); err != nil || ready {
				return err
			}
			return errNotReady
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.kubeconfig, "kubeconfig", "", "Path of the kubeconfig file (environment: KUBECONFIG).")
	flags.StringVar(&o.context, "context", "", "Context of the kubeconfig file.")
	flags.BoolVar(&o.local, "local", false, "Look at the node on which this program runs.")
	flags.StringVar(&o.hardware.driverRoot, "driver-root", "/", "With --local, the folder under which the NVIDIA driver is installed.")
	o.driver.addFlags(flags)
	return cmd
}

func (o *doctorOptions) readCluster(ctx context.Context, args []string) ([]fleet.GPUNode, error) {
	c, err := o.connect(o.kubeconfig, o.context)
	if errors.Is(err, errNoCluster) {
		return nil, fmt.Errorf("%w: give --kubeconfig, or --local on a node", errNoCluster)
	} else if err != nil {
		return nil, err
	}
	var which metav1.ListOptions
	if len(args) > 0 {
		which.FieldSelector = "metadata.name=" + args[0]
	}
	list, err := c.gpuNodes.List(ctx, which)
	if err == nil && len(list.Items) == 0 {
		err = errors.New("none was found")
	}
	if err != nil {
		return nil, fmt.Errorf("read GPUNodes: %w; see whether the driver's pods run, or use --local on the node", err)
	}
	return list.Items, nil
}

func (o *doctorOptions) readNode(ctx context.Context, args []string) ([]fleet.GPUNode, error) {
	if len(args) > 0 {
		return nil, command.Usagef("give either a node or --local")
	}
	client, err := o.driver.client()
	if err != nil {
		return nil, err
	}
	var node fleet.GPUNode
	if node.Name, err = os.Hostname(); err != nil {
		return nil, err
	}
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if node.Status, err = client.Status(asking); err != nil {
		hardware, readErr := o.hardware.read(ctx)
		if readErr != nil {
			return nil, readErr
		}
		node.Status = doctor.WithoutPlugin(hardware, inventory.GPUsOnBus(inventory.SysFS(o.hardware.driverRoot)), err, o.now())
	}
	return []fleet.GPUNode{node}, nil
}
