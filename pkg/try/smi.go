package try

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/driverroot"
)

// smiFields name no machine, user or process. The first three are compared.
var smiFields = []string{
	"name", "memory.total", "driver_version", "vbios_version", "compute_cap", "compute_mode", "persistence_mode", "mig.mode.current",
	"ecc.mode.current", "memory.reserved", "memory.used", "temperature.gpu", "utilization.gpu", "power.draw",
}

const driverProgramTimeout = 20 * time.Second

// driverProgram runs one of NVIDIA's programs. Its error has nothing that the program has printed.
func (t *trial) driverProgram(ctx context.Context, name string, args ...string) (string, error) {
	program, err := driverroot.Find(t.host.Driver.Root, name)
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, driverProgramTimeout)
	defer cancel()
	output, err := program.Command(ctx, args...).Output()
	if ctx.Err() != nil {
		err = fmt.Errorf("%s did not end: %w", name, ctx.Err())
	}
	return string(output), err
}

func (t *trial) compareWithSMI(ctx context.Context) (string, error) {
	output, err := t.driverProgram(ctx, "nvidia-smi", "--id="+t.gpu.UUID, "--query-gpu="+strings.Join(smiFields, ","), "--format=csv,noheader,nounits")

	// With a warning, nvidia-smi prints more lines, and fails although it has answered.
	for line := range strings.Lines(output) {
		values := strings.Split(strings.TrimSpace(line), ", ")
		if len(values) != len(smiFields) {
			continue
		}

		var text strings.Builder
		for i, field := range smiFields {
			fmt.Fprintf(&text, "%s: %s\n", field, values[i])
		}
		t.report.attach("nvidia-smi", text.String(), err)
		return compareInventory(t.gpu, t.facts.DriverVersion.Raw, values)
	}

	if err != nil {
		return "", cannotShow("nvidia-smi did not answer: " + err.Error())
	}
	return "", cannotShow("the output of nvidia-smi cannot be parsed")
}

// compareInventory takes the values of [smiFields].
func compareInventory(gpu inventory.GPU, driver string, values []string) (string, error) {
	ourMiB := float64(ptr.Deref(gpu.MemoryBytes, 0)) / (1 << 20)
	theirMiB, notANumber := strconv.ParseFloat(values[1], 64)

	var agreed []string
	for i, field := range []struct {
		title, ours string
		equal       bool
	}{
		{"name", gpu.ProductName, values[0] == gpu.ProductName},
		{"memory", fmt.Sprintf("%.0f", ourMiB), math.Abs(ourMiB-theirMiB) <= 1},
		{"driver version", driver, values[2] == driver},
	} {
		switch theirs := values[i]; {
		case theirs == "N/A" || strings.HasPrefix(theirs, "["): // Such as [N/A] and [Insufficient Permissions].
		case i == 1 && gpu.UnifiedMemory:
		case i == 1 && notANumber != nil:
			return "", cannotShow("the memory in the output of nvidia-smi cannot be parsed")
		case !field.equal:
			return "", fmt.Errorf("the %s is %q in nvidia-smi, and %q in the inventory", field.title, theirs, field.ours)
		default:
			agreed = append(agreed, field.title)
		}
	}

	if len(agreed) == 0 {
		return "", cannotShow("nvidia-smi has none of the values")
	}
	return "agrees on: " + strings.Join(agreed, ", "), nil
}
