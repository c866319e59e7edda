package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"

	configapi "apportion.dev/apportion/api/resource"
	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/measure"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	// pollInterval paces the waits. They are for logs and metrics too, which have no watch.
	pollInterval = 300 * time.Millisecond
	// nodeInterval is how often the node is read again while a pod has not reported.
	nodeInterval = 3 * time.Second
	// lastWait is how long an interrupted check waits for its pod to go.
	lastWait = 20 * time.Second
)

// errRefused marks a refusal by the container runtime, which more time would not change.
var errRefused = errors.New("the pod has not started")

// trial is a pod that has reported what it measured on its device.
type trial struct {
	node   *node
	pod    *corev1.Pod
	device device
	// allocation is nil if the claim has none any more.
	allocation *resourceapi.AllocationResult
	report     *measure.Report
}

// memorySettings are those of the pod's claim and its class. It reports whether they are known.
func (p *trial) memorySettings() (v1alpha1.MemorySettings, bool) {
	if p.allocation == nil {
		return v1alpha1.MemorySettings{}, false
	}
	settings, err := configapi.SettingsFor(p.node.driver, p.allocation.Devices.Config, p.allocation.Devices.Results[0], false)
	return settings.Memory, err == nil
}

// try runs a row's pod, lets judge look at it while it holds its device, and removes it.
func (c *checker) try(ctx context.Context, feature Feature, t target, judge func(*trial) Row) (Row, error) {
	if err := ctx.Err(); err != nil {
		return Row{}, err
	}
	// The pod lives through two waits: for its report, and for the exporter.
	pod := newPod(feature, t, fmt.Sprintf("apportion-check-%s-%s", feature, rand.String(5)), 2*c.Timeout)
	c.say("%s: starting pod %s/%s on %s", feature, pod.Namespace, pod.Name, t.node.name)
	var row Row
	err := c.create(ctx, feature, t, pod)
	if err == nil {
		row, err = c.observe(ctx, t, pod, judge)
	}
	row.Node = t.node.name
	left := c.remove(ctx, pod)
	switch {
	case left == nil:
		return row, err
	case err != nil || ctx.Err() != nil:
		return row, errors.Join(err, left)
	case row.Status != Fail:
		row.Status, row.Advice = Fail, "read the plugin's log: "+logs(t.node.plugin, pluginContainer)
	}
	row.Measured += "; " + left.Error()
	return row, nil
}

