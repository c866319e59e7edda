package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/cert"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/admission"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// shape is the nodes of a cluster.
type shape struct{ nodes, gpus int }

// setting is which parts of packing are on.
type setting struct {
	name              string
	order, preference bool
}

// runPacking replays a trace on each shape under each setting.
func runPacking(ctx context.Context, o options) error {
	if o.trace < 3 {
		return errors.New("--trace must be at least 3")
	}
	fmt.Printf("kube-scheduler %s, H100 without partitions, a trace of %d events with seed %d\n\n", o.kubernetes, o.trace, o.seed)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "nodes x GPUs\tsetting\tfree GPUs\twon back\tunplaced\tNode writes a claim\tslice writes a claim\tCPU ms a pod")
	for _, s := range []shape{{32, 1}, {8, 4}, {6, 8}} {
		name, trace := fmt.Sprint(s.nodes, "x", s.gpus), newTrace(o.seed, s.nodes*s.gpus, o.trace)
		best, err := meanFree(bestFit{make([]int64, s.nodes*s.gpus), map[string]int{}}.apply, trace)
		if err != nil {
			return err
		}
		var plain float64
		for _, set := range []setting{{name: "fixed order"}, {"order by use", true, false}, {"packing", true, true}} {
			if !strings.Contains(name+": "+set.name, o.only) {
				continue
			}
			r, err := replay(ctx, o, s, set, trace)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", name, set.name, err)
			}
			if !set.order {
				plain = r.free
			}
			pods := float64(r.pods)
			fmt.Fprintf(table, "%s\t%s\t%.1f\t%.0f %%\t%d of %d\t%.2f\t%.2f\t%.1f\n", name, set.name, r.free, 100*(r.free-plain)/(best-plain),
				r.unplaced, r.pods, float64(r.nodeWrites)/pods, float64(r.sliceWrites)/pods, 1000*r.processor/pods)
		}
		fmt.Fprintf(table, "%s\tbest fit\t%.1f\t100 %%\t\t\t\t\n", name, best)
	}
	return table.Flush()
}

// replayed is what a trace came to.
type replayed struct {
	free, processor                         float64
	pods, unplaced, nodeWrites, sliceWrites int
}

func replay(ctx context.Context, o options, s shape, set setting, trace []event) (_ replayed, err error) {
	dir, err := os.MkdirTemp(o.dir, "sb-")
	if err != nil {
		return replayed{}, err
	}
	central, err := cluster.StartCentral(ctx, cluster.Options{Dir: dir, Kubernetes: o.kubernetes, Log: os.Stderr})
	if err != nil {
		return replayed{}, errors.Join(err, os.RemoveAll(dir))
	}
	defer func() { err = errors.Join(err, central.Stop()) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := newSharedCluster(ctx, central.Config, s, set)
	if err != nil {
		return replayed{}, err
	}
	if set.preference {
		if err := startWebhook(ctx, c.api, dir); err != nil {
			return replayed{}, err
		}
	}
	if err := central.StartScheduler(ctx); err != nil {
		return replayed{}, err
	}
	kubeScheduler := scheduler{url: central.Scheduler}
	before, err := kubeScheduler.started(ctx)
	if err != nil {
		return replayed{}, err
	}
	if c.free, err = meanFree(func(e event) (int, error) { return c.apply(ctx, e) }, trace); err != nil {
		return replayed{}, err
	}
	after, err := kubeScheduler.read(ctx)
	c.processor = after.processor - before.processor
	return c.replayed, err
}

// startWebhook serves on loopback until ctx ends. Unlike the chart's it refuses pods when it fails, so that
// no row is measured without it.
func startWebhook(ctx context.Context, api kubernetes.Interface, dir string) error {
	certificate, key, err := cert.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	if err != nil {
		return err
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	address := free.Addr().String()
	err = errors.Join(free.Close(), os.WriteFile(filepath.Join(dir, "tls.crt"), certificate, 0o600), os.WriteFile(filepath.Join(dir, "tls.key"), key, 0o600))
	if err != nil {
		return err
	}
	config := admission.Config{DriverName: catalog.DefaultDriverName, CertificateDir: dir, Address: address, CertificateLifetime: time.Hour, Packing: true}
	go func() {
		if err := admission.New(config, api, admission.NewMetrics()).Run(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "the webhook:", err)
		}
	}()
	_, err = api.AdmissionregistrationV1().MutatingWebhookConfigurations().Create(ctx, &admissionv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "packing"},
		Webhooks: []admissionv1.MutatingWebhook{{
			Name: "packing.apportion.dev", SideEffects: new(admissionv1.SideEffectClassNone), AdmissionReviewVersions: []string{"v1"},
			ClientConfig: admissionv1.WebhookClientConfig{URL: new("https://" + address + admission.PackPath), CABundle: certificate},
			Rules: []admissionv1.RuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create},
				Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"}},
			}},
		}},
	}, metav1.CreateOptions{})
	return err
}
