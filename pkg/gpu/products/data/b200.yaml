# NVML facts of the NVIDIA B200.
# The memory sizes of the MIG profiles from 3g.90gb on follow the proportions seen on
# H100; the sizes that NVML reports of them on B200 were not at hand. That of 1g.23gb
# differs between drivers, and is from the later of two published outputs.
name: b200
productName: NVIDIA B200
brand: Nvidia
architecture: Blackwell
computeCapability: "10.0"
memory: {totalMiB: 183359, reservedMiB: 725, busWidthBits: 8192}
multiprocessors: 148
cores: 18944
boardPartNumber: 692-2G525-0220-000
pci: {deviceID: 0x290110de, subsystemID: 0x199910de, generation: 5, width: 16}
power: {idleWatts: 140, minWatts: 200, limitWatts: 1000}
clocks: {graphicsMHz: 1965, memoryMHz: 3996}
nvlink: {topology: switch, links: 18, version: 5}
mig:
  modeNeedsReset: false
  maxDevices: 7
  memorySlices: 8
  profiles:
  - name: 1g.23gb
    index: 0
    id: 19
    slices: 1
    memoryMiB: 20992
    multiprocessors: 18
    engines: {copy: 2, decoder: 1, encoder: 0, jpeg: 1, ofa: 0}
    maxInstances: 7
    placements: {size: 1, starts: [0, 1, 2, 3, 4, 5, 6]}
  - name: 1g.23gb+me
    index: 7
    id: 20
    slices: 1
    memoryMiB: 20992
    multiprocessors: 18
    engines: {copy: 2, decoder: 1, encoder: 0, jpeg: 1, ofa: 1}
    maxInstances: 1
    placements: {size: 1, starts: [0, 1, 2, 3, 4, 5, 6]}
  - name: 1g.45gb
    index: 9
    id: 15
    slices: 1
    memoryMiB: 45312
    multiprocessors: 30
    engines: {copy: 2, decoder: 1, encoder: 0, jpeg: 1, ofa: 0}
    maxInstances: 4
    placements: {size: 2, starts: [0, 2, 4, 6]}
  - name: 2g.45gb
    index: 1
    id: 14
    slices: 2
    memoryMiB: 45312
    multiprocessors: 36
    engines: {copy: 4, decoder: 2, encoder: 0, jpeg: 2, ofa: 0}
    maxInstances: 3
    placements: {size: 2, starts: [0, 2, 4]}
  - name: 3g.90gb
    index: 2
    id: 9
    slices: 3
    memoryMiB: 90880
    multiprocessors: 70
    engines: {copy: 6, decoder: 3, encoder: 0, jpeg: 3, ofa: 0}
    maxInstances: 2
    placements: {size: 4, starts: [0, 4]}
  - name: 4g.90gb
    index: 3
    id: 5
    slices: 4
    memoryMiB: 90880
    multiprocessors: 72
    engines: {copy: 8, decoder: 4, encoder: 0, jpeg: 4, ofa: 0}
    maxInstances: 1
    placements: {size: 4, starts: [0]}
  - name: 7g.180gb
    index: 4
    id: 0
    slices: 7
    memoryMiB: 182400
    multiprocessors: 148
    engines: {copy: 16, decoder: 7, encoder: 0, jpeg: 7, ofa: 1}
    maxInstances: 1
    placements: {size: 8, starts: [0]}
