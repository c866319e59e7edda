package apply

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
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
	"apportion.dev/apportion/pkg/util/display"
)

const (
	// closeFor is how long GPUs stay closed after a run was killed. It asks again when half is over.
	closeFor = 2 * time.Minute
	// pluginTime is how long the plugin of a node may take to publish what it is asked.
	pluginTime = 30 * time.Second
)

// closure is what was asked of a node.
type closure struct {
	// gpus are sorted. They are nil if the request was removed, but the slices may still show it.
	gpus  []string
	until time.Time
}

func byNode(gpus []defrag.GPU) map[string][]string {
	names := map[string][]string{}
	for _, gpu := range gpus {
		names[gpu.Node] = append(names[gpu.Node], gpu.Name)
	}
	for node := range names {
		names[node] = slices.Compact(slices.Sorted(slices.Values(names[node])))
	}
	return names
}

// closeOnly asks the nodes to close these GPUs and to open all others. It tries all nodes that are to
// open theirs, whatever fails.
func (c *cluster) closeOnly(ctx context.Context, gpus []defrag.GPU) error {
	wanted := byNode(gpus)
	for _, node := range slices.Sorted(maps.Keys(wanted)) {
		if slices.Equal(wanted[node], c.closed[node].gpus) {
			continue
		}
		if err := c.ask(ctx, node, wanted[node]); err != nil {
			return err
		}
	}
	var errs []error
	for _, node := range slices.Sorted(maps.Keys(c.closed)) {
		if wanted[node] == nil && c.closed[node].gpus != nil {
			errs = append(errs, c.ask(ctx, node, nil))
		}
	}
	if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) > 0 {
		return fmt.Errorf("%w; the GPUs of %s are uncordoned automatically within %s", errs[0], count(len(errs), "node"), closeFor)
	}
	return nil
}

func (c *cluster) renew(ctx context.Context) error {
	for _, node := range slices.Sorted(maps.Keys(c.closed)) {
		if closed := c.closed[node]; closed.gpus != nil && time.Until(closed.until) < closeFor/2 {
			if err := c.ask(ctx, node, closed.gpus); err != nil {
				return err
			}
		}
	}
	return nil
}

// ask writes the request on a node, or removes it if there are no GPUs. It leaves another run's alone.
func (c *cluster) ask(ctx context.Context, name string, gpus []string) error {
	nodes, until := c.client.CoreV1().Nodes(), time.Now().Add(closeFor)
	var value *string
	if gpus != nil {
		text, err := cordon.Request{GPUs: gpus, Holder: c.holder, Until: until}.Encode()
		if err != nil {
			return fmt.Errorf("close GPUs of node %s: %w", name, err)
		}
		value = &text
	}
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		node, err := nodes.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if err := c.checkHolder(node); err != nil {
			delete(c.closed, name)
			return err
		}
		var patch struct {
			Metadata struct {
				ResourceVersion string             `json:"resourceVersion,omitempty"`
				Annotations     map[string]*string `json:"annotations"`
			} `json:"metadata"`
		}
		patch.Metadata.ResourceVersion, patch.Metadata.Annotations = node.ResourceVersion, map[string]*string{cordon.Annotation: value}
		data, err := json.Marshal(patch)
		if err != nil {
			return err
		}
		if gpus != nil { // A patch that seems to fail may have been made.
			c.closed[name] = closure{gpus, until}
		}
		_, err = nodes.Patch(ctx, name, types.MergePatchType, data, metav1.PatchOptions{})
		return err
	})
	_, taken := errors.AsType[*otherRunError](err)
	switch {
	case gpus == nil && (taken || apierrors.IsNotFound(err)):
		delete(c.closed, name)
	case taken:
		return err
	case err != nil:
		return fmt.Errorf("write annotation %s of node %s: %w", cordon.Annotation, name, err)
	case gpus == nil:
		c.closed[name] = closure{}
	}
	return nil
}

type otherRunError struct {
	node    string
	request *cordon.Request
}

func (e *otherRunError) Error() string {
	return fmt.Sprintf("another run (%s) has closed GPUs of node %s: wait until it is done, or if it was killed, until %s",
		e.request.Holder, e.node, e.request.Until.Local().Format(time.TimeOnly))
}

// checkHolder refuses a node on which another run has a request. One that cannot be read has no effect.
func (c *cluster) checkHolder(node *corev1.Node) error {
	if request, err := cordon.Of(node, time.Now()); err == nil && request != nil && request.Holder != c.holder {
		return &otherRunError{node.Name, request}
	}
	return nil
}

// published says whether the watches show what was asked of a node.
func (c *cluster) published(node string, objects *live.Objects) bool {
	var asked []string
	for _, n := range objects.Nodes {
		if request, err := cordon.Of(n, time.Now()); err == nil && request != nil {
			asked = slices.Sorted(slices.Values(request.GPUs))
		}
	}
	gpus := c.closed[node].gpus
	return slices.Equal(asked, gpus) && c.closedExactly(&objects.Input, node, gpus)
}

// closedExactly says whether a node has published in full that these GPUs are closed, and no others
// but those that preemption holds.
func (c *cluster) closedExactly(in *simulate.Input, node string, gpus []string) bool {
	mayBe := slices.Clone(gpus)
	if i := slices.IndexFunc(in.Nodes, func(n *corev1.Node) bool { return n.Name == node }); i >= 0 {
		record, _ := reservation.Held(in.Nodes[i])
		mayBe = append(mayBe, record.GPUs()...)
	}
	pool := slices.DeleteFunc(slices.Clone(in.Slices), func(s *resourceapi.ResourceSlice) bool {
		return s.Spec.Driver != c.driver || ptr.Deref(s.Spec.NodeName, "") != node
	})
	isCordon := func(t resourceapi.DeviceTaint) bool { return t.Key == cordon.TaintKey(c.driver) }
	for _, slice := range pool {
		for _, d := range slice.Spec.Devices {
			if slices.ContainsFunc(d.Taints, isCordon) && !slices.ContainsFunc(mayBe, func(gpu string) bool { return d.Name == gpu || strings.HasPrefix(d.Name, gpu+"-") }) {
				return false
			}
		}
	}
	return defrag.Settled(pool) && cordon.InEffect(pool, node, gpus)
}

// awaitPublished waits until the slices show what was asked of all nodes.
func (c *cluster) awaitPublished(ctx context.Context) error {
	waiting := slices.Sorted(maps.Keys(c.closed))
	err := c.await(ctx, time.Now().Add(pluginTime), func() (bool, error) {
		var still []string
		for _, node := range waiting {
			objects, err := c.cache.Objects(node)
			switch {
			case err != nil:
				return false, err
			case !c.published(node, objects):
				still = append(still, node)
			case c.closed[node].gpus == nil:
				delete(c.closed, node)
			}
		}
		waiting = still
		return len(waiting) == 0, nil
	})
	if errors.Is(err, errTimeout) {
		return fmt.Errorf("the ResourceSlices of node %s do not follow its annotation %s after %s: check that the kubelet plugin runs there and is as new as this command, compare the clocks, and look for an Event CordonIgnored on the node",
			display.Some(waiting, 3), cordon.Annotation, pluginTime)
	}
	return err
}

// openAll opens all GPUs, and waits until that shows.
func (c *cluster) openAll(ctx context.Context) error {
	if err := c.closeOnly(ctx, nil); err != nil {
		return err
	}
	return c.awaitPublished(ctx)
}
