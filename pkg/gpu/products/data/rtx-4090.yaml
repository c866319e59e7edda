# NVML facts of the NVIDIA GeForce RTX 4090.
#
# Sources:
# - Multiprocessors, compute capability and bus width: https://github.com/NVIDIA/nvbench/pull/207
# - All else: a user's output of "nvidia-smi -q" on GitHub, whose address is not recorded
#
# Derived: there are 128 cores for each multiprocessor.
name: rtx-4090
productName: NVIDIA GeForce RTX 4090
brand: GeForce
architecture: Ada
computeCapability: "8.9"
memory: {totalMiB: 24564, reservedMiB: 354, busWidthBits: 384}
multiprocessors: 128
cores: 16384
boardPartNumber: 900-1G136-2530-000
pci: {deviceID: 0x268410de, subsystemID: 0x16f410de, generation: 4, width: 16}
power: {idleWatts: 28, minWatts: 150, limitWatts: 450}
clocks: {graphicsMHz: 3105, memoryMHz: 10501}
nvlink: {topology: none, links: 0, version: 0}
