package fakegpu

// migBehavior is how a machine's MIG differs from the default.
type migBehavior struct {
	// SmallPartitions: see [Machine.SetSmallPartitions].
	SmallPartitions bool `json:"smallPartitions,omitempty"`
	// ClientsBlock: see [Machine.SetClientsBlock].
	ClientsBlock bool `json:"clientsBlock,omitempty"`
	// VGPUGuest: see [Machine.SetVGPUGuest].
	VGPUGuest bool `json:"vgpuGuest,omitempty"`
}

// SetSmallPartitions switches a fault on or off under which CUDA programs find half of the
// multiprocessors of every MIG device of the machine. NVML reports nothing unusual.
func (m *Machine) SetSmallPartitions(on bool) error {
	return m.update(func(st *state) error {
		st.MIG.SmallPartitions = on
		return nil
	})
}

// CUDAPartition is a MIG device as a CUDA program finds it.
type CUDAPartition struct {
	// GPU is the UUID of the GPU that it is a part of.
	GPU string
	// Name is, for example, "NVIDIA H100 80GB HBM3 MIG 1g.10gb".
	Name string
	// Multiprocessors are those of the compute instance, MemoryBytes is the GPU instance's memory.
	Multiprocessors int
	MemoryBytes     uint64
}

// CUDAPartition describes the MIG device with a UUID. CUDA reports the memory of the GPU instance
// profile: 4864 MiB for an A100's 1g.5gb in the output of HTCondor's condor_gpu_discovery.
func (m *Machine) CUDAPartition(uuid string) (CUDAPartition, error) {
	st, err := m.store.read()
	if err != nil {
		return CUDAPartition{}, err
	}
	v, ok := st.migDevice(uuid)
	if !ok {
		return CUDAPartition{}, inputErrorf("the machine has no MIG device %q", uuid)
	}
	return v.cudaPartition(), nil
}

func (v migView) cudaPartition() CUDAPartition {
	p := CUDAPartition{
		GPU: v.gpuView.uuid, Name: v.GetName(), Multiprocessors: v.compute.Multiprocessors, MemoryBytes: v.GetMemoryInfo_v2().Total,
	}
	if v.state.MIG.SmallPartitions {
		p.Multiprocessors /= 2
	}
	return p
}
