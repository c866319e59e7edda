package fakegpu

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/chassis"
	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// DefaultDriverVersion is the driver of a machine whose Spec names none.
const DefaultDriverVersion = "580.95.05"

// Spec says what machine to make.
type Spec struct {
	// Node is the name from which all identities follow.
	Node string
	// DriverVersion is DefaultDriverVersion if empty; "none" makes a machine
	// without a driver.
	DriverVersion string
	// GPUs are the names of the products, one for each GPU, at most [MaxGPUs].
	GPUs []string
	// Library is the file that the machine's drivers have as libnvidia-ml, made from
	// pkg/fake/libnvidia-ml. If it is empty, their library has no code and does not load as NVML.
	Library string
	// Layout is the platform whose directories the driver is installed in, below
	// [Machine.DriverRoot]; [fakeroot.LayoutHost] if empty.
	Layout fakeroot.Layout
	// UVM is the state in which the machine boots with nvidia-uvm; [fakeroot.UVMLoaded] if empty.
	UVM fakeroot.UVM
	// FirstMinor is the minor number of the first GPU. The others follow, modulo [MaxGPUs].
	// On real machines, a GPU's minor number often differs from its index.
	FirstMinor uint8
}

// Machine is a fake machine in a folder. It is safe for concurrent use, also by
// several processes.
type Machine struct {
	store   *store
	root    fakeroot.Root
	library *library

	// updating is held besides the store's lock, so that waiting goroutines do not each block a thread.
	updating sync.Mutex
	// mpsServer is the PID of the MPS server that this process is a client of.
	mpsServer atomic.Uint32
}

func machineAt(dir string) (*Machine, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("the directory of the fake machine: %w", err)
	}
	m := &Machine{store: &store{dir: dir}, root: fakeroot.Root{Dir: filepath.Join(dir, "root")}}
	m.library = newLibrary(m)
	return m, nil
}

// Create makes a machine in the folder. One that is already there is kept as it
// is, whatever the spec says; only the library is replaced, and files missing from its
// driver root are put back.
func Create(dir string, spec Spec) (machine *Machine, err error) {
	st, err := spec.state()
	if err != nil {
		return nil, err
	}
	m, err := machineAt(dir)
	if err != nil {
		return nil, err
	}
	st.dir = m.store.dir
	if err := os.MkdirAll(m.store.dir, 0o755); err != nil {
		return nil, fmt.Errorf("create the directory of the fake machine: %w", err)
	}
	unlock, err := m.store.lock()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()

	existing, err := m.store.read()
	switch {
	case err == nil:
		st = existing
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	if spec.Library != "" {
		if err := fakeroot.KeepLibrary(m.store.dir, spec.Library); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(m.store.logBoot(), m.root.Put(fakeroot.FilesOf(st.inRoot()))); err != nil {
		return nil, err
	}
	if existing == nil {
		if err := m.store.write(st); err != nil {
			return nil, err
		}
	}
	if err := m.root.Prune(fakeroot.FilesOf(st.inRoot())); err != nil {
		return nil, err
	}
	return m, nil
}

func (s Spec) state() (*state, error) {
	if s.Node == "" {
		return nil, inputErrorf("a fake machine needs the name of its node")
	}
	if len(s.GPUs) > MaxGPUs {
		return nil, inputErrorf("a fake machine has at most %d GPUs, not %d", MaxGPUs, len(s.GPUs))
	}
	if err := errors.Join(s.Layout.Validate(), s.UVM.Validate()); err != nil {
		return nil, inputErrorf("%v", err)
	}
	version := s.DriverVersion
	if version == "" {
		version = DefaultDriverVersion
	}
	version, err := parseDriverVersion(version)
	if err != nil {
		return nil, err
	}
	st := &state{
		Format: stateFormat, Generation: 1, Node: s.Node, DriverVersion: version, UVM: s.UVM, FirstMinor: s.FirstMinor,
		CreatedSeconds: time.Now().Unix(), Bays: chassis.BaysFor(len(s.GPUs)), GPUs: []gpu{},
	}
	if s.Layout != fakeroot.LayoutHost {
		st.Layout = s.Layout
	}
	for i, name := range s.GPUs {
		if _, err := LookupProduct(name); err != nil {
			return nil, err
		}
		st.GPUs = append(st.GPUs, gpu{Slot: i, Product: name})
	}
	return st, nil
}

// Open opens the machine in the folder.
func Open(dir string) (*Machine, error) {
	m, err := machineAt(dir)
	if err != nil {
		return nil, err
	}
	if _, err := m.store.read(); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("no fake machine in %s; create one with `apportion fake create`: %w", m.store.dir, fs.ErrNotExist)
		}
		return nil, err
	}
	return m, nil
}

// Dir is the machine's folder.
func (m *Machine) Dir() string { return m.store.dir }

// NVML is the machine's NVML library. As with the C library, there is one in a process and its
// initialisation is counted: each Init needs a Shutdown, and calls in between are answered from
// the machine as it is at that moment.
func (m *Machine) NVML() nvml.Interface { return m.library }

// DriverRoot is the folder that looks like the root of a file system with an
// NVIDIA driver.
func (m *Machine) DriverRoot() string { return m.root.Dir }

// SysFS is the machine's sysfs, what a real one has under /sys.
func (m *Machine) SysFS() fs.ReadLinkFS {
	// os.DirFS documents that its result reads links.
	return os.DirFS(filepath.Join(m.root.Dir, "sys")).(fs.ReadLinkFS)
}

// noDriver is what users write for a machine without a driver.
const noDriver = "none"

var driverVersionPattern = regexp.MustCompile(`^[0-9]{3,4}(\.[0-9]{2,3}){1,2}$`)

// parseDriverVersion gives the version as the state holds it: empty for "none".
func parseDriverVersion(version string) (string, error) {
	if version == noDriver {
		return "", nil
	}
	if !driverVersionPattern.MatchString(version) {
		return "", inputErrorf("%q is not a driver version; write it like 580.95.05, or %q for no driver", version, noDriver)
	}
	return version, nil
}

// update changes the machine. Under the lock, what the new state adds to the
// driver root is put there first and what it drops is removed last, so the
// files of a state, old or new, are there for its readers. A change that returns an error
// changes nothing.
func (m *Machine) update(change func(*state) error) (err error) {
	m.updating.Lock()
	defer m.updating.Unlock()
	unlock, err := m.store.lock()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()

	current, err := m.store.read()
	if err != nil {
		return err
	}
	next := current.clone()
	if err := change(next); err != nil {
		return err
	}
	next.Generation++
	lines := next.unlogged
	next.unlogged = nil
	changed, dropped := fakeroot.Diff(current.inRoot(), next.freeze().inRoot())
	// Readers initialise NVML again when a GPU is bound, and only then, so NVML must have it by then.
	bindings := changed.CutBindings()
	if err := m.root.Put(changed); err != nil {
		return err
	}
	if err := m.store.write(next); err != nil {
		return err
	}
	if err := errors.Join(m.store.log(lines...), m.root.Put(bindings)); err != nil {
		return err
	}
	return m.root.Remove(dropped)
}
