package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	admissionapi "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/child"
)

// silence is how long the API server must see no request before an action counts as finished:
// longer than the plugin waits before it writes a status.
const silence = 1500 * time.Millisecond

// asked is what the API server was asked for at some occasion.
type asked struct {
	when    string
	traffic standalone.Traffic
	// of is the number of claims to divide the traffic by.
	of int
}

// requests counts what a plugin with 8 H100 and a webhook ask the API server for. They are
// also idle for a time, with a claim for each GPU prepared.
func requests(ctx context.Context, program, dir string, idle time.Duration) (err error) {
	p, err := standalone.Start(ctx, standalone.Options{Program: program, Parent: dir, GPUs: "h100-sxm5-80gb:8"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	var all []asked
	seen := standalone.Traffic{}
	note := func(when string, of int) error {
		now, err := p.Quiet(ctx, silence)
		all = append(all, asked{when, now.Since(seen), of})
		seen = now
		return err
	}
	if err := note("a node starts", 1); err != nil {
		return err
	}
	b := &bench{Plugin: p}
	gpus := b.wholeGPUs()
	var claims []*resourceapi.ResourceClaim
	for i, gpu := range gpus {
		claim, err := p.Allocate(types.UID(fmt.Sprintf("00000000-0000-4000-9000-%012d", i)), gpu)
		if err != nil {
			return err
		}
		claims = append(claims, claim)
	}
	prepare := func(c *resourceapi.ResourceClaim) error { return p.Prepare(ctx, c) }
	unprepare := func(c *resourceapi.ResourceClaim) error { return p.Unprepare(ctx, c) }
	if _, err = together(claims, prepare); err == nil {
		err = note("a claim is prepared", len(claims))
	}
	if err == nil {
		err = p.Restart(ctx)
	}
	if err == nil {
		err = note(fmt.Sprintf("the plugin restarts with %d claims", len(claims)), 1)
	}
	if err != nil {
		return err
	}
	webhook, err := startWebhook(ctx, p, filepath.Dir(program))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, webhook.Stop(os.Interrupt)) }()
	if err := note("the webhook starts for the first time", 1); err != nil {
		return err
	}
	select {
	case <-time.After(idle):
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := note(fmt.Sprintf("all are idle for %s", idle), 1); err != nil {
		return err
	}
	if _, err = together(claims, unprepare); err == nil {
		err = note("a claim is unprepared", len(claims))
	}
	if err != nil {
		return err
	}
	fmt.Println("\nwhat the API server is asked for (a node with 8 H100):")
	return showRequests(all, seen)
}

// startWebhook runs the webhook with the objects that the chart makes for it.
func startWebhook(ctx context.Context, p *standalone.Plugin, programs string) (*child.Process, error) {
	const name = "apportion-webhook"
	service := admissionapi.WebhookClientConfig{Service: &admissionapi.ServiceReference{Namespace: standalone.Namespace, Name: name}}
	err := errors.Join(
		p.Create("secrets", &corev1.Secret{Namespace: standalone.Namespace, Name: name}),
		p.Create("validatingwebhookconfigurations", &admissionapi.ValidatingWebhookConfiguration{
			Name: name, Webhooks: []admissionapi.ValidatingWebhook{{Name: "claims.apportion.dev", ClientConfig: service}},
		}))
	if err != nil {
		return nil, err
	}
	return child.Start(exec.CommandContext(ctx, filepath.Join(programs, name), "--kubeconfig="+p.Kubeconfig(), "--namespace="+standalone.Namespace,
		"--service-name="+name, "--secret-name="+name, "--configuration-name="+name, "--address=127.0.0.1:0", "--metrics-address="), p.Kubeconfig()+".webhook.log")
}

// showRequests prints each occasion, and which watches are held at the end.
func showRequests(all []asked, end standalone.Traffic) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "when\twho\trequest\tnumber\tbytes written")
	for _, a := range all {
		if len(a.traffic) == 0 {
			fmt.Fprintf(w, "%s\t\tnone\t0\t0\n", a.when)
		}
		for _, kind := range sortedKinds(a.traffic) {
			amount := a.traffic[kind]
			fmt.Fprintf(w, "%s\t%s\t%s %s\t%.3g\t%d\n", a.when, kind.Program, kind.Verb, kind.Resource, float64(amount.Requests)/float64(a.of), amount.Bytes/a.of)
		}
	}
	for _, kind := range sortedKinds(end) {
		if open := end[kind].Open; open > 0 {
			fmt.Fprintf(w, "always\t%s\t%s %s\t%d held\t0\n", kind.Program, kind.Verb, kind.Resource, open)
		}
	}
	return w.Flush()
}

func sortedKinds(traffic standalone.Traffic) []standalone.Request {
	var kinds []standalone.Request
	for kind := range traffic {
		kinds = append(kinds, kind)
	}
	slices.SortFunc(kinds, func(a, b standalone.Request) int {
		return cmp.Or(strings.Compare(a.Program, b.Program), strings.Compare(a.Resource, b.Resource), strings.Compare(a.Verb, b.Verb))
	})
	return kinds
}

// churn has 1,000 claims take a GPU and give it back, with a plugin that withdraws partitions
// without room and with one that keeps them published. The two take turns, so that they share
// the machine's noise.
func churn(ctx context.Context, program, dir string) (err error) {
	const turns, rounds, gpus = 5, 25, 8
	sides := []struct {
		name, keep string
		bench      bench
		before     standalone.Traffic
		took       []time.Duration
	}{{name: "all partitions", keep: "true"}, {name: "partitions with room", keep: "false"}}
	for i := range sides {
		side := &sides[i]
		side.bench.Plugin, err = standalone.Start(ctx, standalone.Options{
			Program: program, Parent: dir, GPUs: fmt.Sprintf("h100-sxm5-80gb:%d", gpus),
			Environment: []string{"PUBLISH_UNAVAILABLE_PARTITIONS=" + side.keep},
		})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, side.bench.Stop()) }()
		side.before = side.bench.Traffic()
	}
	for turn := range turns * len(sides) {
		side := &sides[turn%len(sides)]
		t, err := side.bench.measure(ctx, rounds, side.bench.wholeGPUs())
		if err == nil {
			_, err = side.bench.Quiet(ctx, silence)
		}
		if err != nil {
			return fmt.Errorf("churn, %s: %w", side.name, err)
		}
		side.took = append(side.took, t.prepare...)
	}
	fmt.Printf("\npublishing churn: %d claims with a pod each take a GPU and give it back, %d at once, and %d more to warm up\n", turns*rounds*gpus, gpus, turns*warmUp*gpus)
	for _, side := range sides {
		written := side.bench.Traffic().Since(side.before).Of("resourceslices")
		fmt.Printf("%-21s %3d slice writes, %7d bytes; prepare p50 %s (%.2fx), p99 %s\n",
			side.name, written.Requests, written.Bytes, percentile(side.took, 50), ratio(side.took, sides[0].took), percentile(side.took, 99))
	}
	return nil
}
