package nodewriter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/protocol/packing"
)

// The field managers of the labels that the driver puts on its Node. A plugin removes the labels of
// its manager that it does not know. So after a rollback to 4ecf7c2 it would try that with newer
// labels, and its admission policy would refuse every write.
const (
	labelManager      = "apportion-labels"
	newerLabelManager = "apportion-labels-2"
	// singleLabelManager has the labels that only the MIG strategy single has.
	singleLabelManager  = "apportion-labels-3"
	packingLabelManager = "apportion-labels-4"
)

var labelManagers = []string{labelManager, newerLabelManager, singleLabelManager, packingLabelManager}

func managerOf(label string) string {
	if strings.HasPrefix(label, packing.LabelPrefix) {
		return packingLabelManager
	}
	if label == "nvidia.com/mps.capable" || label == "nvidia.com/vgpu.present" {
		return newerLabelManager
	}
	if label == "nvidia.com/gpu.multiprocessors" || strings.HasPrefix(label, "nvidia.com/gpu.slices.") || strings.HasPrefix(label, "nvidia.com/gpu.engines.") {
		return singleLabelManager
	}
	return labelManager
}

// IsLabelManager reports whether [Labels] writes with a field manager.
func IsLabelManager(manager string) bool { return slices.Contains(labelManagers, manager) }

// remainderInterval is the least time between two writes of the labels of remainders. Everybody who
// watches Nodes pays for each.
const remainderInterval = time.Second

// Labels keeps the Node's labels in sync with its GPUs. It runs on a goroutine of its own.
type Labels struct {
	Nodes   typedcorev1.NodeInterface
	Options nodelabels.Options
	View    *current.View
	// Use returns what prepared claims hold. It is nil without packing.
	Use func() devicemodel.Use
	// FillOrder gives the Node a number in the fill order.
	FillOrder bool
	// Node returns the Node with the managed fields of [IsLabelManager], or nil until it has been read.
	Node func() *corev1.Node
	// Changed has a value when the result of Node or Use has changed.
	Changed <-chan struct{}
	// Warn writes an Event about the Node.
	Warn func(reason, format string, args ...any)
}

// Run writes the labels until ctx ends.
func (l Labels) Run(ctx context.Context) {
	var reported []string
	var checkedNumber *string
	for {
		var again <-chan time.Time
		seen := l.View.Load()
		if node := l.Node(); node != nil {
			conflicts, err := l.apply(ctx, node, seen.View)
			if l.FillOrder {
				err = errors.Join(err, l.applyFillOrder(ctx, node, seen.View))
				checkedNumber = l.checkFillOrder(node, checkedNumber)
			}
			if err != nil && ctx.Err() == nil {
				klog.FromContext(ctx).Error(err, "The labels of the Node could not be written and will be tried again")
				again = time.After(nodeWriteAgain())
			}
			if len(conflicts) > 0 && !slices.Equal(conflicts, reported) {
				l.Warn("LabelsLeftToOthers", "Another component, such as GPU Feature Discovery, has set these labels to other values, and Apportion does not overwrite them: %s", strings.Join(conflicts, ", "))
			}
			reported = conflicts
		}
		if l.Use != nil {
			select {
			case <-ctx.Done():
			case <-time.After(remainderInterval):
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-seen.Replaced():
		case <-l.Changed:
		case <-again:
		}
	}
}

// apply writes the labels that are the driver's or nobody's, if they have changed. It returns
// those that somebody else has set to another value.
func (l Labels) apply(ctx context.Context, node *corev1.Node, v follow.View) (conflicts []string, err error) {
	own, err := ownLabels(node)
	if err != nil {
		return nil, err
	}
	want := nodelabels.Of(v.Node, v.Model, own, l.Options)
	maps.DeleteFunc(want, func(label, _ string) bool { return managerOf(label) == packingLabelManager })
	if l.Use != nil && len(want) > 0 {
		left := v.Model.Remainders(l.Use())
		maps.Copy(want, packing.Labels(left.Shares, left.Partitions))
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		value, set := node.Labels[key]
		if _, ours := own[key]; ours || !set {
			continue
		}
		if value != want[key] {
			conflicts = append(conflicts, fmt.Sprintf("%s=%s (not %s)", key, value, want[key]))
		}
		delete(want, key)
	}
	for _, manager := range labelManagers {
		labels := labelsOf(manager, want)
		if maps.Equal(labels, labelsOf(manager, own)) {
			continue
		}
		err = errors.Join(err, l.applyAs(ctx, manager, node, labels))
	}
	return conflicts, err
}

// applyAs writes a manager's labels. It gives up those that another manager has too and that were
// to change: one of them would fail the whole write.
func (l Labels) applyAs(ctx context.Context, manager string, node *corev1.Node, labels map[string]string) error {
	for {
		// With the UID, a deleted Node is not recreated. Without force, no label is taken from a
		// manager that got there first.
		_, err := l.Nodes.Apply(ctx, applycorev1.Node(node.Name).WithUID(node.UID).WithLabels(labels), metav1.ApplyOptions{FieldManager: manager})
		var refusal *apierrors.StatusError
		if !errors.As(err, &refusal) || refusal.ErrStatus.Details == nil {
			return err
		}
		before := len(labels)
		for _, cause := range refusal.ErrStatus.Details.Causes {
			if key, ok := strings.CutPrefix(cause.Field, ".metadata.labels."); ok && cause.Type == metav1.CauseTypeFieldManagerConflict {
				delete(labels, key)
			}
		}
		if len(labels) == before {
			return err
		}
	}
}

func labelsOf(manager string, labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	maps.DeleteFunc(labels, func(label, _ string) bool { return managerOf(label) != manager })
	return labels
}

// ownLabels are those that [labelManagers] manage. client-go's ExtractNode would say the same,
// but keeps the schema of all of Kubernetes in memory for it.
func ownLabels(node *corev1.Node) (map[string]string, error) {
	own := map[string]string{}
	for _, entry := range node.ManagedFields {
		if !IsLabelManager(entry.Manager) || entry.FieldsV1 == nil {
			continue
		}
		var fields struct {
			Metadata struct {
				Labels map[string]struct{} `json:"f:labels"`
			} `json:"f:metadata"`
		}
		if err := json.Unmarshal(entry.FieldsV1.GetRawBytes(), &fields); err != nil {
			return nil, fmt.Errorf("managed fields of the Node: %w", err)
		}
		for field := range fields.Metadata.Labels {
			if key, ok := strings.CutPrefix(field, "f:"); ok {
				own[key] = node.Labels[key]
			}
		}
	}
	return own, nil
}
