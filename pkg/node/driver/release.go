package driver

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	gpufacts "apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/release"
)

const (
	// ReleaseAnnotation on a Node asks for its NVIDIA driver. Its value is the UUID of the
	// GPU that is to be reset, or anything else for all; "false" asks for nothing.
	ReleaseAnnotation = "apportion.dev/release-nvml"
	// operatorLabel is how the GPU operator has the users of the driver leave a node (since
	// 26.7): where it is "true" it becomes "paused-for-driver-upgrade" or
	// "paused-for-mig-change" meanwhile.
	operatorLabel  = "nvidia.com/gpu.deploy.client"
	operatorPauses = "paused-for-"
)

// requestOf is what a Node asks for, nil if it asks for nothing.
func requestOf(node *corev1.Node) *release.Request {
	if value, ok := node.Annotations[ReleaseAnnotation]; ok && value != "false" {
		r := &release.Request{Node: "annotation " + ReleaseAnnotation + "=" + value}
		if gpufacts.IsUUID(value) {
			r.GPU = value
		}
		return r
	}
	if value := node.Labels[operatorLabel]; strings.HasPrefix(value, operatorPauses) {
		return &release.Request{Node: "label " + operatorLabel + "=" + value}
	}
	return nil
}

// heed makes a node's request, once: one whose time is over is not made again. It ends with
// what made it on the Node. A request of the command line is left alone.
func heed(folder release.Folder, wanted *release.Request) error {
	last, err := folder.Last()
	if err != nil {
		return err
	}
	switch {
	case wanted == nil && last != nil && last.Node != "":
		return folder.End()
	case wanted != nil && (last == nil || last.Node != wanted.Node):
		wanted.Until = time.Now().Add(release.Default)
		return folder.Ask(*wanted)
	}
	return nil
}
