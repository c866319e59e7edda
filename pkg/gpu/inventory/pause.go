//go:build linux && cgo

package inventory

import (
	"context"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/release"
)

// ReleaseFolder is the folder in which a library's users are asked to let go of it. Only a
// [Library] has one.
func ReleaseFolder(lib nvml.Interface) release.Folder {
	if l, ok := lib.(*Library); ok {
		return l.Release
	}
	return ""
}

// AwaitResume returns when monitoring is not paused ([release.Folder.Pause]), or ctx ends.
// Whoever opens NVML only to watch the GPUs calls it first.
func (n *NVML) AwaitResume(ctx context.Context) { ReleaseFolder(n.lib).AwaitResume(ctx) }

// sitOutPause closes NVML for the length of a pause, and says whether there was one. Other calls
// of the source wait meanwhile, so none of them sees a node without a driver. Events are lost.
func (n *NVML) sitOutPause(ctx context.Context, events *listener) bool {
	if !ReleaseFolder(n.lib).Paused() {
		return false
	}
	events.stop()
	n.mu.Lock()
	defer n.mu.Unlock()
	logger, initialized := klog.FromContext(ctx), n.initialized
	n.closeBriefly(logger)
	n.AwaitResume(ctx)
	if !initialized {
		return true
	}
	if _, ret := n.count(); ret != nvml.SUCCESS {
		logger.V(2).Info("NVML cannot be opened after a pause", "reason", ret.Error())
	}
	return true
}
