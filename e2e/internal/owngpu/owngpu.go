// Package owngpu has what the suite and the demo on a real GPU share: the choice of the GPU, and the report.
package owngpu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/try"
	"apportion.dev/apportion/pkg/try/host"
)

// Machine is this one, with the GPU that may be tested.
type Machine struct {
	Host  *host.Host
	Facts inventory.Node
	GPU   inventory.GPU
	// choice names the GPU, and says why earlier ones are left alone.
	choice string
}

// Choose picks a GPU as "make try-real" does. With a negative index, it may pick any.
func Choose(ctx context.Context, driverRoot string, index int, busy bool) (m *Machine, err error) {
	options := host.Options{Root: driverRoot, Busy: busy}
	if index >= 0 {
		options.Indexes = []int{index}
	}

	m = &Machine{}
	if m.Host, err = host.Open(options); err != nil {
		return nil, err
	}
	if m.Facts, err = m.Host.Read(ctx); err != nil {
		return nil, err
	}
	m.GPU, m.choice, err = m.Host.Choose(ctx, m.Facts)
	return m, err
}

// Report writes each line at once to a file and to the terminal, so a run that is cut off keeps its answers.
// It leaves out what names the machine or its GPUs.
type Report struct {
	file    *os.File
	private []string
	// err is the first failure to write.
	err error
}

// NewReport creates the file in the current directory.
func NewReport(m *Machine) (*Report, error) {
	file, err := os.CreateTemp(".", "apportion-report-*.txt")
	if err != nil {
		return nil, fmt.Errorf("create the report: %w", err)
	}

	// Whoever ran sudo must be able to read it.
	r := &Report{file: file, private: try.PrivateNames(), err: file.Chmod(0o644)}
	for _, gpu := range m.Facts.GPUs {
		r.private = append(r.private, gpu.Condition.Serial)
	}
	r.Say("NVIDIA driver %s, %s. The report is in %s.", m.Facts.DriverVersion.Raw, m.choice, file.Name())
	return r, nil
}

// Say adds a line.
func (r *Report) Say(format string, values ...any) {
	_, err := fmt.Fprintln(io.MultiWriter(r.file, os.Stdout), try.Anonymize(fmt.Sprintf(format, values...), r.private))
	r.err = cmp.Or(r.err, err)
}

// Close fails if a line could not be written.
func (r *Report) Close() error { return errors.Join(r.err, r.file.Close()) }
