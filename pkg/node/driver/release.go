package driver

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	gpufacts "apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/release"
)

const (
	// operatorLabel is how the GPU operator makes the driver's users leave a node (since 26.7):
	// where it is "true" it becomes "paused-for-driver-upgrade" or "paused-for-mig-change"
	// meanwhile.
	operatorLabel  = "nvidia.com/gpu.deploy.client"
	operatorPauses = "paused-for-"
)

// requestOf is what a Node asks for, nil if it asks for nothing.
func requestOf(node *corev1.Node) *release.Request {
	if value, ok := node.Annotations[fleet.AnnotationRelease]; ok && value != "false" {
		r := &release.Request{Node: "annotation " + fleet.AnnotationRelease + "=" + value}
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

// heed files the Node's request, once: an expired request is not filed again. The request ends when
// its cause is removed from the Node. A request from the command line is left alone.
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
