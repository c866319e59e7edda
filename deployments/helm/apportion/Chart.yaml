apiVersion: v2
name: apportion
description: A Dynamic Resource Allocation (DRA) driver for NVIDIA GPUs
type: application
version: 0.18.0-dev
# The default image tag.
appVersion: dev
kubeVersion: ">=1.34.0-0"
keywords: [gpu, nvidia, dra]
annotations:
  artifacthub.io/license: Apache-2.0
