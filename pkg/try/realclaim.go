package try

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	cdi "tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/measure"
	"apportion.dev/apportion/pkg/try/container"
	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/display"
)

// request is one way in which a pod asks for the GPU.
type request struct{ title, podName, limit string }

var (
	partition = request{"partition", "partition", "apportion.dev/partition-memory: 1Gi"}
	wholeGPU  = request{"whole GPU", "whole", "nvidia.com/gpu: 1"}
	// share is tested last, and stays prepared for the map. That leaves nothing on the GPU.
	share = request{"share", "share", "apportion.dev/gpu-memory: 1Gi"}
)

// The steps of a claim follow the title of its request.
const (
	stepPrepare = ": prepare"
	stepSpec    = ": CDI spec"
	stepCUDA    = ": CUDA"
	stepOwner   = ": exporter"
	stepRelease = ": release"
)

func (r request) steps() []string {
	steps := []string{r.title + stepPrepare, r.title + stepSpec, r.title + stepCUDA, r.title + stepOwner}
	if r != share {
		steps = append(steps, r.title+stepRelease)
	}
	return steps
}

const (
	// allocation is what the CUDA program allocates, in bytes, beside its kernel's small buffer.
	allocation = 32 << 20
	// callTimeout is longer than the plugin's own deadline for a call.
	callTimeout = time.Minute
)

// claimTrial follows one pod's claim from its allocation to its release.
type claimTrial struct {
	*trial
	request
	// claim is set before the plugin is asked to prepare it, and place too if it has a partition.
	claim *resourceapi.ResourceClaim
	place inventory.Partition
	// uuid is that of the GPU or the partition.
	uuid string
	// edits are those of the claim's CDI spec.
	edits []cdi.ContainerEdits
	// seen is what CUDA measured in the container, nil unless the spec has passed.
	seen *measure.Report
}

// run reports whether the GPU is free for the next claim.
func (c *claimTrial) run(ctx context.Context) bool {
	prepared := c.report.step(ctx, c.title+stepPrepare, c.prepare)
	if prepared {
		if c.runtime == nil {
			c.report.row(c.title+stepSpec, notRun, "the spec was not tested, because no container can start")
		} else {
			c.report.step(ctx, c.title+stepSpec, c.testSpec)
		}
		computes := c.report.step(ctx, c.title+stepCUDA, c.testCUDA)
		c.report.step(ctx, c.title+stepOwner, c.testExporter)
		if computes && c.request == share {
			c.runBesideAnother(ctx)
		}
		if c.request == share {
			c.testLibrary(ctx)
		}
	}

	if c.claim == nil || c.request == share {
		return false
	}
	// This also runs after Ctrl-C, because a partition would outlive the plugin.
	return c.report.step(context.WithoutCancel(ctx), c.title+stepRelease, c.release)
}

// allocate admits and schedules the pod, and returns its claim.
func (c *claimTrial) allocate(ctx context.Context) (*resourceapi.ResourceClaim, error) {
	file := filepath.Join(c.dir, "pod.yaml")
	pod := fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: main, image: none, resources: {limits: {%s}}}]}\n", c.podName, c.limit)
	if err := os.WriteFile(file, pod, 0o600); err != nil {
		return nil, err
	}

	// As in a cluster, the pod may have to wait until the plugin has published a change.
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	err := await(ctx, "a device for "+c.limit, func(ctx context.Context) error {
		loaded, err := Load(ctx, []string{file})
		if err != nil {
			return err
		}
		loaded.Nodes = c.Nodes
		loaded.Slices = c.nodes[0].Slices()
		c.Cluster = loaded

		if err := c.schedule(ctx); err != nil || c.Pods[0].Spec.NodeName != "" {
			return err
		}
		return errors.New("none is on offer; the report has the GPUNode and the ResourceSlices")
	})
	if err != nil {
		return nil, err
	}
	return standalone.ClaimsOf(&c.Input, c.Pods[0])[0], nil
}

func (c *claimTrial) prepare(ctx context.Context) (string, error) {
	claim, err := c.allocate(ctx)
	if err != nil {
		return "", err
	}
	device := claim.Status.Allocation.Devices.Results[0].Device
	name, err := devicemodel.Parse(device)
	if err != nil || !isOnGPU(device, c.gpu.UUID) || name.IsPartition() != (c.request == partition) {
		return "", fmt.Errorf("the pod got %s, which is not to be tested: the machine's GPUs have changed, so run the test again", device)
	}
	// Somebody may have turned it on since the GPU was chosen, and the plugin would turn it off.
	if err := c.host.CheckMIGOff(ctx, c.gpu.UUID); err != nil {
		return "", err
	}

	c.claim = claim
	c.uuid = c.gpu.UUID
	if c.request == partition {
		c.place = inventory.Partition{GPU: c.gpu.UUID, Profile: name.Profile, Start: name.Start}
		c.report.print("Turning MIG on. If this program is killed, undo that with:\n  " + c.undoCommands() + "\n")
	}

	// Ctrl-C does not end this call, or the release could overtake it.
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	err = c.nodes[0].Prepare(call, claim)
	if err == nil {
		c.edits, err = c.nodes[0].edits(claim)
		c.report.attachJSON("CDI spec of the "+c.title, c.edits)
	}
	if err == nil && c.request == partition {
		c.uuid, err = c.host.PartitionUUID(call, c.place)
	}
	return c.limit + " gets " + device, err
}

