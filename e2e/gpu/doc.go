// Package gpu tests Apportion on one of this machine's own GPUs, with the real kubelet plugin, CDI specs,
// memory library and exporter. "make test-gpu" runs it, and "make gpu-kit" packs it for another machine.
//
// The GPU may be borrowed. So no test changes a setting of it, resets it, provokes a fault or uses managed
// memory, and no claim has a time slice, which is a setting. Each test says what it expects, and where
// that comes from. A figure for which the manual promises nothing is only reported.
package gpu
