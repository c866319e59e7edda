package driver

import (
	"context"
	"fmt"
	"os"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/klog/v2"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/node/control"
	"apportion.dev/apportion/pkg/node/prepare"
)

// takeoverCheck finds out whether this driver could replace the active one, whose pod is deleted as
// soon as this one is ready. It runs on the goroutine of [Driver.Run]. A driver that is alone on its
// node skips it: whatever is broken, it can still let pods end.
type takeoverCheck struct {
	config  Config
	library nvml.Interface
	api     apiProbe
}

// run checks what needs no lock, and changes nothing.
func (c takeoverCheck) run(ctx context.Context) error {
	for _, hook := range c.config.hooks() {
		if hook.from == "" {
			continue
		}
		if _, err := os.ReadFile(hook.from); err != nil {
			return hook.failed(err)
		}
	}

	specs, err := c.config.newSpecs(c.config.DriverName, c.library)
	if err != nil {
		return err
	}
	if err := prepare.CheckRecords(c.config.Dir(), specs); err != nil {
		return err
	}

	if err := c.checkAPIServer(ctx); err != nil {
		return err
	}
	return c.checkNVIDIADriver(ctx, specs)
}

const (
	// apiServerPatience outlasts a restart of the API server. With one more attempt, it is well below
	// the ten minutes that the chart's startup probe allows.
	apiServerPatience = 3 * time.Minute
	apiServerTimeout  = 30 * time.Second
	apiServerAgain    = 3 * time.Second
)

// checkAPIServer waits for an API server that is unreachable or starting, and fails at once if it refuses.
func (c takeoverCheck) checkAPIServer(ctx context.Context) error {
	for deadline := time.Now().Add(apiServerPatience); ; {
		attempt, cancel := context.WithTimeout(ctx, apiServerTimeout)
		err := c.askAPIServer(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if isRefusal(err) || time.Now().After(deadline) {
			return fmt.Errorf("this plugin cannot publish devices to the API server (check its proxy variables, NetworkPolicies and permissions): %w", err)
		}

		klog.FromContext(ctx).Info("The API server is unreachable or refuses, so this plugin does not take over yet", "reason", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(apiServerAgain):
		}
	}
}

func (c takeoverCheck) askAPIServer(ctx context.Context) error {
	if _, err := c.api.askGates(ctx); err != nil {
		return err
	}

	ofNode := func(field string) metav1.ListOptions {
		return metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(field, c.config.NodeName).String(), ResourceVersion: "0"}
	}
	_, err := c.api.client.CoreV1().Nodes().List(ctx, ofNode(metav1.ObjectNameField))
	if err == nil && c.config.Ownership {
		_, err = c.api.client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, ofNode("spec.nodeName"))
	}
	return err
}

// isRefusal is true for an answer that waiting does not change. An API server that is starting may
// not know a token or a role yet, so neither Unauthorized nor Forbidden is a refusal.
func isRefusal(err error) bool {
	return apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsNotFound(err)
}

// checkNVIDIADriver fails if the active driver can use the NVIDIA driver and this one cannot. Only
// the comparison tells a wrong setting from a node that has no GPU or no NVIDIA driver yet.
func (c takeoverCheck) checkNVIDIADriver(ctx context.Context, specs *cdi.Writer) error {
	asking, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	active, err := control.Client{Socket: c.config.controlSocket()}.Status(asking)
	if err != nil {
		// A driver that hangs must be replaceable.
		klog.FromContext(ctx).Info("The active driver does not report its status, so the NVIDIA driver is not checked before the takeover", "reason", err)
		return nil
	}
	if !servesGPUs(active) {
		return nil
	}
	// Without a GPU, the probe covers NVML and the files that every container gets.
	if err := specs.Probe(ctx, ""); err != nil {
		return fmt.Errorf("the active plugin can use the NVIDIA driver and this one cannot: %w", err)
	}
	return nil
}

func servesGPUs(s fleet.GPUNodeStatus) bool {
	probe := meta.FindStatusCondition(s.Conditions, fleet.StageProbe)
	return s.HealthyGPUs > 0 && meta.IsStatusConditionTrue(s.Conditions, fleet.StageDriver) &&
		(probe == nil || probe.Reason != string(fleet.CDISpecFailed))
}
