# Instance types of Amazon EC2 that have NVIDIA GPUs.
#
# Left out are:
# - p6e-gb300 and p6e-gb200.72xlarge: no document of AWS was found that gives their number
#   of GPUs.
# - p2, g2 and g3, whose GPUs current drivers do not support.
#
# maxPods is what the addresses of the network interfaces allow, the default of EKS. efa is the most
# Elastic Fabric Adapters that Karpenter attaches; its list lacks g7.metal and p6e-gb200.
cloud: aws
sources:
- title: Amazon EC2 instance types, specifications of accelerated computing instances
  url: https://docs.aws.amazon.com/ec2/latest/instancetypes/ac.html
- title: Amazon EC2 accelerated computing instances
  url: https://aws.amazon.com/ec2/instance-types/accelerated-computing/
- title: Karpenter's provider for AWS, the GPUs of instance types
  url: https://github.com/aws/karpenter-provider-aws/tree/75ca8f34c91885366fa2a28d6315d1d951b7416a/pkg/providers/drametadata
- title: Karpenter's provider for AWS, the CPUs, memory, pods, adapters and labels of instance types
  url: https://github.com/aws/karpenter-provider-aws/blob/c88abbbad455186e69e30296c595e474123e9bc1/website/content/en/v1.14/reference/instance-types.md
