// Package nodewriter keeps the labels and the hardware condition of a Node in line with its GPUs.
// It reads the kubelet plugin's current view, and knows nothing about claims or the kubelet.
package nodewriter

import (
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// nodeWriteAgain is the delay before a failed write of the Node is retried. It differs between nodes.
func nodeWriteAgain() time.Duration { return wait.Jitter(5*time.Second, 1) }