// create is not interrupted: a request that was cancelled may yet succeed after the removal.
func (c *checker) create(ctx context.Context, feature Feature, t target, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWait)
	defer cancel()
	created, err := c.Client.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{})
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("namespace %s does not admit the check's pod; it needs the chart of this release, which has the PriorityClass %s, and no policy or quota in its way: %w",
			pod.Namespace, pod.Spec.PriorityClassName, err)
	}
	if err != nil {
		return fmt.Errorf("create pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	pod.UID = created.UID
	claim, err := newClaim(feature, t, created)
	if err == nil && feature == Channel {
		err = c.createDomain(ctx, claim)
	}
	if err == nil {
		_, err = c.Client.ResourceV1().ResourceClaims(pod.Namespace).Create(ctx, claim, metav1.CreateOptions{})
	}
	if err != nil {
		return fmt.Errorf("create ResourceClaim %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// awaitReport returns a pod's report, or why there is none. It gives up early if the node gets an
// obstacle: the plugin taints its devices some seconds after the first Prepare has failed.
func (c *checker) awaitReport(ctx context.Context, n *node, pod *corev1.Pod) (report *measure.Report, problem error) {
	problem = errors.New("the API server did not answer")
	nodeRead := time.Now()
	err := wait.PollUntilContextTimeout(ctx, pollInterval, c.Timeout, true, func(ctx context.Context) (bool, error) {
		found, final, why := c.look(ctx, pod)
		if !final && time.Since(nodeRead) > nodeInterval {
			obstacle, err := c.readObstacle(ctx, n.name)
			n.lateObstacle, nodeRead = obstacle, time.Now()
			final, why = obstacle != "", errors.Join(why, err)
		}
		// A look that the deadline cut short says less than the one before.
		if final || !expiring(ctx) {
			report, problem = found, why
		}
		return final, nil
	})
	if err != nil {
		return nil, fmt.Errorf("after %s, %w", c.Timeout, problem)
	}
	return report, problem
}

func (c *checker) observe(ctx context.Context, t target, pod *corev1.Pod, judge func(*trial) Row) (Row, error) {
	report, problem := c.awaitReport(ctx, t.node, pod)
	if ctx.Err() != nil {
		return Row{}, ctx.Err()
	}
	if t.node.lateObstacle != "" {
		return t.node.obstructed(), nil
	}
	claim, err := c.Client.ResourceV1().ResourceClaims(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return Row{}, readError("the check's claim", err)
	}
	p := &trial{node: t.node, pod: pod, device: t.devices[0], report: report}
	// The claim of a pod that has ended is soon without its device.
	allocated := err == nil && claim.Status.Allocation != nil && len(claim.Status.Allocation.Devices.Results) > 0
	name := ""
	if allocated {
		p.allocation = claim.Status.Allocation
		name = claim.Status.Allocation.Devices.Results[0].Device
		if i := slices.IndexFunc(t.node.devices, func(d device) bool { return d.Name == name }); i >= 0 {
			p.device = t.node.devices[i]
		}
	}
	row := failed(t.node.doctor()+", and read the plugin's log: "+logs(t.node.plugin, pluginContainer)+"; a slow node may need a longer --timeout", "%v", problem)
	switch {
	case report != nil:
		row = judge(p)
	case errors.Is(problem, errRefused):
		row.Advice = "look up the runtime's message in docs/troubleshooting.md, and read the runtime's log on node " + t.node.name
	case !allocated:
		used, err := c.readClaims(ctx)
		if err != nil {
			return Row{}, err
		}
		if !slices.ContainsFunc(t.devices, func(d device) bool { return used.free(t.node, d) }) {
			row = skipped(needFree.advice, "another claim took the free GPU first")
		}
	}
	row.Device, row.Report = name, report
	return row, nil
}

// expiring is true shortly before a context's deadline too, when the client's rate limiter already
// refuses requests.
func expiring(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && time.Until(deadline) < pollInterval/3
}

// look returns a pod's report, or why there is none. final is false if waiting may help.
func (c *checker) look(ctx context.Context, pod *corev1.Pod) (_ *measure.Report, final bool, _ error) {
	pods := c.Client.CoreV1().Pods(pod.Namespace)
	pod, err := pods.Get(ctx, pod.Name, metav1.GetOptions{})
	if err != nil {
		return nil, apierrors.IsNotFound(err), fmt.Errorf("the pod cannot be read: %w", err)
	}
	if refusal := podstatus.RefusalOf(pod); refusal != nil {
		return nil, true, fmt.Errorf("%w: %s", errRefused, refusal)
	}

	var state corev1.ContainerState
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == component {
			state = status.State
		}
	}
	if state.Running == nil && state.Terminated == nil {
		events, err := c.eventsOf(ctx, pod)
		if err != nil {
			return nil, false, fmt.Errorf("the pod has not started, and its Events cannot be read: %w", err)
		}
		reason, final := whyWaiting(pod, events.Items)
		return nil, final, fmt.Errorf("the pod has not started: %s", reason)
	}
	log, err := pods.GetLogs(pod.Name, &corev1.PodLogOptions{Container: component, LimitBytes: new(int64(mebibyte))}).DoRaw(ctx)
	if err != nil && (state.Terminated == nil || state.Terminated.Message == "") {
		return nil, false, fmt.Errorf("the pod's log cannot be read: %w", err)
	}
	if report := findReport(string(log)); report != nil {
		return report, true, nil
	}
	if end := state.Terminated; end != nil {
		return nil, true, fmt.Errorf("the pod ended with status %d and no report: %s", end.ExitCode, strings.TrimSpace(end.Reason+" "+end.Message+" "+string(log)))
	}
	return nil, false, errors.New("the pod runs, but a call of CUDA has not returned")
}

func (c *checker) eventsOf(ctx context.Context, pod *corev1.Pod) (*corev1.EventList, error) {
	ofPod := fields.OneTermEqualSelector("involvedObject.uid", string(pod.UID))
	return c.Client.CoreV1().Events(pod.Namespace).List(ctx, metav1.ListOptions{FieldSelector: ofPod.String()})
}

// findReport is nil if no line of a log is a report. NVIDIA's libraries write to the log too.
func findReport(log string) *measure.Report {
	for line := range strings.Lines(log) {
		var report measure.Report
		if json.Unmarshal([]byte(line), &report) == nil && (report.Error != nil || report.CUDAVersion != "" || report.DeviceNodes != nil) {
			return &report
		}
	}
	return nil
}

// leftBehind says that a pod or its claim was not seen to go.
type leftBehind struct {
	pod *corev1.Pod
	why error
}

func (e *leftBehind) Error() string {
	return fmt.Sprintf("pod %s/%s or its claim is not gone: %v", e.pod.Namespace, e.pod.Name, e.why)
}

// remove deletes a pod and its claim, and waits until both are gone and their device is free.
func (c *checker) remove(ctx context.Context, pod *corev1.Pod) *leftBehind {
	limit := max(c.Timeout, lastWait)
	if ctx.Err() != nil {
		c.say("interrupted; removing pod %s/%s", pod.Namespace, pod.Name)
	}
	removing, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(lastWait, cancel) })
	defer stop()
	why := errors.New("the API server did not answer")
	err := wait.PollUntilContextCancel(removing, pollInterval, true, func(ctx context.Context) (bool, error) {
		// Deleting again changes nothing, and says whether the object is still there.
		err := c.Client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{})
		if apierrors.IsNotFound(err) {
			err = c.Client.ResourceV1().ResourceClaims(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{})
		}
		if err == nil {
			why = errors.New("it is deleted, but has not given its device back")
		} else if !expiring(ctx) {
			why = err
		}
		return apierrors.IsNotFound(err), nil
	})
	if err != nil {
		return &leftBehind{pod, why}
	}
	return nil
}
