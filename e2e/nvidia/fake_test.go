package nvidia

import (
	"fmt"
	"go/types"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// methodsVariable passes the methods of go-nvml that our programs call into a test's namespaces.
const methodsVariable = "APPORTION_TEST_METHODS"

// calledMethods has the names of the methods that our programs call and that a driver has.
func calledMethods(t *testing.T, b binding, users []user, d driver) []string {
	has := nvmlFunctions(t, d)
	// go-nvlib and package nvmlcalls make these calls for us.
	names := []string{"GetBrand", "IsMigDeviceHandle", "GetProcessUtilization"}
	for _, u := range users {
		for _, call := range u.calls {
			reaches := len(b.missing(call, func(string) bool { return false })) > 0
			lacks := len(b.missing(call, func(name string) bool { return has[name] })) > 0
			if call.Type().(*types.Signature).Recv() != nil && reaches && !lacks {
				names = append(names, call.Name())
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// session is an open NVML with its objects. The first GPU is whole, and the second has a partition.
type session struct {
	t   *testing.T
	lib nvml.Interface
	// objects are by the word for them in the test's messages.
	objects map[string]reflect.Value
	// arguments are those of the methods that need more than zero values.
	arguments map[string][]reflect.Value

	instance nvml.GpuInstance
	compute  nvml.ComputeInstance
}

func values(all ...any) (list []reflect.Value) {
	for _, v := range all {
		list = append(list, reflect.ValueOf(v))
	}
	return list
}

func succeeded[T any](t *testing.T) func(T, nvml.Return) T {
	return func(value T, ret nvml.Return) T {
		t.Helper()
		succeeds(t, ret)
		return value
	}
}

func succeeds(t *testing.T, ret nvml.Return) {
	t.Helper()
	if ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
}

// openSession makes the partition, with the changes that our programs make.
func openSession(t *testing.T, lib nvml.Interface) *session {
	t.Helper()
	device := succeeded[nvml.Device](t)
	succeeds(t, lib.Init())
	gpu := device(lib.DeviceGetHandleByIndex(0))
	parent := device(lib.DeviceGetHandleByIndex(1))
	succeeds(t, succeeded[nvml.Return](t)(parent.SetMigMode(nvml.DEVICE_MIG_ENABLE)))

	s := &session{t: t, lib: lib}
	profile := succeeded[nvml.GpuInstanceProfileInfo](t)(parent.GetGpuInstanceProfileInfo(nvml.GPU_INSTANCE_PROFILE_3_SLICE))
	place := nvml.GpuInstancePlacement{Start: 4, Size: 4}
	s.instance = succeeded[nvml.GpuInstance](t)(parent.CreateGpuInstanceWithPlacement(&profile, &place))
	computeProfile := succeeded[nvml.ComputeInstanceProfileInfo](t)(s.instance.GetComputeInstanceProfileInfo(nvml.COMPUTE_INSTANCE_PROFILE_3_SLICE, 0))
	s.compute = succeeded[nvml.ComputeInstance](t)(s.instance.CreateComputeInstance(&computeProfile))
	partition := device(parent.GetMigDeviceHandleByIndex(0))
	id := succeeded[int](t)(partition.GetGpuInstanceId())

	events := succeeded[nvml.EventSet](t)(lib.EventSetCreate())
	succeeds(t, gpu.RegisterEvents(nvml.EventTypeXidCriticalError, events))
	pci := succeeded[nvml.PciInfo](t)(gpu.GetPciInfo())
	sample := succeeded[nvml.GpmSample](t)(lib.GpmSampleAlloc())
	s.objects = map[string]reflect.Value{
		"library": reflect.ValueOf(lib), "GPU": reflect.ValueOf(gpu), "partitioned GPU": reflect.ValueOf(parent), "partition": reflect.ValueOf(partition),
		"GPU instance": reflect.ValueOf(s.instance), "compute instance": reflect.ValueOf(s.compute), "event set": reflect.ValueOf(events),
	}
	s.arguments = map[string][]reflect.Value{
		"DeviceGetHandleByUUID":            values(succeeded[string](t)(gpu.GetUUID())),
		"DeviceGetHandleByPciBusId":        values(fmt.Sprintf("%04x:%02x:00.0", pci.Domain, pci.Bus)),
		"DeviceQueryDrainState":            values(&pci),
		"GetFieldValues":                   values([]nvml.FieldValue{{FieldId: nvml.FI_DEV_RESET_STATUS}}),
		"GetGpuInstances":                  values(&profile),
		"GetGpuInstancePossiblePlacements": values(&profile),
		"GetComputeInstances":              values(&computeProfile),
		"GpmQueryDeviceSupport":            values(gpu),
		"GpmSampleGet":                     values(gpu, sample),
		"GpmMigSampleGet":                  values(parent, id, succeeded[nvml.GpmSample](t)(lib.GpmSampleAlloc())),
	}
	return s
}

// codes calls each method on each object that has it.
func (s *session) codes(methods []string) map[string]nvml.Return {
	codes := map[string]nvml.Return{}
	s.arguments["RegisterEvents"] = values(uint64(nvml.EventTypeXidCriticalError), succeeded[nvml.EventSet](s.t)(s.lib.EventSetCreate()))

	// A listing of partitions ends the handles of destroyed ones, so the GPU that has them comes last.
	for _, object := range []string{"partition", "compute instance", "GPU instance", "event set", "GPU", "library", "partitioned GPU"} {
		for _, name := range methods {
			method := s.objects[object].MethodByName(name)
			if !method.IsValid() || !appliesTo(name, object) {
				continue
			}

			arguments := s.arguments[name]
			for i := len(arguments); i < method.Type().NumIn(); i++ {
				arguments = append(arguments, reflect.Zero(method.Type().In(i)))
			}
			results := method.Call(arguments)
			ret := results[len(results)-1].Interface().(nvml.Return)
			if name == "GetFieldValues" && ret == nvml.SUCCESS {
				ret = nvml.Return(arguments[0].Interface().([]nvml.FieldValue)[0].NvmlReturn)
			}
			codes[name+" of the "+object] = ret
		}
	}
	return codes
}

func (s *session) destroyPartition() {
	succeeds(s.t, s.compute.Destroy())
	succeeds(s.t, s.instance.Destroy())
}

// ofPartitions are the methods that our programs call on a partition's handle. Only the first of them
// are not called on GPUs too.
var ofPartitions = []string{
	"GetAttributes", "GetGpuInstanceId", "GetComputeInstanceId", "GetDeviceHandleFromMigDeviceHandle",
	"GetUUID", "IsMigDeviceHandle", "GetMemoryInfo", "GetMemoryInfo_v2",
	"GetComputeRunningProcesses", "GetGraphicsRunningProcesses", "GetMPSComputeRunningProcesses",
}

// appliesTo reports whether the codes of a method are compared for an object.
func appliesTo(method, object string) bool {
	switch {
	case !isCompared(method, object):
		return false
	case object == "partition":
		return slices.Contains(ofPartitions, method)
	case strings.HasPrefix(method, "Gpm"):
		return object == "library"
	}
	return !slices.Contains(ofPartitions[:4], method)
}

func TestTheFakeReturnsTheCodesOfTheRealLibrary(t *testing.T) {
	skipUnlessPossible(t)
	if !isolated() {
		b, users := readCalls(t)
		for _, s := range suites {
			t.Run("methods of "+s.name, func(t *testing.T) {
				unpack(t, s)
				d := cachedDriver(t, s)
				noError(t, os.Setenv(methodsVariable+strings.ReplaceAll(d.Version, ".", "_"), strings.Join(calledMethods(t, b, users, d), " "))) //nolint:usetesting // Parallel tests read it.
			})
		}
	}

	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		methods := strings.Fields(os.Getenv(methodsVariable + strings.ReplaceAll(m.Version, ".", "_")))
		fake, _ := m.fakeGPUs(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
		library := m.library()
		compared := 0

		for _, state := range []struct {
			name   string
			begin  func(ours, theirs *session)
			remain bool
		}{
			{"healthy", func(_, _ *session) {}, true},
			{"lost", func(_, _ *session) {
				for gpu, id := range []string{"0", "1"} {
					m.lose(gpu)
					noError(t, fake.LoseGPU(id))
				}
			}, true},
			{"silent", func(_, _ *session) {
				for gpu, id := range []string{"0", "1"} {
					// Which calls need the firmware is the double's decision, so all of them time out.
					m.inject(fault{gpu: gpu, command: everyCall, status: statusTimeout})
					noError(t, fake.LoseGPUWith(id, "unknown"))
				}
			}, true},
			{"destroyed by another process", func(ours, _ *session) {
				m.smi("mig", "-i", "1", "-dci")
				m.smi("mig", "-i", "1", "-dgi")
				noError(t, fake.DestroyMIG("", succeeded[string](t)(ours.objects["partition"].Interface().(nvml.Device).GetUUID())))
			}, false},
			{"destroyed by this process", func(ours, theirs *session) {
				for _, s := range []*session{ours, theirs} {
					s.destroyPartition()
					// nvml.h forbids their further use.
					s.objects["GPU instance"] = reflect.ValueOf(struct{}{})
					s.objects["compute instance"] = reflect.ValueOf(struct{}{})
				}
			}, false},
		} {
			ours := openSession(t, fake.NVML())
			theirs := openSession(t, library)
			// NVML caches some answers only when they are first asked for.
			ours.codes(methods)
			theirs.codes(methods)

			state.begin(ours, theirs)
			// The fake sends Xid 79 for a lost GPU, and the double does not.
			ours.codes([]string{"Wait"})
			got := ours.codes(methods)
			want := theirs.codes(methods)
			for _, call := range slices.Sorted(maps.Keys(want)) {
				if got[call] != want[call] {
					t.Errorf("%s: %s gives %v in the fake, and %v in NVML", state.name, call, got[call], want[call])
				}
			}
			compared += len(want)

			m.repair()
			noError(t, fake.RestoreGPU("0"))
			noError(t, fake.RestoreGPU("1"))
			succeeds(t, fake.NVML().Shutdown())
			succeeds(t, library.Shutdown())
			if state.remain {
				m.smi("mig", "-i", "1", "-dci")
				m.smi("mig", "-i", "1", "-dgi")
				noError(t, fake.ResetGPU("1"))
			}
		}

		t.Logf("%d codes of %d methods were compared", compared, len(methods))
		if compared == 0 {
			t.Error("the methods were not passed on")
		}
	})
}
