package driver

import (
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// observedNVML is the fake's NVML in one run of the plugin. It makes calls wait for a GPU that is slow
// or hangs, and tells the model about them. It hides nothing from the plugin.
type observedNVML struct {
	nvml.Interface
	w *historyWorld
	// killed ends every wait.
	killed chan struct{}

	open bool
	// closing counts the calls that are freeing an event set or shutting NVML down.
	closing int
	// registering counts the calls that are adding a GPU to an event set.
	registering int
	// listed are the GPUs of this opening by index, and opened has the first result of opening each.
	listed []int
	opened map[int]nvml.Return
	sets   []*observedSet

	// closedAt is when NVML was last shut down. If it was opened again at once, with the same GPUs, the
	// two lists say which of them were listened to and which had failed when the first event set was freed.
	closedAt, listenedUntil                      time.Time
	workedBeforeReopening, failedBeforeReopening [historyGPUs]bool
	worked, failed                               [historyGPUs]bool
}

func newObservedNVML(w *historyWorld, fake nvml.Interface) *observedNVML {
	return &observedNVML{Interface: fake, w: w, killed: make(chan struct{})}
}

// tell calls f under the world's lock, unless this plugin was killed.
func (o *observedNVML) tell(f func()) {
	o.w.locked(func() {
		if o.w.plugin != nil && o.w.plugin.observedNVML == o {
			f()
		}
	})
}

func (o *observedNVML) listensTo(gpu int) bool {
	return slices.ContainsFunc(o.sets, func(s *observedSet) bool { return s.gpu == gpu })
}

func (o *observedNVML) remembersFailure(gpu int) bool {
	return o.open && (!slices.Contains(o.listed, gpu) || o.opened[gpu] == nvml.ERROR_UNKNOWN)
}

func (o *observedNVML) sleep(length time.Duration) {
	select {
	case <-time.After(length):
	case <-o.killed:
	}
}

// wait is a wait of a call for a GPU.
func (o *observedNVML) wait(gpu int, until func()) {
	o.w.locked(func() { o.w.gpus[gpu].waits++ })
	o.tell(func() { o.w.checkListenedFirst(gpu) })
	until()
	o.w.locked(func() { o.w.gpus[gpu].waits-- })
}

// reach waits while a GPU hangs, and returns the time that its firmware then takes to fail.
func (o *observedNVML) reach(gpu int) (timeout time.Duration) {
	for hangs := true; hangs; {
		var changed <-chan struct{}
		hangs = false
		timeout = 0
		o.tell(func() {
			hangs = o.w.has(hangingGPU, gpu)
			changed = o.w.changed
			for _, i := range o.w.faults {
				if i.gpu == gpu && !o.w.has(offTheBus, gpu) {
					timeout = max(timeout, i.timeout)
				}
			}
		})

		if hangs {
			o.wait(gpu, func() {
				select {
				case <-changed:
				case <-o.killed:
				}
			})
		}
	}
	return timeout
}

// ask makes a call that needs a GPU's firmware. One that began in silence times out, even if the GPU
// recovers meanwhile.
func (o *observedNVML) ask(gpu int, call func() nvml.Return) nvml.Return {
	timeout := o.reach(gpu)
	ret := call()
	if ret == nvml.ERROR_UNKNOWN && timeout > 0 {
		o.wait(gpu, func() { o.sleep(timeout) })
	}

	if ret == nvml.ERROR_GPU_IS_LOST {
		o.tell(func() {
			o.w.gpus[gpu].saidLost = true
			o.w.gpus[gpu].answeredSince = false
		})
	}
	return ret
}

// judge is for the one call of a reading that shows whether a GPU answers.
func (o *observedNVML) judge(gpu int, ret nvml.Return) {
	o.tell(func() {
		g := &o.w.gpus[gpu]
		if ret == nvml.ERROR_UNKNOWN {
			g.failures = append(g.failures, time.Now())
		} else if ret != nvml.ERROR_GPU_IS_LOST {
			g.failedUntilThisReading = g.failedUntilThisReading || g.hasThreeFailures()
			g.failures = nil
			g.answeredSince = true
		}
	})
}

// free is the kernel's part in freeing objects, for which it asks the firmware of their GPUs.
func (o *observedNVML) free(gpus ...int) {
	o.w.locked(func() { o.closing++ })
	for _, gpu := range gpus {
		if timeout := o.reach(gpu); timeout > 0 {
			o.wait(gpu, func() { o.sleep(timeout) })
		}
	}
	o.w.locked(func() { o.closing-- })
}

func (o *observedNVML) Init() (ret nvml.Return) {
	ret = nvml.ERROR_LIB_RM_VERSION_MISMATCH
	var leftOut []int
	o.w.locked(func() {
		if o.w.has(otherModule, wholeNode) {
			return
		}
		ret = o.Interface.Init()

		var listed []int
		for gpu := range historyGPUs {
			o.w.gpus[gpu].readings = 0
			if o.w.has(notStarting, gpu) && !o.w.has(offTheBus, gpu) {
				leftOut = append(leftOut, gpu)
			} else {
				listed = append(listed, gpu)
			}
		}
		if time.Since(o.closedAt) < time.Millisecond && slices.Equal(listed, o.listed) {
			o.workedBeforeReopening = o.worked
			o.failedBeforeReopening = o.failed
		}

		o.open = true
		o.listed = listed
		o.opened = map[int]nvml.Return{}
		o.w.note("NVML opens with the GPUs %v", listed)
	})

	for _, gpu := range leftOut {
		o.judge(gpu, nvml.ERROR_UNKNOWN)
	}
	return ret
}

func (o *observedNVML) Shutdown() nvml.Return {
	var opened []int
	o.w.locked(func() {
		for gpu := range historyGPUs {
			if ret, tried := o.opened[gpu]; tried && ret == nvml.SUCCESS {
				opened = append(opened, gpu)
			}
		}
	})

	o.free(opened...)
	o.w.locked(func() {
		o.open = false
		o.closedAt = time.Now()
	})
	return o.Interface.Shutdown()
}

// SystemGetDriverVersion is called once at the beginning of each reading.
func (o *observedNVML) SystemGetDriverVersion() (string, nvml.Return) {
	pause := 37 * time.Microsecond // Timers that a reading sets are then not due together with a poll.
	o.tell(func() {
		o.w.readingsThisSecond++
		if o.w.readingsThisSecond > mostReadings {
			pause = time.Second
		}
		for gpu := range o.w.gpus {
			o.w.gpus[gpu].readings++
			o.w.gpus[gpu].readingsToWithhold--
			o.w.gpus[gpu].failedUntilThisReading = false
		}
	})

	o.sleep(pause)
	return o.Interface.SystemGetDriverVersion()
}

func (o *observedNVML) DeviceGetHandleByIndex(index int) (nvml.Device, nvml.Return) {
	d := observedDevice{o: o, gpu: wholeNode}
	var remembered bool
	o.w.locked(func() {
		if index >= 0 && index < len(o.listed) {
			d.gpu = o.listed[index]
			_, remembered = o.opened[d.gpu]
		}
	})

	open := func() (ret nvml.Return) {
		d.Device, ret = o.Interface.DeviceGetHandleByIndex(index)
		return ret
	}
	var ret nvml.Return
	if remembered || d.gpu == wholeNode {
		ret = open()
	} else {
		ret = o.ask(d.gpu, open)
		o.noteOpening(d.gpu, ret)
	}

	if ret != nvml.SUCCESS {
		return nil, ret
	}
	return d, ret
}

// noteOpening follows the fake, which keeps nothing of a GPU that is off the bus.
func (o *observedNVML) noteOpening(gpu int, ret nvml.Return) {
	var offBus bool
	o.w.locked(func() {
		offBus = o.w.has(offTheBus, gpu) && ret == nvml.SUCCESS
		if !offBus {
			o.opened[gpu] = ret
		}
	})
	if !offBus {
		o.judge(gpu, ret)
	}
}

type observedDevice struct {
	nvml.Device
	o   *observedNVML
	gpu int
}

func (d observedDevice) GetMigMode() (current, pending int, ret nvml.Return) {
	ret = d.o.ask(d.gpu, func() nvml.Return {
		current, pending, ret = d.Device.GetMigMode()
		return ret
	})
	d.o.judge(d.gpu, ret)
	return current, pending, ret
}

func (d observedDevice) GetRemappedRows() (corrected, uncorrected int, pending, failed bool, ret nvml.Return) {
	ret = d.o.ask(d.gpu, func() nvml.Return {
		corrected, uncorrected, pending, failed, ret = d.Device.GetRemappedRows()
		return ret
	})
	return corrected, uncorrected, pending, failed, ret
}

func askFor[T any](d observedDevice, call func() (T, nvml.Return)) (value T, ret nvml.Return) {
	ret = d.o.ask(d.gpu, func() nvml.Return {
		value, ret = call()
		return ret
	})
	return value, ret
}

func (d observedDevice) GetComputeMode() (nvml.ComputeMode, nvml.Return) {
	return askFor(d, d.Device.GetComputeMode)
}

func (d observedDevice) GetMemoryInfo() (nvml.Memory, nvml.Return) {
	return askFor(d, d.Device.GetMemoryInfo)
}

func (d observedDevice) GetUUID() (string, nvml.Return) {
	uuid, ret := d.Device.GetUUID()
	if ret == nvml.ERROR_GPU_IS_LOST {
		return askFor(d, d.Device.GetUUID)
	}
	return uuid, ret
}

func (d observedDevice) RegisterEvents(types uint64, to nvml.EventSet) nvml.Return {
	set := to.(*observedSet)
	d.o.w.locked(func() { d.o.registering++ })
	ret := d.o.ask(d.gpu, func() nvml.Return { return d.Device.RegisterEvents(types, set.EventSet) })
	d.o.w.locked(func() { d.o.registering-- })

	if ret == nvml.SUCCESS {
		d.o.w.locked(func() {
			set.gpu = d.gpu
			d.o.sets = append(d.o.sets, set)
		})
	}
	return ret
}

type observedSet struct {
	nvml.EventSet
	o   *observedNVML
	gpu int
}

func (o *observedNVML) EventSetCreate() (nvml.EventSet, nvml.Return) {
	set, ret := o.Interface.EventSetCreate()
	return &observedSet{EventSet: set, o: o, gpu: wholeNode}, ret
}

func (s *observedSet) Wait(milliseconds uint32) (nvml.EventData, nvml.Return) {
	event, ret := s.EventSet.Wait(milliseconds)
	if ret == nvml.SUCCESS && event.EventType == nvml.EventTypeXidCriticalError && event.EventData == 46 {
		s.o.tell(func() {
			s.o.w.note("the Xid of GPU %d is heard", s.gpu)
			g := &s.o.w.gpus[s.gpu]
			g.heard = true
			g.readingsToWithhold = 0
		})
	}
	return event, ret
}

func (s *observedSet) Free() nvml.Return {
	o := s.o
	if s.gpu == wholeNode {
		return s.EventSet.Free()
	}

	o.w.locked(func() {
		if !o.listenedUntil.Equal(time.Now()) {
			o.noteEndOfListening()
		}
		o.sets = slices.DeleteFunc(o.sets, func(other *observedSet) bool { return other == s })
	})
	o.free(s.gpu)
	return s.EventSet.Free()
}

func (o *observedNVML) noteEndOfListening() {
	o.listenedUntil = time.Now()
	o.workedBeforeReopening = [historyGPUs]bool{}
	o.failedBeforeReopening = [historyGPUs]bool{}

	for gpu := range o.w.gpus {
		g := &o.w.gpus[gpu]
		o.failed[gpu] = len(g.failures) > 0
		// An opening after a release is not the plugin's own reopening, however soon it follows.
		o.worked[gpu] = o.listensTo(gpu) && !o.failed[gpu] && !g.saidLost && !g.notReady() && !o.w.has(driverAskedFor, wholeNode)
		// The closing of NVML is the beginning of a reading, which has yet to call NVML.
		g.readingsToWithhold = max(g.readingsToWithhold, 1)
	}
}
