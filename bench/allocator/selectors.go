package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/cel"

	"apportion.dev/apportion/bench/allocator/internal/measure"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// selectors measures what CEL costs kube-scheduler for one partition, by the expression and
// by what the partition publishes.
func selectors(ctx context.Context, o options, out, progress io.Writer) ([]string, error) {
	const name = "selectors"
	if !o.run.MatchString(name) {
		return nil, nil
	}
	if _, err := fmt.Fprintln(progress, name); err != nil {
		return nil, err
	}
	inventory, err := busynodes.Inventory()
	if err != nil {
		return nil, err
	}
	all := devicemodel.Build(inventory, devicemodel.Policy{}).Devices[0].API
	published := []struct {
		name   string
		device resourceapi.Device
	}{
		{"all", all},
		{"no versions", without(all, func(a resourceapi.DeviceAttribute) bool { return a.VersionValue != nil })},
		{"no attributes but type", without(all, func(a resourceapi.DeviceAttribute) bool {
			return a.StringValue == nil || *a.StringValue != devicemodel.TypeMIG
		})},
		{"no capacities", resourceapi.Device{Attributes: all.Attributes}},
	}
	header := []string{"CEL expression"}
	for _, p := range published {
		header = append(header, p.name)
	}
	t := newTable(header...)
	compiler := cel.GetCompiler(cel.Features{EnableConsumableCapacity: true})
	plan := o.plan()
	plan.Clock = measure.ProcessorTime
	plan.Batch = max(plan.Batch, 5*time.Millisecond)
	const driver = "gpu.apportion.dev"
	for _, expression := range []string{
		`device.driver == "gpu.apportion.dev" && device.attributes["gpu.apportion.dev"].type == "gpu"`,
		`device.attributes["gpu.apportion.dev"].type == "gpu"`,
		`device.driver == "gpu.apportion.dev"`,
		`device.driver == "another.example.com" && device.attributes["another.example.com"].type == "gpu"`,
	} {
		program := compiler.CompileCELExpression(expression, cel.Options{})
		if program.Error != nil {
			return nil, program.Error
		}
		var funcs []measure.Func
		for _, p := range published {
			device := cel.Device{Driver: driver, AllowMultipleAllocations: all.AllowMultipleAllocations, Attributes: p.device.Attributes, Capacity: p.device.Capacity}
			funcs = append(funcs, func(ctx context.Context) error {
				_, _, err := program.DeviceMatches(ctx, device)
				return err
			})
		}
		results, err := measure.Compare(ctx, plan, funcs...)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", expression, err)
		}
		cells := []string{"`" + expression + "`"}
		for _, r := range results {
			cells = append(cells, duration(r.Median))
		}
		t.add(cells...)
	}
	return nil, t.write(out, "Processor time of one CEL expression for one partition, by what the partition publishes.")
}

// without is a device that lacks some attributes.
func without(d resourceapi.Device, drop func(resourceapi.DeviceAttribute) bool) resourceapi.Device {
	d.Attributes = maps.Clone(d.Attributes)
	maps.DeleteFunc(d.Attributes, func(_ resourceapi.QualifiedName, a resourceapi.DeviceAttribute) bool { return drop(a) })
	return d
}