func (c *claimTrial) undoCommands() string {
	return fmt.Sprintf("nvidia-smi mig -i %[1]d -dci; nvidia-smi mig -i %[1]d -dgi; nvidia-smi -i %[1]d -mig 0", c.gpu.Index)
}

// cudaArguments make the CLI run the CUDA program of "apportion check".
var cudaArguments = []string{"check-pod", fmt.Sprint("--allocate=", allocation)}

// decode returns what the CUDA program printed, if it ran to its end and saw only the claim's device.
func (c *claimTrial) decode(output []byte, runErr error) (*measure.Report, error) {
	c.report.attach("CUDA on the "+c.title, string(output), runErr)
	var seen measure.Report
	switch err := json.Unmarshal(output, &seen); {
	case seen.Error != nil:
		return nil, seen.Error
	case runErr != nil:
		return nil, runErr
	case err != nil:
		return nil, fmt.Errorf("read the output of the CUDA program: %w", err)
	case len(seen.Devices) != 1:
		return nil, fmt.Errorf("CUDA sees %d devices, and the claim has one", len(seen.Devices))
	case !seen.Devices[0].Is(c.uuid):
		return nil, fmt.Errorf("CUDA sees %s, and the claim has %s", seen.Devices[0].UUID, c.uuid)
	}
	return &seen, nil
}

func (c *claimTrial) testSpec(ctx context.Context) (_ string, err error) {
	c.seen, err = c.decode(c.runtime.Run(ctx, c.edits, cudaArguments...))
	return "CUDA starts under " + filepath.Base(c.runtime.Path) + ", and sees only the claim's device", err
}

// testCUDA runs CUDA directly if it did not run in a container. That tells a broken spec from a broken NVIDIA driver.
func (c *claimTrial) testCUDA(ctx context.Context) (_ string, err error) {
	seen := c.seen
	where := "in the container"
	if seen == nil {
		where = "without a container"
		seen, err = c.decode(container.Output(ctx, c.directEnvironment(), c.cli(), cudaArguments...))
	}

	if err == nil {
		err = checkResults(seen)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", where, err)
	}
	return fmt.Sprintf("%s, computes correctly and allocates %s", where, display.MiB(allocation)), nil
}

func checkResults(seen *measure.Report) error {
	switch {
	case !seen.Kernel.Correct() || len(seen.Allocations) != 1:
		return errors.New("the kernel's results are wrong or missing")
	case seen.Allocations[0].Error != nil:
		return fmt.Errorf("%s cannot be allocated: %w", display.MiB(seen.Allocations[0].Bytes), seen.Allocations[0].Error)
	}
	return nil
}

func (c *claimTrial) directEnvironment() []string {
	env := append(c.host.LibraryPath(), "CUDA_VISIBLE_DEVICES="+c.uuid, "CUDA_CACHE_DISABLE=1")
	if c.fakeMachine != "" {
		env = append(env, "APPORTION_FAKE_DEV="+filepath.Join(c.host.Root, "dev"))
	}
	return env
}

// release unprepares the claim. If the plugin does not restore the MIG mode, this process does.
func (c *claimTrial) release(ctx context.Context) (string, error) {
	n := c.nodes[0]
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := n.Unprepare(call, c.claim)
	n.Delete(c.claim)
	if c.request != partition {
		return "the GPU is free for the next claim", err
	}

	if err == nil {
		err = c.host.CheckMIGOff(ctx, c.gpu.UUID)
	}
	if err == nil {
		return "no partition is left, and the MIG mode is off again", nil
	}

	// The programs end first: the plugin would create the partition again, and both keep the GPU open.
	if left := errors.Join(n.kill(), c.host.Restore(ctx, c.place)); left != nil {
		return "", fmt.Errorf("the MIG mode is NOT restored: %w. When nothing uses the GPU, run: %s", left, c.undoCommands())
	}
	return "", fmt.Errorf("the MIG mode is off again, but the plugin failed to restore it: %w", err)
}
