# Kueue's settings for teams whose one quota is GPU memory. docs/guides/schedulers.md explains them.
apiVersion: config.kueue.x-k8s.io/v1beta2
kind: Configuration
featureGates:
  KueueDRAIntegrationConsumableCapacity: true
integrations:
  frameworks: [pod] # This replaces the list, so that Kueue sees every request as a claim.
fairSharing:
  preemptionStrategies: [LessThanOrEqualToFinalShare, LessThanInitialShare]
resources:
  quotaCheckStrategy: IgnoreUndeclared # CPUs and main memory need no quota.
  deviceClassMappings:
    - name: apportion.dev/gpu-memory
      deviceClassNames: [gpu.apportion.dev, mig.apportion.dev]
      sources:
        - capacity:
            name: memory
            driver: gpu.apportion.dev
            deviceSelector: {cel: {expression: 'device.driver == "gpu.apportion.dev"'}}
