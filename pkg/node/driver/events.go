package driver

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
)

// eventRecorder writes Kubernetes Events about what an administrator must see.
type eventRecorder struct {
	broadcaster record.EventBroadcaster
	recorder    record.EventRecorder
	nodeRef     *corev1.ObjectReference
}

func newEventRecorder(ctx context.Context, client kubernetes.Interface, c Config) *eventRecorder {
	broadcaster := record.NewBroadcaster(record.WithContext(ctx))
	broadcaster.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")})
	scheme := runtime.NewScheme()
	return &eventRecorder{
		broadcaster: broadcaster,
		recorder:    broadcaster.NewRecorder(scheme, corev1.EventSource{Component: c.DriverName, Host: c.NodeName}),
		// The kubelet refers to its node in this way too.
		nodeRef: &corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: c.NodeName, UID: types.UID(c.NodeName)},
	}
}

func (e *eventRecorder) Shutdown() { e.broadcaster.Shutdown() }

// node writes a warning about the node.
func (e *eventRecorder) node(reason, format string, args ...any) {
	e.recorder.Eventf(e.nodeRef, corev1.EventTypeWarning, reason, format, args...)
}

// claim writes an event about a claim.
func (e *eventRecorder) claim(ref prepare.ClaimRef, kind, reason, format string, args ...any) {
	e.recorder.Eventf(&corev1.ObjectReference{
		APIVersion: "resource.k8s.io/v1", Kind: "ResourceClaim", Namespace: ref.Namespace, Name: ref.Name, UID: ref.UID,
	}, kind, reason, format, args...)
}

// recordDamaged reports a claim's record that was set aside. Only the record had the
// claim's name, so the event is about the node.
func (d *Driver) recordDamaged(ctx context.Context) func(types.UID, string, error, bool) {
	return func(uid types.UID, path string, reason error, restored bool) {
		klog.FromContext(ctx).Error(reason, "The record of a claim could not be read and was set aside", "uid", uid, "path", path, "restored", restored)
		d.Metrics.repairs.WithLabelValues(kindDamagedRecord).Inc()
		then := "it was restored from the claim's CDI spec"
		if !restored {
			then = "the claim has no CDI spec to restore it from, and is prepared again when its pod needs it"
		}
		d.events.node("RecordSetAside", "The record of claim %s could not be read (%v) and was kept as %s; %s", uid, reason, path, then)
	}
}

func (d *Driver) recordRepaired(ctx context.Context) func(prepare.ClaimRef, string) {
	return func(ref prepare.ClaimRef, reason string) {
		klog.FromContext(ctx).Info("A claim was repaired", "claim", klog.KRef(ref.Namespace, ref.Name), "uid", ref.UID, "reason", reason)
		d.Metrics.repairs.WithLabelValues(kindRepaired).Inc()
		d.events.claim(ref, corev1.EventTypeNormal, "ClaimRepaired", "Repaired on node %s: %s", d.config.NodeName, reason)
		// A repair that had to wait for its GPU finishes after the statuses were written at startup.
		d.statuses.AddAfter(ref.UID, statusDelay)
	}
}

// reportProblems writes an event for each new problem.
func (d *Driver) reportProblems(ctx context.Context, before, now follow.View) {
	node, old, model := now.Node, before.Model, now.Model
	logger := klog.FromContext(ctx)
	if node.Problem != "" && node.Problem != before.Node.Problem {
		logger.Info("The NVIDIA driver cannot be used", "problem", node.Problem)
		d.events.node("DriverProblem", "The NVIDIA driver cannot be used: %s", node.Problem)
	}
	if node.Changing != before.Node.Changing && node.Problem == "" {
		if node.Changing == "" {
			logger.Info("The NVIDIA driver is used again")
		} else {
			logger.Info("GPUs cannot be allocated for now", "reason", node.Changing)
			d.events.node("DriverChanging", "GPUs cannot be allocated for now: %s", node.Changing)
		}
	}
	for _, device := range model.Devices {
		if was, _ := old.Device(device.API.Name); device.Missing && !was.Missing {
			logger.Info("A partition in use was destroyed", "device", device.API.Name, "gpu", device.GPUUUID)
			d.events.node("GPUProblem", "Device %s: %s", device.API.Name, device.Problem)
		}
	}
	d.reportHealth(ctx, before, now)
	d.reportLimits(ctx, before, now)
	for _, s := range model.Unpartitioned {
		if !slices.Contains(old.Unpartitioned, s) {
			logger.Info("A GPU offers no partitions to create", "uuid", s.UUID, "reason", s.Reason)
			d.events.node("PartitionsNotOffered", "GPU %s offers no partitions to create: %s", s.UUID, s.Reason)
		}
	}
	known := map[devicemodel.Skipped]bool{}
	for _, s := range old.Skipped {
		known[s] = true
	}
	for _, s := range model.Skipped {
		if known[s] {
			continue
		}
		logger.Info("A GPU is not offered", "uuid", s.UUID, "pciBusID", s.PCIBusID, "reason", s.Reason)
		if !s.ByPolicy {
			d.events.node("GPUNotOffered", "GPU %s is not offered: %s", cmp.Or(s.UUID, "at "+s.PCIBusID), s.Reason)
		}
	}
}
