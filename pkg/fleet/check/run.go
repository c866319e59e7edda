package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/util/display"
)

// DefaultTimeout is the default of [Options.Timeout].
const DefaultTimeout = time.Minute

// ErrInterrupted is the error of a check whose context ended.
var ErrInterrupted = errors.New("interrupted")

// GPUNodes reads GPUNodes.
type GPUNodes interface {
	List(context.Context, metav1.ListOptions) (*fleet.GPUNodeList, error)
}

// Options say what to check. Only the clients are required.
type Options struct {
	Client   kubernetes.Interface
	GPUNodes GPUNodes
	// Node is the node to check. If it is empty, each row runs on a node that suits it.
	Node string
	// Namespace is the one in which Apportion is installed. If it is empty, all are searched.
	Namespace string
	// Timeout bounds each wait: for a pod's measurements, for the exporter, for a pod's removal.
	Timeout time.Duration
	// Progress gets a line for each step.
	Progress io.Writer
}

type checker struct {
	Options
	nodes   []*node
	started time.Time
	// multiprocessors are those of a whole GPU, by product, as pods have measured them.
	multiprocessors map[string]int
}

// Run checks one feature after the other, and so holds one GPU at a time. A feature that does not
// work is a row of the result; an error means that the check could not be carried out. Run
// deletes its pods and claims before it returns, also when ctx ends.
func Run(ctx context.Context, o Options) (Result, error) {
	o.Timeout, o.Progress = cmp.Or(o.Timeout, DefaultTimeout), cmp.Or(o.Progress, io.Discard)
	c := &checker{Options: o, started: time.Now(), multiprocessors: map[string]int{}}
	result, err := c.run(ctx)
	if left, ok := errors.AsType[*leftBehind](err); ok && ctx.Err() != nil {
		return Result{}, fmt.Errorf("%w; %w", ErrInterrupted, left)
	}
	if ctx.Err() != nil {
		return Result{}, ErrInterrupted
	}
	return result, err
}

func (c *checker) run(ctx context.Context) (Result, error) {
	c.say("looking for free GPUs")
	notes, err := c.awaitNodes(ctx)
	if err != nil {
		return Result{}, err
	}
	namespaces := sets.New[string]()
	for _, n := range c.nodes {
		if n.plugin != nil {
			namespaces.Insert(n.plugin.Namespace)
		}
	}
	for _, namespace := range sets.List(namespaces) {
		if err := c.checkPermissions(ctx, namespace); err != nil {
			return Result{}, err
		}
	}
	var rows []Row
	for _, feature := range []Feature{WholeGPU, Partition, Share, Overrun, MPS, Metrics, Channel, VFIO, Limits} {
		row, err := c.row(ctx, feature)
		if err != nil {
			return Result{}, err
		}
		row.Feature, row.Node = feature, cmp.Or(row.Node, c.Node)
		c.say("%s: %s", feature, row.Status)
		rows = append(rows, row)
	}
	return newResult(rows, notes), nil
}

func (c *checker) say(format string, args ...any) {
	// The check goes on if nobody reads its progress.
	_, _ = fmt.Fprintf(c.Progress, "%3.0fs %s\n", time.Since(c.started).Seconds(), display.Line(fmt.Sprintf(format, args...)))
}

func (c *checker) row(ctx context.Context, feature Feature) (Row, error) {
	if feature == Limits {
		return c.limits(ctx)
	}
	used, err := c.readClaims(ctx)
	if err != nil {
		return Row{}, err
	}
	if feature == Channel || feature == VFIO {
		return c.optional(ctx, feature, used)
	}
	t, row := choose(feature, c.nodes, used)
	if t == nil {
		return row, nil
	}
	switch feature {
	case WholeGPU:
		return c.whole(ctx, *t)
	case Partition:
		return c.partition(ctx, *t)
	case Share:
		return c.share(ctx, *t)
	case Overrun:
		return c.overrun(ctx, *t)
	case MPS:
		return c.mps(ctx, *t)
	default:
		return c.metrics(ctx, *t)
	}
}

func (c *checker) whole(ctx context.Context, t target) (Row, error) {
	return c.try(ctx, WholeGPU, t, func(p *trial) Row {
		row := judgeWhole(t.node, p.device, p.report)
		if row.Status == Pass {
			c.multiprocessors[p.device.product()] = p.report.Devices[0].Multiprocessors
		}
		return row
	})
}

func (c *checker) mps(ctx context.Context, t target) (Row, error) {
	// No slice has a whole GPU's multiprocessors, and a client of MPS sees only its own.
	product := t.devices[0].product()
	if c.multiprocessors[product] == 0 {
		if row, err := c.whole(ctx, t); err != nil || row.Status != Pass {
			row.Measured = "before MPS was tried: " + row.Measured
			return row, err
		}
	}
	return c.try(ctx, MPS, t, func(p *trial) Row { return judgeMPS(t.node, c.multiprocessors[product], p.report) })
}

func (c *checker) metrics(ctx context.Context, t target) (Row, error) {
	if !ready(t.node.exporter) {
		row := failed("read its log: "+logs(t.node.exporter, exporterContainer), "the exporter's pod is not ready")
		row.Node = t.node.name
		return row, nil
	}
	if _, err := c.scrape(ctx, t.node); err != nil {
		return unreadable(t.node, err), nil
	}
	return c.try(ctx, Metrics, t, func(p *trial) Row {
		if p.report.Error != nil {
			return skipped("", "the pod ended before the exporter could see it, because CUDA does not work")
		}
		owner, row := c.awaitOwner(ctx, p)
		if row.Status != Pass {
			return row
		}
		return c.awaitReading(ctx, p.node, owner["UUID"], row)
	})
}

// partition has the exporter, where it can be read, witness that the partition comes and goes.
// Without it, the evidence of its removal is that the kubelet lets the pod go, which it does only
// after Unprepare has succeeded.
func (c *checker) partition(ctx context.Context, t target) (Row, error) {
	witness := c.canScrape(ctx, t.node)
	var ran *trial
	var owner series
	row, err := c.try(ctx, Partition, t, func(p *trial) Row {
		ran = p
		row := judgePartition(t.node, p.device, p.report)
		if row.Status == Pass && witness {
			var seen Row
			if owner, seen = c.awaitOwner(ctx, p); seen.Status != Pass {
				return seen
			}
		}
		return row
	})
	if err != nil || row.Status != Pass {
		return row, err
	}
	if !ran.device.onDemand() {
		row.Measured += "; an administrator created it"
		return row, nil
	}
	if witness {
		if err := c.awaitMetrics(ctx, t.node, func(all []series) bool { return !owner.partitionRemains(all) }); err != nil {
			row.Status, row.Advice = Fail, "read the plugin's log: "+logs(t.node.plugin, pluginContainer)
			row.Measured += fmt.Sprintf("; the exporter has not seen it removed: %v", err)
			return row, nil
		}
	}
	if ready(t.node.exporter) {
		row.Measured += "; created and removed while the exporter ran"
	} else {
		row.Measured += "; created and removed while no exporter ran"
	}
	return row, nil
}
