package gpumetrics

import "time"

// FieldType is the kind of a field's values.
type FieldType string

const (
	// Gauge is a number that goes up and down.
	Gauge FieldType = "gauge"
	// Counter is a number that only grows, until the driver is loaded again.
	Counter FieldType = "counter"
	// Label is a text, such as a version. It becomes a label of the device's series, not
	// a series of its own.
	Label FieldType = "label"
)

// Field is one of DCGM's fields that this package can read.
type Field struct {
	// Name is DCGM's, such as DCGM_FI_DEV_GPU_UTIL.
	Name string
	// OldName is set if Name came with dcgm-exporter 4.9. It names the same field, which may have
	// another unit there.
	OldName string
	// Help is one line that gives the unit.
	Help string
	Type FieldType
	// PerInstance is true if MIG partitions have values of their own or, for a label,
	// their GPU's. A GPU in MIG mode also has a value for the whole GPU where NVML gives
	// one.
	PerInstance bool
	// By is the label that distinguishes the values of a multi-valued field. They are in
	// [Device.Counts]: Times for a counter, Recent for a gauge. The device's own value is what
	// a gauge shows when nothing is recent, and is absent when the other values are.
	By string
	// OverTime is true if a value is measured from Device.MeasuredSince until it is read.
	OverTime bool
}

// Labels of fields that have several values.
const (
	ByXID        = "xid"
	ByClockEvent = "clock_event"
)

// Sample is one reading of all devices of a node.
type Sample struct {
	Time time.Time
	// Problem says in words why NVML as a whole cannot be used, empty if it can.
	Problem string
	// Devices are the inventory's GPUs, in its order, each followed by
	// its MIG partitions. While there is a Problem they are those of the last sample, all
	// lost. Some are missing if the context of the Read ended.
	Devices []Device
	// WantsReopening is true if a device fails in a way that may end when NVML is opened again
	// (inventory.NVML.SetReopenWanted).
	WantsReopening bool
}

// DeviceKind tells GPUs and partitions apart.
type DeviceKind string

const (
	// GPU is a whole GPU, even one in MIG mode.
	GPU DeviceKind = "gpu"
	// Instance is a MIG partition.
	Instance DeviceKind = "instance"
)

// GPUIdentity identifies a GPU.
type GPUIdentity struct {
	// Index is NVML's index at the time of the inventory.
	Index int
	// Minor is the number in /dev/nvidiaN.
	Minor *int
	UUID  string
	// PCIBusID is the address as the inventory has it, "dddd:bb:dd.f" in lower case.
	PCIBusID  string
	ModelName string
}

// Device is a reading of one GPU or partition. What NVML could not give is absent.
type Device struct {
	Kind DeviceKind
	// UUID is NVML's: of the GPU, or of the MIG device. It is empty for a GPU that has been lost
	// for as long as it was read.
	UUID string
	// GPU is the GPU itself, or the one that the partition is on.
	GPU GPUIdentity
	// Profile is a partition's, such as "1g.10gb"; GPUInstanceID its number on the GPU.
	Profile       string
	GPUInstanceID *int
	// MemoryBytes is the size of the device's memory, 0 if it is not known.
	MemoryBytes uint64
	// Lost is true if NVML does not answer for the device. It has only the values that
	// are known without an answer: labels and the last critical error.
	Lost bool
	// XIDs are the critical errors of a GPU by their numbers.
	XIDs []Count
	// ClockEvents are how often each reason has begun to keep the clocks down, if that
	// field is read.
	ClockEvents []Count
	// Values are those of the fields given to [NewReader], in the same order.
	Values []Value
	// MeasuredSince is the start of the period over which some of the values were
	// measured; zero if none was.
	MeasuredSince time.Time
	// EnergyMillijoules is what the GPU has drawn since its driver was loaded. A
	// partition has none.
	EnergyMillijoules *uint64
	// EnergyDelay is how long after the sample's time NVML gave that counter, in whole seconds.
	EnergyDelay time.Duration
	// SMUtil is the fraction of time the device was busy, 0 to 1: for a GPU NVML's utilization
	// over its last sampling period, for a partition what GPM measured since the last Read.
	SMUtil *float64
	// VideoUtil is the same for its busiest video engine, whose work SMUtil leaves out; 0 if it has none or
	// that is not known. Of a partition only the decoders count.
	VideoUtil float64
	// Processes are those that use the device, by PID; nil if they cannot be listed with
	// their memory. A GPU in MIG mode has none: they belong to its partitions.
	Processes []Process
}

// Count is how often something has happened since its first time.
type Count struct {
	Of    string
	Times uint64
	First time.Time
	// Recent is how often it happened in the last [Window]; for a reason for low clocks, in how
	// many half-minutes.
	Recent uint64
}

// Counts are the values of a multi-valued field, see Field.By.
func (d *Device) Counts(by string) []Count {
	switch by {
	case ByXID:
		return d.XIDs
	case ByClockEvent:
		return d.ClockEvents
	}
	return nil
}

// Value is a field's value on one device. The zero Value is an absent one.
type Value struct {
	// Number is the value of a gauge or a counter. Text is that of a label, or says what
	// an error's number means.
	Number  float64
	Text    string
	Present bool
}

// Process is a process that uses a device. One that uses several devices is listed for
// each.
type Process struct {
	// PID is its number in the PID namespace of this program, which must be the node's
	// for /proc to be searched by it.
	PID int
	// UsedBytes is the device's memory that the process has, in bytes.
	UsedBytes uint64
	// SMUtil is the fraction of the device's time in which its multiprocessors worked for the
	// process, 0 to 1, since the last Read, or in NVML's last sampling period if that is
	// longer. It is nil where it was not measured, which is always so in a partition.
	SMUtil *float64
	// MPS is its role on a GPU that is not in MIG mode.
	MPS MPSRole
}
