// Package nvidia tests Apportion against the files of real NVIDIA drivers, on a machine without a
// GPU: their layout, their libraries and their programs. "make test-nvidia" runs it.
//
// The directory double has a test double of the kernel module, over which the real NVML, nvidia-smi,
// libcuda and MPS run. It answers only what these tests need. CUDA creates contexts and allocates
// memory over it, but no kernel executes.
//
// The drivers are Debian's packages. They are unpacked into the user's cache directory, and are
// never installed, committed or shipped. As root, NVIDIA's code creates device nodes and tries to
// load kernel modules, so it runs only in namespaces with a private /dev, /run and /var/lib,
// and without the capability to load a module.
package nvidia
