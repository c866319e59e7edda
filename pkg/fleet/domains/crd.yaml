# The fields are those of NVIDIA's API, so that manifests for NVIDIA's DRA driver apply.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: computedomains.resource.nvidia.com
  annotations:
    apportion.dev/crd-revision: "1"
spec:
  group: resource.nvidia.com
  scope: Namespaced
  names: {kind: ComputeDomain, listKind: ComputeDomainList, plural: computedomains, singular: computedomain}
  versions:
    - name: v1beta1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Status, type: string, jsonPath: .status.status}
        - {name: Template, type: string, jsonPath: .spec.channel.resourceClaimTemplate.name}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Pods that share GPU memory over NVLink between nodes, through an IMEX channel of their own.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [channel]
              x-kubernetes-validations:
                - {rule: self == oldSelf, message: "the spec cannot be changed: create another ComputeDomain"}
              properties:
                numNodes: {type: integer, minimum: 0, description: Has no effect.}
                channel:
                  type: object
                  required: [resourceClaimTemplate]
                  properties:
                    allocationMode:
                      description: With All, pods get every channel. An administrator must allow that for the namespace.
                      type: string
                      enum: [Single, All]
                      default: Single
                    resourceClaimTemplate:
                      type: object
                      required: [name]
                      properties:
                        name: {type: string, minLength: 1, maxLength: 253, description: The ResourceClaimTemplate to create for the pods.}
            status:
              type: object
              properties:
                status: {type: string, enum: [Ready, NotReady], description: Ready once the template exists. Otherwise an Event says why not.}
