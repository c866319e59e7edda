package vfio

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A GPU with its audio takes three writes for each function and each way.
const writesOfARoundTrip = 12

// board is a GPU with an audio function, in a real kernel or on a fake machine.
type board struct {
	Machine
	atBoot Group
}

func (b board) wantAsAtBoot(t *testing.T) {
	t.Helper()
	now, err := b.Inspect(b.atBoot.GPU)
	if err != nil || !slices.Equal(now.Functions, b.atBoot.Functions) {
		t.Fatalf("the functions are %+v, %v; want %+v", now.Functions, err, b.atBoot.Functions)
	}
}

// roundTrip goes each way twice, as the kubelet may ask, and calls use in between.
func (b board) roundTrip(t *testing.T, use func([]Node)) {
	t.Helper()
	b.wantAsAtBoot(t)
	must(t, errors.Join(b.Lend(t.Context(), b.atBoot), b.Lend(t.Context(), b.atBoot)))
	for _, f := range b.atBoot.Functions {
		if driver, err := os.Readlink(b.device(f.Address, "driver")); filepath.Base(driver) != "vfio-pci" {
			t.Fatalf("%s has the driver %q, %v", f.Address, driver, err)
		}
	}
	nodes, err := b.Nodes(b.atBoot, false)
	if err != nil || len(nodes) != 2 || nodes[0].Path != "/dev/vfio/vfio" {
		t.Fatalf("the nodes are %v, %v", nodes, err)
	}
	use(nodes)
	must(t, errors.Join(b.Return(t.Context(), b.atBoot), b.Return(t.Context(), b.atBoot)))
	b.wantAsAtBoot(t)
}

// stopAfter is a round trip that calls stop after a number of writes, and then makes no more.
func (b board) stopAfter(ctx context.Context, writes int, stop func()) error {
	write := b.Write
	b.Write = func(lock *os.File, path, value string) error {
		if writes--; writes < 0 {
			return errors.New("stopped")
		}
		err := write(lock, path, value)
		if writes == 0 {
			stop()
		}
		return err
	}
	return errors.Join(b.Lend(ctx, b.atBoot), b.Return(ctx, b.atBoot))
}

func TestTheMostSpecificModuleIsChosen(t *testing.T) {
	const aliases = `alias pci:v000010DEd*sv*sd*bc03sc02i00* nvidia
alias vfio_pci:v*d*sv*sd*bc*sc*i* vfio_pci
alias vfio_pci:v000010DEd00002342sv*sd*bc*sc*i* nvgrace_gpu_vfio_pci
`
	for device, want := range map[string]string{"2342": "nvgrace_gpu_vfio_pci", "2330": "vfio_pci"} {
		if got := moduleFor("pci:v000010DEd0000"+device+"sv000010DEsd000016EBbc03sc02i00", aliases); got != want {
			t.Errorf("device %s gets %s, want %s", device, got, want)
		}
	}
}
