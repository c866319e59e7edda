// Package fakegpu is NVIDIA hardware that does not exist: a machine with GPUs
// behind the same interfaces through which real ones are read.
//
// A [Machine] lives in a folder. The folder holds one JSON file with its state
// (which GPUs there are, their MIG partitions, load and faults) and a driver root
// (versioned libraries, device nodes, nvidia-smi, procfs and sysfs) as a driver
// installation leaves it. Every process that opens the folder sees the same
// machine; changes go under a lock and are seen whole.
//
// [Machine.NVML] implements go-nvml's nvml.Interface over that state: the calls
// of an inventory, of nvcdi and of an exporter, with MIG under the real placement
// rules. Calls about features that it does not model answer ERROR_NOT_SUPPORTED, as NVML
// does for hardware without them. Identities (UUIDs, serials, PCI addresses) follow from
// the node's name, so a machine made again is the same machine.
//
// Programs allocate memory of a GPU or a MIG device with an [Allocator], and keep it
// busy. What a cgroup may allocate can be limited through NVML from driver 615 on; limits
// follow the cgroup's folder, not its name, and memory and work end with the process
// that has them. A container with the memory library's files sees a device of its share's size.
// Power, energy, utilization and what GPM measures follow from the load and the work of processes over time.
//
// Faults are methods: a lost GPU, a property that fails, an XID, a recovery action that the
// driver asks for, memory to be repaired, an unfinished fabric, another driver version, a GPU plugged in or pulled out, a MIG partition made by hand,
// a call that is slow or hangs. [Machine.Calls] counts the calls of a process.
//
// The package knows NVML, the files of a driver installation and facts about GPU
// products, and nothing about Kubernetes, claims or the machine's users.
package fakegpu