instanceTypes:
- {name: p3.2xlarge, product: v100-sxm2-16gb, gpus: 1, cpus: 8, memoryMiB: 62464, maxPods: 58}
- {name: p3.8xlarge, product: v100-sxm2-16gb, gpus: 4, cpus: 32, memoryMiB: 249856, maxPods: 234}
- {name: p3.16xlarge, product: v100-sxm2-16gb, gpus: 8, cpus: 64, memoryMiB: 499712, maxPods: 234}
- {name: p3dn.24xlarge, product: v100-sxm2-32gb, gpus: 8, cpus: 96, memoryMiB: 786432, maxPods: 737, efa: 1}
- {name: p4d.24xlarge, product: a100-sxm4-40gb, gpus: 8, cpus: 96, memoryMiB: 1179648, maxPods: 737, efa: 4}
- {name: p4de.24xlarge, product: a100-sxm4-80gb, gpus: 8, cpus: 96, memoryMiB: 1179648, maxPods: 737, efa: 4}
- {name: p5.4xlarge, product: h100-sxm5-80gb, gpus: 1, cpus: 16, memoryMiB: 262144, maxPods: 118, efa: 1}
- {name: p5.48xlarge, product: h100-sxm5-80gb, gpus: 8, cpus: 192, memoryMiB: 2097152, maxPods: 100, efa: 32}
- {name: p5e.48xlarge, product: h200-sxm5-141gb, gpus: 8, cpus: 192, memoryMiB: 2097152, maxPods: 100, efa: 32}
- {name: p5en.48xlarge, product: h200-sxm5-141gb, gpus: 8, cpus: 192, memoryMiB: 2097152, maxPods: 198, efa: 16}
- {name: p6-b200.48xlarge, product: b200, gpus: 8, cpus: 192, memoryMiB: 2097152, maxPods: 198, efa: 8}
- {name: g4dn.xlarge, product: t4, gpus: 1, cpus: 4, memoryMiB: 16384, maxPods: 29}
- {name: g4dn.2xlarge, product: t4, gpus: 1, cpus: 8, memoryMiB: 32768, maxPods: 29}
- {name: g4dn.4xlarge, product: t4, gpus: 1, cpus: 16, memoryMiB: 65536, maxPods: 29}
- {name: g4dn.8xlarge, product: t4, gpus: 1, cpus: 32, memoryMiB: 131072, maxPods: 58, efa: 1}
- {name: g4dn.12xlarge, product: t4, gpus: 4, cpus: 48, memoryMiB: 196608, maxPods: 234, efa: 1}
- {name: g4dn.16xlarge, product: t4, gpus: 1, cpus: 64, memoryMiB: 262144, maxPods: 58, efa: 1}
- {name: g4dn.metal, product: t4, gpus: 8, cpus: 96, memoryMiB: 393216, maxPods: 737, efa: 1}
- {name: g5.xlarge, product: a10g, gpus: 1, cpus: 4, memoryMiB: 16384, maxPods: 58}
- {name: g5.2xlarge, product: a10g, gpus: 1, cpus: 8, memoryMiB: 32768, maxPods: 58}
- {name: g5.4xlarge, product: a10g, gpus: 1, cpus: 16, memoryMiB: 65536, maxPods: 234}
- {name: g5.8xlarge, product: a10g, gpus: 1, cpus: 32, memoryMiB: 131072, maxPods: 234, efa: 1}
- {name: g5.12xlarge, product: a10g, gpus: 4, cpus: 48, memoryMiB: 196608, maxPods: 737, efa: 1}
- {name: g5.16xlarge, product: a10g, gpus: 1, cpus: 64, memoryMiB: 262144, maxPods: 234, efa: 1}
- {name: g5.24xlarge, product: a10g, gpus: 4, cpus: 96, memoryMiB: 393216, maxPods: 737, efa: 1}
- {name: g5.48xlarge, product: a10g, gpus: 8, cpus: 192, memoryMiB: 786432, maxPods: 345, efa: 1}
- {name: g6.xlarge, product: l4, gpus: 1, cpus: 4, memoryMiB: 16384, maxPods: 58}
- {name: g6.2xlarge, product: l4, gpus: 1, cpus: 8, memoryMiB: 32768, maxPods: 58}
- {name: g6.4xlarge, product: l4, gpus: 1, cpus: 16, memoryMiB: 65536, maxPods: 234}
- {name: g6.8xlarge, product: l4, gpus: 1, cpus: 32, memoryMiB: 131072, maxPods: 234, efa: 1}
- {name: g6.12xlarge, product: l4, gpus: 4, cpus: 48, memoryMiB: 196608, maxPods: 234, efa: 1}
- {name: g6.16xlarge, product: l4, gpus: 1, cpus: 64, memoryMiB: 262144, maxPods: 737, efa: 1}
- {name: g6.24xlarge, product: l4, gpus: 4, cpus: 96, memoryMiB: 393216, maxPods: 737, efa: 1}
- {name: g6.48xlarge, product: l4, gpus: 8, cpus: 192, memoryMiB: 786432, maxPods: 737, efa: 1}
- {name: gr6.4xlarge, product: l4, gpus: 1, cpus: 16, memoryMiB: 131072, maxPods: 234}
- {name: gr6.8xlarge, product: l4, gpus: 1, cpus: 32, memoryMiB: 262144, maxPods: 234, efa: 1}
- {name: g6e.xlarge, product: l40s, gpus: 1, cpus: 4, memoryMiB: 32768, maxPods: 58}
- {name: g6e.2xlarge, product: l40s, gpus: 1, cpus: 8, memoryMiB: 65536, maxPods: 58}
- {name: g6e.4xlarge, product: l40s, gpus: 1, cpus: 16, memoryMiB: 131072, maxPods: 234}
- {name: g6e.8xlarge, product: l40s, gpus: 1, cpus: 32, memoryMiB: 262144, maxPods: 234, efa: 1}
- {name: g6e.12xlarge, product: l40s, gpus: 4, cpus: 48, memoryMiB: 393216, maxPods: 292, efa: 1}
- {name: g6e.16xlarge, product: l40s, gpus: 1, cpus: 64, memoryMiB: 524288, maxPods: 737, efa: 1}
- {name: g6e.24xlarge, product: l40s, gpus: 4, cpus: 96, memoryMiB: 786432, maxPods: 492, efa: 2}
- {name: g6e.48xlarge, product: l40s, gpus: 8, cpus: 192, memoryMiB: 1572864, maxPods: 492, efa: 4}
- {name: g7e.2xlarge, product: rtx-pro-6000-96gb, gpus: 1, cpus: 8, memoryMiB: 65536, maxPods: 254}
- {name: g7e.4xlarge, product: rtx-pro-6000-96gb, gpus: 1, cpus: 16, memoryMiB: 131072, maxPods: 506}
- {name: g7e.8xlarge, product: rtx-pro-6000-96gb, gpus: 1, cpus: 32, memoryMiB: 262144, maxPods: 506, efa: 1}
- {name: g7e.12xlarge, product: rtx-pro-6000-96gb, gpus: 2, cpus: 48, memoryMiB: 524288, maxPods: 632, efa: 1}
- {name: g7e.24xlarge, product: rtx-pro-6000-96gb, gpus: 4, cpus: 96, memoryMiB: 1048576, maxPods: 632, efa: 2}
- {name: g7e.48xlarge, product: rtx-pro-6000-96gb, gpus: 8, cpus: 192, memoryMiB: 2097152, maxPods: 632, efa: 4}
- {name: g5g.xlarge, arch: arm64, product: t4g, gpus: 1, cpus: 4, memoryMiB: 8192, maxPods: 58}
- {name: g5g.2xlarge, arch: arm64, product: t4g, gpus: 1, cpus: 8, memoryMiB: 16384, maxPods: 58}
- {name: g5g.4xlarge, arch: arm64, product: t4g, gpus: 1, cpus: 16, memoryMiB: 32768, maxPods: 234}
- {name: g5g.8xlarge, arch: arm64, product: t4g, gpus: 1, cpus: 32, memoryMiB: 65536, maxPods: 234}
- {name: g5g.16xlarge, arch: arm64, product: t4g, gpus: 2, cpus: 64, memoryMiB: 131072, maxPods: 737}
- {name: g5g.metal, arch: arm64, product: t4g, gpus: 2, cpus: 64, memoryMiB: 131072, maxPods: 737}
- {name: g6f.large, product: vgpu-l4-3q, gpus: 1, cpus: 2, memoryMiB: 8192, maxPods: 20}
- {name: g6f.xlarge, product: vgpu-l4-3q, gpus: 1, cpus: 4, memoryMiB: 16384, maxPods: 58}
- {name: g6f.2xlarge, product: vgpu-l4-6q, gpus: 1, cpus: 8, memoryMiB: 32768, maxPods: 58}
- {name: g6f.4xlarge, product: vgpu-l4-12q, gpus: 1, cpus: 16, memoryMiB: 65536, maxPods: 234}
- {name: gr6f.4xlarge, product: vgpu-l4-12q, gpus: 1, cpus: 16, memoryMiB: 131072, maxPods: 234}
- {name: p6-b300.48xlarge, product: b300, gpus: 8, cpus: 192, memoryMiB: 4194304, maxPods: 198, efa: 16}
# The CPUs and memory of p6e-gb200 are from a copy of AWS's specifications.
- {name: p6e-gb200.36xlarge, arch: arm64, product: gb200, gpus: 4, cpus: 144, memoryMiB: 983040}
- {name: g7.2xlarge, product: rtx-pro-4500-32gb, gpus: 1, cpus: 8, memoryMiB: 32768, maxPods: 254}
- {name: g7.4xlarge, product: rtx-pro-4500-32gb, gpus: 1, cpus: 16, memoryMiB: 65536, maxPods: 506}
- {name: g7.8xlarge, product: rtx-pro-4500-32gb, gpus: 1, cpus: 32, memoryMiB: 131072, maxPods: 632, efa: 1}
- {name: g7.12xlarge, product: rtx-pro-4500-32gb, gpus: 2, cpus: 48, memoryMiB: 196608, maxPods: 758, efa: 1}
- {name: g7.24xlarge, product: rtx-pro-4500-32gb, gpus: 4, cpus: 96, memoryMiB: 393216, maxPods: 1514, efa: 1}
- {name: g7.48xlarge, product: rtx-pro-4500-32gb, gpus: 8, cpus: 192, memoryMiB: 786432, maxPods: 758, efa: 2}
# The numbers of g7.metal are from others' summaries of the announcements of AWS, which agree.
- {name: g7.metal, product: rtx-pro-4500-32gb, gpus: 8, cpus: 192, memoryMiB: 786432}
