// Package report shows who holds which GPUs of a cluster or a node: as a table, as sums,
// and as JSON or YAML, once or whenever it changes.
//
// It reads the API server or a node's ownership service through its caller's clients. It
// knows neither flags nor what a terminal is.
package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/util/display"
)

// Options say what is shown, and how.
type Options struct {
	// Driver is the DRA driver's name.
	Driver string
	// Namespace, Node, Pod and GPU limit what is shown; empty for all. Pod is a name or
	// NAMESPACE/NAME with the namespace of Namespace, GPU a UUID or a device's name.
	Namespace, Node, Pod, GPU string
	// By is what to group the sums by, empty for no sums; Output is the form.
	By, Output string
	// Program is what the program is called, for hints.
	Program string
	// Now is the time from which ages are counted.
	Now func() time.Time
	// Terminal gives the size in characters of the terminal that is written to; ok is
	// false if it is not a terminal.
	Terminal func(io.Writer) (width, height int, ok bool)
	// NoDriver says that the driver is not installed, so pods may hold GPUs without claims.
	NoDriver bool
}

// Values of [Options].By.
const (
	ByNamespace = "namespace"
	ByWorkload  = "workload"
	ByNode      = "node"
)

// Output formats.
const (
	Table = "table"
	Wide  = "wide"
	JSON  = "json"
	YAML  = "yaml"
)

// Source knows who holds what.
type Source interface {
	// Read gives the present view.
	Read(ctx context.Context) (View, error)
	// Follow calls show with the present view, and again whenever it may have changed,
	// one call after the other, until the context ends, or show or the source fails.
	Follow(ctx context.Context, show func(View) error) error
}

// View is who holds what at one moment.
type View struct {
	// owners are those of the driver, the namespace and the node that were asked for.
	owners []ownership.Owner
	// hardware is nil where it is not known which GPUs there are.
	hardware *hardware
	// partial is true if other owners may hold part of the same hardware.
	partial bool
	// hasPod says whether a pod exists; nil where that is not known.
	hasPod func(namespace, name string) bool
	// problem says why something may be stale or missing, empty if nothing is.
	problem string
	// withoutClaims says where pods use GPUs without being owners, empty if nowhere.
	withoutClaims string
}

// Watch shows the owners, and again whenever they change, until the context ends.
func (o *Options) Watch(ctx context.Context, source Source, out io.Writer) error {
	shown := &screen{options: o, out: out}
	shown.width, shown.height, shown.terminal = o.Terminal(out)
	err := source.Follow(ctx, shown.show)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return nil // That is how a watch ends.
	}
	return err
}

// Show prints the owners on out, and problems and hints on notes.
func (o *Options) Show(ctx context.Context, source Source, out, notes io.Writer) error {
	v, err := source.Read(ctx)
	if err != nil {
		return err
	}
	owners := o.selected(v)
	if len(owners) == 0 {
		if err := o.checkNames(v); err != nil {
			return err
		}
	}
	width, _, _ := o.Terminal(out)
	if err := o.render(out, v, o.Now(), width); err != nil {
		return err
	}
	said := []string{o.problem(v)}
	if len(owners) == 0 && o.forPeople() && o.By == "" {
		said = append(said, o.nothing(v))
	}
	return printNotes(notes, said...)
}

// printNotes prints those that are not empty.
func printNotes(notes io.Writer, said ...string) error {
	for _, note := range said {
		if note == "" {
			continue
		}
		if _, err := fmt.Fprintln(notes, display.Visible(note)); err != nil {
			return err
		}
	}
	return nil
}

// forPeople is false for the forms that programs read.
func (o *Options) forPeople() bool { return o.Output == Table || o.Output == Wide }

// nothing is the hint that there is nothing to show.
func (o *Options) nothing(v View) string {
	switch {
	case o.NoDriver, v.withoutClaims != "":
		return "There are no claims to show"
	case o.Pod != "":
		return fmt.Sprintf("Pod %s holds no GPU", o.Pod)
	case o.GPU != "":
		return fmt.Sprintf("Nobody holds %s", o.GPU)
	case o.Namespace != "":
		return fmt.Sprintf("Nobody holds a GPU in namespace %s", o.Namespace)
	}
	return "Nobody holds a GPU"
}
