package fakegpu

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/bell"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/fake/notsupported"
)

// library is a machine's libnvidia-ml.
type library struct {
	notsupported.Interface
	machine *Machine
	changes bell.Bell

	mu sync.Mutex
	// users counts the calls of Init without a matching Shutdown.
	users int
	// attached is locked while there are users.
	attached *os.File
	// meters are the latest that were read, by GPU.
	meters map[string]meter
	// missingCalls are for [Machine.MissingCalls].
	missingCalls []string
	// opening is the latest, and crashingCalls are for [Machine.CrashingCalls].
	opening       *opening
	crashingCalls []string
}

var (
	_ nvml.Interface         = (*library)(nil)
	_ nvml.ExtendedInterface = (*library)(nil)
)

func newLibrary(m *Machine) *library {
	return &library{machine: m, opening: newOpening()}
}

// Init loads the library.
func (l *library) Init() nvml.Return { return l.InitWithFlags(0) }

// InitWithFlags is Init. Only with INIT_FLAG_NO_GPUS does it succeed when all GPUs are unbound.
func (l *library) InitWithFlags(flags uint32) nvml.Return {
	st, err := l.enter("", "nvmlInit")
	if err != nil {
		return nvml.ERROR_UNKNOWN
	}
	allUnbound := len(st.present()) == 0 && slices.ContainsFunc(st.GPUs, func(g gpu) bool { return g.unbound() })
	switch {
	case st.DriverVersion == "":
		return nvml.ERROR_DRIVER_NOT_LOADED
	case !allUnbound || flags&nvml.INIT_FLAG_NO_GPUS != 0:
	case fakeroot.Branch(st.DriverVersion) < 550:
		return nvml.ERROR_UNKNOWN
	default:
		return nvml.ERROR_GPU_NOT_FOUND
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users == 0 && l.attach() != nil {
		return nvml.ERROR_UNKNOWN
	}
	if l.users == 0 {
		l.opening = newOpening()
		l.opening.leaveOut(st)
	}
	l.users++
	return nvml.SUCCESS
}

// Shutdown undoes one Init.
func (l *library) Shutdown() nvml.Return {
	// A library shuts down even if its machine has been removed.
	if _, err := l.enter("", "nvmlShutdown"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nvml.ERROR_UNKNOWN
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users == 0 {
		return nvml.ERROR_UNINITIALIZED
	}
	l.users--
	if l.users == 0 {
		return l.detach()
	}
	return nvml.SUCCESS
}

// ErrorString describes a code in words.
func (l *library) ErrorString(r nvml.Return) string { return nvml.ErrorString(r) }

// Extensions gives access to LookupSymbol.
func (l *library) Extensions() nvml.ExtendedInterface { return l }

// LookupSymbol reports whether the machine's library has a function.
func (l *library) LookupSymbol(symbol string) error {
	st, err := l.machine.store.read()
	if err != nil {
		return err
	}
	if !strings.HasPrefix(symbol, "nvml") || notsupported.Unfakeable[symbol] || !st.hasSymbol(symbol) {
		return fmt.Errorf("undefined symbol: %s", symbol)
	}
	return nil
}

// read is the start of every call: the machine's state, or the code that the
// call returns without one. The symbol is the C function's name.
func (l *library) read(symbol string) (*state, nvml.Return) { return l.readFor("", symbol) }

// readFor is read for a call on the GPU with a UUID.
func (l *library) readFor(uuid, symbol string) (*state, nvml.Return) {
	st, err := l.enter(uuid, symbol)
	return l.check(symbol, st, err)
}

// check turns the result of reading the state into that of read.
func (l *library) check(symbol string, st *state, err error) (*state, nvml.Return) {
	l.mu.Lock()
	users := l.users
	leftOut := l.opening.leftOut
	l.mu.Unlock()
	if users == 0 {
		return nil, nvml.ERROR_UNINITIALIZED
	}
	switch {
	case err != nil:
		return nil, nvml.ERROR_UNKNOWN
	case st.DriverVersion == "":
		return nil, nvml.ERROR_DRIVER_NOT_LOADED
	case !st.hasSymbol(symbol):
		l.noteMissingCall(symbol)
		return nil, nvml.ERROR_FUNCTION_NOT_FOUND
	}
	return st.without(leftOut), nvml.SUCCESS
}

// SystemGetDriverVersion gives, for example, "580.95.05".
func (s *state) SystemGetDriverVersion() string { return s.DriverVersion }

// SystemGetNVMLVersion gives, for example, "13.580.95.05".
func (s *state) SystemGetNVMLVersion() string { return fakeroot.NVMLVersion(s.DriverVersion) }

// SystemGetCudaDriverVersion gives 1000*major + 10*minor.
func (s *state) SystemGetCudaDriverVersion() int { return fakeroot.CUDAVersion(s.DriverVersion) }

// SystemGetProcessName gives the name of a process that uses a GPU.
func (s *state) SystemGetProcessName(pid int) (string, nvml.Return) {
	for _, v := range s.present() {
		for _, p := range v.withMPSServers() {
			if int(p.PID) == pid {
				return p.Name, nvml.SUCCESS
			}
		}
	}
	return "", nvml.ERROR_NOT_FOUND
}

// UnitGetCount gives 0: S-class units are no longer made.
func (s *state) UnitGetCount() int { return 0 }

// DeviceGetCount counts the GPUs in the machine, including lost ones.
func (s *state) DeviceGetCount() int { return len(s.present()) }

func (l *library) device(uuid string) device { return device{lib: l, uuid: uuid} }

// DeviceGetHandleByIndex gives the GPUs by PCI address. A lost GPU keeps its
// index.
func (l *library) DeviceGetHandleByIndex(index int) (nvml.Device, nvml.Return) {
	st, ret := l.read("nvmlDeviceGetHandleByIndex")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	views := st.present()
	if index < 0 || index >= len(views) {
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}
	return l.open(views[index])
}

// search is the start of a call that looks at every GPU for one: as the header says, it
// fails if any of them is lost (see lossCodes), unless its identity is cached.
func (l *library) search(symbol string) (*state, nvml.Return) {
	st, ret := l.read(symbol)
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	for _, v := range st.present() {
		if v.Lost && !l.hasCached(v) {
			return nil, v.loss()
		}
	}
	return st, ret
}

// DeviceGetHandleByUUID finds a GPU or a MIG device.
func (l *library) DeviceGetHandleByUUID(uuid string) (nvml.Device, nvml.Return) {
	st, ret := l.search("nvmlDeviceGetHandleByUUID")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	if v, ok := st.byUUID(uuid); ok {
		return l.open(v)
	}
	if m, ok := st.migDevice(uuid); ok {
		l.list(m.gpuView)
		return l.migDevice(m), ret
	}
	return nil, nvml.ERROR_NOT_FOUND
}

// DeviceGetHandleByUUIDV is DeviceGetHandleByUUID for an ASCII UUID.
func (l *library) DeviceGetHandleByUUIDV(uuid *nvml.UUID) (nvml.Device, nvml.Return) {
	if uuid == nil {
		return nil, nvml.ERROR_INVALID_ARGUMENT
	}
	text, _, _ := strings.Cut(string(uuid.Value[:]), "\x00")
	return l.DeviceGetHandleByUUID(text)
}

// DeviceGetHandleByPciBusId finds a GPU by an address with or without the domain,
// which may have four or eight digits.
func (l *library) DeviceGetHandleByPciBusId(busID string) (nvml.Device, nvml.Return) {
	st, ret := l.read("nvmlDeviceGetHandleByPciBusId")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	busID = strings.ToLower(busID)
	return l.first(st, func(v gpuView) bool {
		address := v.slot.PCIBusID()
		return busID == address || busID == "0000"+address || busID == strings.TrimPrefix(address, "0000:")
	})
}

// DeviceGetHandleBySerial finds a GPU by its board's serial number.
func (l *library) DeviceGetHandleBySerial(serial string) (nvml.Device, nvml.Return) {
	st, ret := l.search("nvmlDeviceGetHandleBySerial")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	return l.first(st, func(v gpuView) bool { return v.GetSerial() == serial })
}

// DeviceQueryDrainState asks the kernel module, so it also answers for a GPU whose firmware does not.
func (l *library) DeviceQueryDrainState(address *nvml.PciInfo) (nvml.EnableState, nvml.Return) {
	st, ret := l.read("nvmlDeviceQueryDrainState")
	if ret != nvml.SUCCESS {
		return nvml.FEATURE_DISABLED, ret
	}
	if address == nil {
		return nvml.FEATURE_DISABLED, nvml.ERROR_INVALID_ARGUMENT
	}

	views := st.present()
	wanted := fmt.Sprintf("%04x:%02x:%02x.0", address.Domain, address.Bus, address.Device)
	switch i := slices.IndexFunc(views, func(v gpuView) bool { return v.slot.PCIBusID() == wanted }); {
	case i < 0:
		return nvml.FEATURE_DISABLED, nvml.ERROR_INVALID_ARGUMENT
	case views[i].Condition.Drained:
		return nvml.FEATURE_ENABLED, nvml.SUCCESS
	}
	return nvml.FEATURE_DISABLED, nvml.SUCCESS
}

// first is the first GPU that matches.
func (l *library) first(st *state, matches func(gpuView) bool) (nvml.Device, nvml.Return) {
	views := st.present()
	i := slices.IndexFunc(views, matches)
	if i < 0 {
		return nil, nvml.ERROR_NOT_FOUND
	}
	return l.open(views[i])
}

// EventSetCreate makes a set on which events can be waited for.
func (l *library) EventSetCreate() (nvml.EventSet, nvml.Return) {
	st, ret := l.read("nvmlEventSetCreate")
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	return newEventSet(l, st.LastEvent), ret
}
