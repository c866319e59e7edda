// Package cuda measures what a process can do with its GPU, through CUDA's driver API. It loads
// the NVIDIA driver's libcuda.so.1 at run time, so neither the build nor the image needs a CUDA
// toolkit. It needs Linux and cgo. It knows neither what was promised to the process nor whether
// the GPU is fake.
package cuda
