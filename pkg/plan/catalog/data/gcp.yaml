# Machine types of Google Compute Engine that have whole NVIDIA GPUs: the accelerator-optimized
# families, and N1 with T4 attached. N1 takes 1 or 2 T4 with up to 48 CPUs, and 4 with up to 96.
#
# Left out are:
# - N1 with V100, P100 or P4, or with more T4 than it needs: a name stands for one type.
# - g4-standard-6, -12 and -24, which have fractions of an RTX PRO 6000: their GPUs are
#   virtual ones made of MIG instances, and no record was found of the memory and the MIG
#   devices that NVML reports in such a machine.
#
# CPUs and memory agree with the machine families in the source of GKE's cluster autoscaler,
# except that it gives g2-standard-24 only 23 CPUs.
cloud: gcp
sources:
- title: Google Cloud, accelerator-optimized machine family
  url: https://cloud.google.com/compute/docs/accelerator-optimized-machines
- title: Google Cloud, GPU machine types
  url: https://cloud.google.com/compute/docs/gpus
- title: Google Cloud, general-purpose machine family, N1
  url: https://cloud.google.com/compute/docs/general-purpose-machines#n1_machines
instanceTypes:
- {name: a2-highgpu-1g, product: a100-sxm4-40gb, gpus: 1, cpus: 12, memoryMiB: 87040}
- {name: a2-highgpu-2g, product: a100-sxm4-40gb, gpus: 2, cpus: 24, memoryMiB: 174080}
- {name: a2-highgpu-4g, product: a100-sxm4-40gb, gpus: 4, cpus: 48, memoryMiB: 348160}
- {name: a2-highgpu-8g, product: a100-sxm4-40gb, gpus: 8, cpus: 96, memoryMiB: 696320}
- {name: a2-megagpu-16g, product: a100-sxm4-40gb, gpus: 16, cpus: 96, memoryMiB: 1392640}
- {name: a2-ultragpu-1g, product: a100-sxm4-80gb, gpus: 1, cpus: 12, memoryMiB: 174080}
- {name: a2-ultragpu-2g, product: a100-sxm4-80gb, gpus: 2, cpus: 24, memoryMiB: 348160}
- {name: a2-ultragpu-4g, product: a100-sxm4-80gb, gpus: 4, cpus: 48, memoryMiB: 696320}
- {name: a2-ultragpu-8g, product: a100-sxm4-80gb, gpus: 8, cpus: 96, memoryMiB: 1392640}
- {name: a3-highgpu-1g, product: h100-sxm5-80gb, gpus: 1, cpus: 26, memoryMiB: 239616}
- {name: a3-highgpu-2g, product: h100-sxm5-80gb, gpus: 2, cpus: 52, memoryMiB: 479232}
- {name: a3-highgpu-4g, product: h100-sxm5-80gb, gpus: 4, cpus: 104, memoryMiB: 958464}
- {name: a3-highgpu-8g, product: h100-sxm5-80gb, gpus: 8, cpus: 208, memoryMiB: 1916928}
- {name: a3-megagpu-8g, product: h100-sxm5-80gb, gpus: 8, cpus: 208, memoryMiB: 1916928}
- {name: a3-edgegpu-8g, product: h100-sxm5-80gb, gpus: 8, cpus: 208, memoryMiB: 1916928}
- {name: a3-ultragpu-8g, product: h200-sxm5-141gb, gpus: 8, cpus: 224, memoryMiB: 3022848}
- {name: a4-highgpu-8g, product: b200, gpus: 8, cpus: 224, memoryMiB: 4063232}
- {name: g2-standard-4, product: l4, gpus: 1, cpus: 4, memoryMiB: 16384}
- {name: g2-standard-8, product: l4, gpus: 1, cpus: 8, memoryMiB: 32768}
- {name: g2-standard-12, product: l4, gpus: 1, cpus: 12, memoryMiB: 49152}
- {name: g2-standard-16, product: l4, gpus: 1, cpus: 16, memoryMiB: 65536}
- {name: g2-standard-24, product: l4, gpus: 2, cpus: 24, memoryMiB: 98304}
- {name: g2-standard-32, product: l4, gpus: 1, cpus: 32, memoryMiB: 131072}
- {name: g2-standard-48, product: l4, gpus: 4, cpus: 48, memoryMiB: 196608}
- {name: g2-standard-96, product: l4, gpus: 8, cpus: 96, memoryMiB: 393216}
- {name: g4-standard-48, product: rtx-pro-6000-96gb, gpus: 1, cpus: 48, memoryMiB: 184320}
- {name: g4-standard-96, product: rtx-pro-6000-96gb, gpus: 2, cpus: 96, memoryMiB: 368640}
- {name: g4-standard-192, product: rtx-pro-6000-96gb, gpus: 4, cpus: 192, memoryMiB: 737280}
- {name: g4-standard-384, product: rtx-pro-6000-96gb, gpus: 8, cpus: 384, memoryMiB: 1474560}
- {name: a4x-highgpu-4g, arch: arm64, product: gb200, gpus: 4, cpus: 140, memoryMiB: 905216}
- {name: a4x-maxgpu-4g-metal, arch: arm64, product: gb300, gpus: 4, cpus: 144, memoryMiB: 983040}
- {name: n1-standard-4, product: t4, gpus: 1, attached: true, cpus: 4, memoryMiB: 15360}
- {name: n1-standard-8, product: t4, gpus: 1, attached: true, cpus: 8, memoryMiB: 30720}
- {name: n1-standard-16, product: t4, gpus: 1, attached: true, cpus: 16, memoryMiB: 61440}
- {name: n1-standard-32, product: t4, gpus: 1, attached: true, cpus: 32, memoryMiB: 122880}
- {name: n1-standard-64, product: t4, gpus: 4, attached: true, cpus: 64, memoryMiB: 245760}
- {name: n1-standard-96, product: t4, gpus: 4, attached: true, cpus: 96, memoryMiB: 368640}
- {name: n1-highmem-4, product: t4, gpus: 1, attached: true, cpus: 4, memoryMiB: 26624}
- {name: n1-highmem-8, product: t4, gpus: 1, attached: true, cpus: 8, memoryMiB: 53248}
- {name: n1-highmem-16, product: t4, gpus: 1, attached: true, cpus: 16, memoryMiB: 106496}
- {name: n1-highmem-32, product: t4, gpus: 1, attached: true, cpus: 32, memoryMiB: 212992}
- {name: n1-highmem-64, product: t4, gpus: 4, attached: true, cpus: 64, memoryMiB: 425984}
- {name: n1-highmem-96, product: t4, gpus: 4, attached: true, cpus: 96, memoryMiB: 638976}
