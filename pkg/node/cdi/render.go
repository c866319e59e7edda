package cdi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"tags.cncf.io/container-device-interface/pkg/cdi"
	"tags.cncf.io/container-device-interface/pkg/parser"
	"tags.cncf.io/container-device-interface/specs-go"
)

// Render works out the spec for the devices of a claim, from the driver that is installed now, and
// checks it by the CDI library's rules. The note goes with it as an annotation, which no container
// sees, for [Writer.Note]. Render writes no spec, and gives the same bytes for as long as nothing
// has changed. It loads the kernel module nvidia-uvm and creates its device nodes if they are
// missing. It may be called concurrently, even for the same claim: a GPU that does not answer
// does not block calls for other GPUs.
func (w *Writer) Render(ctx context.Context, devices []Device, note string) ([]byte, error) {
	if err := checkNames(devices); err != nil {
		return nil, fmt.Errorf("CDI spec is not valid: %w", err)
	}
	// Containers without a GPU get no file of the NVIDIA driver, which need not even answer.
	gpus := slices.Repeat([]*part{noEdits}, len(devices))
	common, err := newPart(specs.ContainerEdits{Env: []string{noVisibleDevices}})
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(devices, func(d Device) bool { return d.GPU != "" }) {
		if common, gpus, err = w.baseEdits(ctx, devices); err != nil {
			return nil, err
		}
	}
	parts := make([]*part, len(devices))
	for i, d := range devices {
		if parts[i], err = gpus[i].with(d.Edits); err != nil {
			return nil, fmt.Errorf("CDI spec is not valid: device %q: %w", d.Name, err)
		}
	}
	data, err := encode(w.options.Vendor+"/"+class, map[string]string{w.noteName(): note}, common, devices, parts)
	if err != nil {
		return nil, fmt.Errorf("CDI spec: %w", err)
	}
	return data, nil
}

func checkNames(devices []Device) error {
	if len(devices) == 0 {
		return errors.New("no devices")
	}
	seen := map[string]bool{}
	for _, d := range devices {
		if err := parser.ValidateDeviceName(d.Name); err != nil {
			return err
		}
		if seen[d.Name] {
			return fmt.Errorf("device %q occurs twice", d.Name)
		}
		seen[d.Name] = true
	}
	return nil
}

// with is the part with a claim's edits after its own.
func (p *part) with(claim specs.ContainerEdits) (*part, error) {
	if reflect.ValueOf(claim).IsZero() {
		return p, nil
	}
	merged := &cdi.ContainerEdits{ContainerEdits: &specs.ContainerEdits{}}
	merged.Append(&cdi.ContainerEdits{ContainerEdits: &p.edits}).Append(&cdi.ContainerEdits{ContainerEdits: &claim})
	return newPart(*merged.ContainerEdits)
}

// encode builds the same JSON for a spec as json.Marshal, from the JSON of its parts, which make up
// most of it and seldom change.
func encode(kind string, annotations map[string]string, common *part, devices []Device, parts []*part) ([]byte, error) {
	spec := &specs.Spec{Kind: kind, Annotations: annotations, ContainerEdits: common.edits, Devices: make([]specs.Device, len(devices))}
	notes, err := json.Marshal(annotations)
	if err != nil {
		return nil, err
	}
	size := len(notes) + len(common.json) + 128
	for i, d := range devices {
		spec.Devices[i] = specs.Device{Name: d.Name, ContainerEdits: parts[i].edits}
		size += len(d.Name) + len(parts[i].json) + 64
	}
	version, err := specs.MinimumRequiredVersion(spec)
	if err != nil {
		return nil, err
	}
	// Kinds and names consist of letters, digits and a few symbols that need no escaping.
	data := fmt.Appendf(make([]byte, 0, size), `{"cdiVersion":%q,"kind":%q,"annotations":%s,"devices":[`, version, kind, notes)
	for i, d := range devices {
		if i > 0 {
			data = append(data, ',')
		}
		data = fmt.Appendf(data, `{"name":%q,"containerEdits":%s}`, d.Name, parts[i].json)
	}
	return fmt.Appendf(data, `],"containerEdits":%s}`, common.json), nil
}
