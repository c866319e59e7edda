# Sizes of Azure virtual machines that have NVIDIA GPUs.
#
# Left out are:
# - NCC40ads_H100_v5: confidential computing changes what its GPU offers.
# - NC RTX PRO 6000 BSE v6: in every size, its GPUs are virtual ones that are fixed in MIG mode
#   with one instance, which a product cannot describe.
# - Variants of the ND sizes that Azure has no page for, such as ND96isrf_H100_v5.
# - NCv3 (V100), NVv3 (M60) and older, which are retired or about to be.
#
# AKS gives NCads A10 v4 the vGPU driver, as it does NVadsA10 v5. Its product is derived from that.
cloud: azure
sources:
- title: Azure virtual machines, GPU accelerated sizes
  url: https://learn.microsoft.com/azure/virtual-machines/sizes/overview#gpu-accelerated
- title: Azure virtual machines, NC family
  url: https://learn.microsoft.com/azure/virtual-machines/sizes/gpu-accelerated/nc-family
- title: Azure virtual machines, ND family
  url: https://learn.microsoft.com/azure/virtual-machines/sizes/gpu-accelerated/nd-family
- title: Azure virtual machines, ND GB200 v6
  url: https://learn.microsoft.com/azure/virtual-machines/sizes/gpu-accelerated/nd-gb200-v6-series
- title: Azure virtual machines, ND GB300 v6
  url: https://learn.microsoft.com/azure/virtual-machines/sizes/gpu-accelerated/nd-gb300-v6-series
- title: Azure virtual machines, NVadsA10 v5
  url: https://learn.microsoft.com/azure/virtual-machines/sizes/gpu-accelerated/nvadsa10v5-series
- title: The source of Azure's pages, with the CPUs and memory of each series
  url: https://github.com/MicrosoftDocs/azure-compute-docs/tree/main/articles/virtual-machines/sizes/gpu-accelerated
- title: The sizes with GPUs that Karpenter's provider for Azure supports
  url: https://github.com/Azure/karpenter-provider-azure/blob/main/pkg/utils/supported-gpus.yaml
- title: CPUs, memory and GPUs of NCads A10 v4 and NDv2, in Aspire's list of AKS's sizes
  url: https://aspire.dev/reference/api/csharp/aspire.hosting.azure.kubernetes/standardncadsa10v4/
instanceTypes:
- {name: Standard_NC4as_T4_v3, product: t4, gpus: 1, cpus: 4, memoryMiB: 28672}
- {name: Standard_NC8as_T4_v3, product: t4, gpus: 1, cpus: 8, memoryMiB: 57344}
- {name: Standard_NC16as_T4_v3, product: t4, gpus: 1, cpus: 16, memoryMiB: 112640}
- {name: Standard_NC64as_T4_v3, product: t4, gpus: 4, cpus: 64, memoryMiB: 450560}
- {name: Standard_NC24ads_A100_v4, product: a100-pcie-80gb, gpus: 1, cpus: 24, memoryMiB: 225280}
- {name: Standard_NC48ads_A100_v4, product: a100-pcie-80gb, gpus: 2, cpus: 48, memoryMiB: 450560}
- {name: Standard_NC96ads_A100_v4, product: a100-pcie-80gb, gpus: 4, cpus: 96, memoryMiB: 901120}
- {name: Standard_NC40ads_H100_v5, product: h100-nvl-94gb, gpus: 1, cpus: 40, memoryMiB: 327680}
- {name: Standard_NC80adis_H100_v5, product: h100-nvl-94gb, gpus: 2, cpus: 80, memoryMiB: 655360}
- {name: Standard_NC8ads_A10_v4, product: vgpu-a10-24q, gpus: 1, cpus: 8, memoryMiB: 102400}
- {name: Standard_NC16ads_A10_v4, product: vgpu-a10-24q, gpus: 1, cpus: 16, memoryMiB: 204800}
- {name: Standard_NC32ads_A10_v4, product: vgpu-a10-24q, gpus: 2, cpus: 32, memoryMiB: 409600}
- {name: Standard_ND40rs_v2, product: v100-sxm2-32gb, gpus: 8, cpus: 40, memoryMiB: 688128}
- {name: Standard_ND96asr_v4, product: a100-sxm4-40gb, gpus: 8, cpus: 96, memoryMiB: 921600}
- {name: Standard_ND96amsr_A100_v4, product: a100-sxm4-80gb, gpus: 8, cpus: 96, memoryMiB: 1945600}
- {name: Standard_ND96isr_H100_v5, product: h100-sxm5-80gb, gpus: 8, cpus: 96, memoryMiB: 1945600}
- {name: Standard_ND96isr_H200_v5, product: h200-sxm5-141gb, gpus: 8, cpus: 96, memoryMiB: 1894400}
- {name: Standard_ND128isr_NDR_GB200_v6, arch: arm64, product: gb200, gpus: 4, cpus: 128, memoryMiB: 921600}
- {name: Standard_ND128isr_GB300_v6, arch: arm64, product: gb300, gpus: 4, cpus: 128, memoryMiB: 884736}
- {name: Standard_NV6ads_A10_v5, product: vgpu-a10-4q, gpus: 1, cpus: 6, memoryMiB: 56320}
- {name: Standard_NV12ads_A10_v5, product: vgpu-a10-8q, gpus: 1, cpus: 12, memoryMiB: 112640}
- {name: Standard_NV18ads_A10_v5, product: vgpu-a10-12q, gpus: 1, cpus: 18, memoryMiB: 225280}
- {name: Standard_NV36ads_A10_v5, product: vgpu-a10-24q, gpus: 1, cpus: 36, memoryMiB: 450560}
- {name: Standard_NV36adms_A10_v5, product: vgpu-a10-24q, gpus: 1, cpus: 36, memoryMiB: 901120}
- {name: Standard_NV72ads_A10_v5, product: vgpu-a10-24q, gpus: 2, cpus: 72, memoryMiB: 901120}
