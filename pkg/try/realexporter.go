package try

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/common/model"

	"apportion.dev/apportion/pkg/protocol/scrape"
)

// readingTimeout is how long an exporter that has found the GPU may take to read it.
const readingTimeout = 5 * time.Second

func (c *claimTrial) testExporter(ctx context.Context) (string, error) {
	sample, err := c.awaitOwner(ctx, c.Pods[0])
	if err != nil {
		return "", err
	}
	if named := string(sample.Metric["UUID"]); named != c.gpu.UUID {
		return "", fmt.Errorf("the exporter has the pod on %q, and its claim is on %s", named, c.gpu.UUID)
	}

	// The owner comes from the plugin, so only a reading shows that the exporter reaches the GPU.
	reading, err := c.awaitReading(ctx)
	if err == nil {
		return fmt.Sprintf("names the pod, and reads %s %s", reading.Metric[model.MetricNameLabel], reading.Value), nil
	}
	if supported, askErr := c.host.SupportsReadings(ctx, c.gpu.UUID); supported || askErr != nil {
		return "", errors.Join(err, askErr)
	}
	return "", cannotShow("it names the pod, but NVML supports neither the temperature nor the utilization of this GPU")
}

func (c *claimTrial) awaitReading(ctx context.Context) (reading *model.Sample, err error) {
	var ofGPU model.Vector
	seen := time.Now()
	err = await(ctx, "the exporter", func(ctx context.Context) error {
		all, err := scrape.Local(ctx, c.nodes[0].port)
		if err != nil {
			return err
		}
		ofGPU = slices.DeleteFunc(all, func(s *model.Sample) bool { return string(s.Metric["UUID"]) != c.gpu.UUID })
		reading = cmp.Or(sampleOf(ofGPU, "DCGM_FI_DEV_GPU_TEMP"), sampleOf(ofGPU, "DCGM_FI_DEV_GPU_UTIL"))

		// NVML can take most of a minute to open, but then the exporter reads every second.
		if sampleOf(ofGPU, "apportion_device_up") == nil {
			seen = time.Now()
		}
		if reading == nil && time.Since(seen) < readingTimeout {
			return errors.New("it names the pod, but has not read the GPU")
		}
		return nil
	})

	c.report.attach("Readings of the "+c.title, readingsText(ofGPU), err)
	if err == nil && reading == nil {
		err = errors.New("it names the pod, but reads neither the GPU's temperature nor its utilization")
	}
	return reading, err
}

func sampleOf(samples model.Vector, metric model.LabelValue) *model.Sample {
	if i := slices.IndexFunc(samples, func(s *model.Sample) bool { return s.Metric[model.MetricNameLabel] == metric }); i >= 0 {
		return samples[i]
	}
	return nil
}
