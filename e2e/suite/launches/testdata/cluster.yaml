# Its machines are launched, and never register.
apiVersion: karpenter.kwok.sh/v1alpha1
kind: KWOKNodeClass
metadata: {name: bad-image}
spec: {nodeRegistrationDelay: 24h}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: house-rules}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [karpenter.sh], apiVersions: [v1], resources: [nodeclaims], operations: [CREATE]}
    - {apiGroups: [""], apiVersions: [v1], resources: [nodes, pods], operations: [UPDATE]}
  variables:
  - {name: case, expression: 'object.metadata.?labels.?case.orValue("")'}
  - {name: now, expression: dyn(object)}
  - {name: old, expression: dyn(oldObject)}
  validations:
  - expression: request.resource.resource != "nodeclaims" || variables.case != "refused" || !variables.now.spec.requirements.exists(r, "spot" in r.?values.orValue([]))
    message: spot is not allowed here
  - expression: request.resource.resource != "nodes" || variables.case != "protected" || oldObject.metadata.labels.all(key, key in object.metadata.labels)
    message: labels of the launch are protected
  - expression: request.resource.resource != "pods" || request.namespace != "frozen" || variables.now.spec.?tolerations == variables.old.spec.?tolerations
    message: tolerations are frozen here
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: house-rules}
spec: {policyName: house-rules, validationActions: [Deny]}
